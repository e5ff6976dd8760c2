package import Buffers
import MQTTCodec

/// An archived message for the readers of a stream. Its first property is its cursor.
///
/// `@unchecked Sendable`: the content is immutable, so the thread that made it and all shards may read it.
package struct StreamMessage: @unchecked Sendable {
    package static let cursorProperty: StaticString = "stream-cursor"

    let content: Message

    /// - Parameters:
    ///   - properties: in the form of ``MessageView/properties``.
    ///   - time: when it was published. Both times are milliseconds since 1970.
    package init(topic: Bytes, properties: Bytes, payload: Bytes, time: Int64, expiresAt: Int64 = .max) {
        let traits = MessageTraits(receivedAt: time, expiresAt: expiresAt, publisherID: 0, qos: 1, isRetained: false)
        content = Message.make(
            copying: MessageView(
                topic: topic, properties: properties, payload: payload, traits: traits, id: MessageID(high: 0, low: 0),
                uncountedPublisher: nil))
    }

    package var cursor: String {
        withExtendedLifetime(content) {
            var reader = StoredReader(content.view.properties)
            _ = reader.take(3 + Self.cursorProperty.utf8CodeUnitCount)
            return String(decoding: reader.take(Int(reader.bigEndian(UInt16.self))), as: UTF8.self)
        }
    }

    /// Appends a user property. One whose value is too long for MQTT is left out.
    /// - Parameter value: appends the value.
    @inline(__always)
    package static func appendProperty(_ name: StaticString, to output: OutputBuffer, value: (OutputBuffer) -> Void) {
        let start = output.count
        output.append(PropertyIdentifier.userProperty.rawValue)
        output.append(bigEndian: UInt16(name.utf8CodeUnitCount))
        output.append(name)
        output.append(bigEndian: 0 as UInt16)
        let valueStart = output.count
        value(output)
        guard let length = UInt16(exactly: output.count - valueStart) else { return output.truncate(to: start) }
        UnsafeMutableRawBufferPointer(mutating: output.bytes)
            .storeBytes(of: length.bigEndian, toByteOffset: valueStart - 2, as: UInt16.self)
    }
}
