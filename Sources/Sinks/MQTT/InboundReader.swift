import Buffers
import MQTTCodec

/// Reads another broker's PUBLISH packets. A broker may pass on what a client must not send, such as a Response Topic with a
/// wildcard. Ending the connection would not help, since the session sends the message again. Confined to one thread.
final class InboundReader {
    /// Valid until the next read.
    struct Message {
        let view: PublishView
        let flags: UInt8
        let body: Bytes
        /// What was wrong with the packet, if `body` is a copy without that.
        var defect: String?

        /// A copy with its fixed header.
        var packet: [UInt8] {
            OutputBuffer.encode { output in
                output.append(PacketType.publish.rawValue << 4 | flags)
                FrameHeader.append(variable: body.count, to: output)
                output.append(body)
            }
        }
    }

    private let properties = OutputBuffer(capacity: 16)
    private let repaired = OutputBuffer(capacity: 16)

    /// 0 at QoS 0, and if the packet is too short to have one.
    static func packetIdentifier(flags: UInt8, body: Bytes) -> UInt16 {
        guard flags & 6 != 0, body.count >= 2 else { return 0 }
        let offset = 2 + Int(body.loadUnaligned(as: UInt16.self).bigEndian)
        return offset + 2 <= body.count ? body.loadUnaligned(fromByteOffset: offset, as: UInt16.self).bigEndian : 0
    }

    /// - Throws: if the topic or the packet's structure is invalid.
    @inline(__always)
    func read(_ body: Bytes, flags: UInt8, version: ProtocolVersion) throws(ProtocolViolation) -> Message {
        // DUP means nothing at QoS 0.
        let flags = flags & 6 == 0 ? flags & 1 : flags
        do { return try Self.parse(body, flags: flags, version: version) } catch {
            guard version == .v5 else { throw error }
            var message = try Self.parse(withoutInvalidProperties(body, flags: flags), flags: flags, version: version)
            message.defect = error.message
            return message
        }
    }

    @inline(__always)
    private static func parse(_ body: Bytes, flags: UInt8, version: ProtocolVersion) throws(ProtocolViolation)
        -> Message
    {
        let view = try PublishView.parse(body: body, flags: flags, version: version, from: .server)
        try view.validateTopic()
        guard !view.topic.isEmpty else {
            throw ProtocolViolation(.protocolError, clause: "MQTT-3.1.2-27", "A message has a topic alias.")
        }
        return Message(view: view, flags: flags, body: body)
    }

    private func withoutInvalidProperties(_ body: Bytes, flags: UInt8) throws(ProtocolViolation) -> Bytes {
        var reader = FieldReader(body)
        _ = try reader.binary()
        if flags & 6 != 0 { _ = try reader.uint16() }
        let head = Bytes(rebasing: body[..<reader.position])
        let all = try reader.take(try reader.variable())
        var seen: Set<UInt8> = []
        properties.removeAll()
        PublishView.forEach(all) { identifier, bytes in
            let mayRepeat = [PropertyIdentifier.userProperty, .subscriptionIdentifier].contains {
                $0.rawValue == identifier
            }
            if Self.isValid(bytes), mayRepeat || seen.insert(identifier).inserted { properties.append(bytes) }
        }
        if !Self.isValid(properties.bytes) { properties.removeAll() }
        repaired.removeAll()
        repaired.append(head)
        FrameHeader.append(variable: properties.count, to: repaired)
        repaired.append(properties.bytes)
        repaired.append(Bytes(rebasing: body[reader.position...]))
        return repaired.bytes
    }

    private static func isValid(_ properties: Bytes) -> Bool {
        (try? PublishView.scan(properties, from: .server)) != nil
    }
}
