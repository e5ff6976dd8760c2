package import Buffers
package import Sessions

/// A message's bytes as they lie in a queue, a table or a session's own record:
///
///     version 1 · flags · hops · 0 · topic count (4) · properties count (4) · client id count (4) · user name count (4)
///     received at (8) · expires at (8) · id (16) · origin of a retained message's stamp, or 0 (8)
///     [with the flag `extended`: identifiers count (4) · filter count (4) · identifiers (4 each) · filter]
///     client id · user name · topic · properties · payload
///
/// The filter field holds the time of a retained message's stamp, a will's details, or a filter of version 0.1.
/// Little-endian. The publisher's session is not in it: its number means nothing in another life of the node.
package struct StoredMessageCodec {
    static let version: UInt8 = 1
    static let headerBytes = 60

    private enum Flag {
        static let retained: UInt8 = 4
        static let duplicate: UInt8 = 8
        static let bypasses: UInt8 = 16
        static let extended: UInt8 = 32
        static let hasUsername: UInt8 = 64
        static let replyAuthorized: UInt8 = 128
    }

    /// - Parameter targetBytes: stored as the filter of the message's target.
    static func append(_ view: MessageView, targetBytes: [UInt8] = [], origin: UInt64 = 0, to buffer: OutputBuffer) {
        let user = view.publisher?.username == nil ? nil : view.publisher?.usernameValue.bytes
        append(view, client: view.publisherName, user: user, targetBytes: targetBytes, origin: origin, to: buffer)
    }

    private static func append(
        _ view: MessageView, client: Bytes, user: Bytes?, targetBytes: [UInt8] = [], origin: UInt64 = 0,
        to buffer: OutputBuffer
    ) {
        var flags = view.traits.qos & 3
        if view.traits.isRetained { flags |= Flag.retained }
        if view.traits.isDuplicate { flags |= Flag.duplicate }
        if view.traits.bypassesHooks { flags |= Flag.bypasses }
        if !targetBytes.isEmpty { flags |= Flag.extended }
        if view.isReplyAuthorizedForCopy { flags |= Flag.replyAuthorized }
        if user != nil { flags |= Flag.hasUsername }
        buffer.reserve(
            headerBytes + client.count + (user?.count ?? 0) + view.topic.count + view.properties.count
                + view.payload.count)
        buffer.append(version)
        buffer.append(flags)
        buffer.append(view.traits.hops)
        buffer.append(0 as UInt8)
        buffer.append(littleEndian: UInt32(view.topic.count))
        buffer.append(littleEndian: UInt32(view.properties.count))
        buffer.append(littleEndian: UInt32(client.count))
        buffer.append(littleEndian: UInt32(user?.count ?? 0))
        buffer.append(littleEndian: view.traits.receivedAt)
        buffer.append(littleEndian: view.traits.expiresAt)
        buffer.append(littleEndian: view.id.high)
        buffer.append(littleEndian: view.id.low)
        buffer.append(littleEndian: origin)
        if !targetBytes.isEmpty {
            buffer.append(littleEndian: 0 as UInt32)
            buffer.append(littleEndian: UInt32(targetBytes.count))
            targetBytes.withUnsafeBytes { buffer.append($0) }
        }
        buffer.append(client)
        if let user { buffer.append(user) }
        buffer.append(view.topic)
        buffer.append(view.properties)
        buffer.append(view.payload)
    }

    /// A message that was read back; its parts point into the bytes that were decoded.
    package struct Decoded {
        var topic: Bytes
        var properties: Bytes
        var payload: Bytes
        var traits: MessageTraits
        var id: MessageID
        package var target: QueueTarget?
        var clientID: Bytes
        var username: Bytes?
        var origin: UInt64 = 0

        /// Without publisher. Computed: an optional of a struct with an unowned reference that is nil reads as nil.
        var view: MessageView {
            MessageView(
                topic: topic, properties: properties, payload: payload, traits: traits, id: id, publisher: nil)
        }

        /// Encodes it again, without its target.
        package func append(to buffer: OutputBuffer) {
            StoredMessageCodec.append(view, client: clientID, user: username, to: buffer)
        }

        /// Returns the command that routes the message without No Local. `body` is the message as ``append(to:)`` wrote it.
        package func makePublish(_ body: Bytes, settings: MQTTZone) -> Publish {
            Publish(body, of: view, clientCount: 0, hasClient: false, settings: settings)
        }

        /// A copy with its publisher.
        func makeMessage() -> Message { Message.make(copying: view, publisher: makePublisher()) }

        func makePublisher() -> Publisher? { Publisher(encodedID: clientID, username: username) }
    }

    /// Keys sort as the messages were accepted.
    static func key(_ id: MessageID) -> [UInt8] {
        OutputBuffer.encode { buffer in
            buffer.append(bigEndian: id.high)
            buffer.append(bigEndian: id.low)
        }
    }

    /// - Returns: nil when the bytes are not what this version writes.
    package static func decode(_ bytes: Bytes) -> Decoded? {
        var reader = StoredReader(bytes)
        guard reader.byte() == version else { return nil }
        let flags = reader.byte()
        let hops = reader.byte()
        _ = reader.byte()
        let topicCount = Int(reader.integer(UInt32.self))
        let propertiesCount = Int(reader.integer(UInt32.self))
        let clientCount = Int(reader.integer(UInt32.self))
        let userCount = Int(reader.integer(UInt32.self))
        var traits = MessageTraits(
            receivedAt: reader.integer(Int64.self), expiresAt: reader.integer(Int64.self), publisherID: 0,
            qos: flags & 3, isRetained: flags & Flag.retained != 0)
        traits.isDuplicate = flags & Flag.duplicate != 0
        traits.bypassesHooks = flags & Flag.bypasses != 0
        traits.isReplyAuthorized = flags & Flag.replyAuthorized != 0
        traits.hops = hops
        let id = MessageID(high: reader.integer(UInt64.self), low: reader.integer(UInt64.self))
        let origin = reader.integer(UInt64.self)
        let target = flags & Flag.extended != 0 ? decodeTarget(&reader) : nil
        let client = reader.take(clientCount)
        let user = reader.take(userCount)
        let topic = reader.take(topicCount)
        let properties = reader.take(propertiesCount)
        guard !reader.hasFailed else { return nil }
        return Decoded(
            topic: topic, properties: properties, payload: reader.rest, traits: traits, id: id, target: target,
            clientID: client, username: flags & Flag.hasUsername != 0 ? user : nil, origin: origin)
    }

    private static func decodeTarget(_ reader: inout StoredReader) -> QueueTarget {
        let count = Int(reader.integer(UInt32.self))
        let filterCount = Int(reader.integer(UInt32.self))
        var target = QueueTarget()
        for _ in 0..<min(count, reader.rest.count / 4) { target.identifiers.append(reader.integer(UInt32.self)) }
        target.sharedFilter = Array(reader.take(filterCount))
        return target
    }
}
