import Buffers
package import MQTTCodec

/// PUBLISH packets that a source has received, in order.
///
/// `@unchecked Sendable`: the subscriber fills it, and does not touch it while its host has it.
package final class SourceMessages: @unchecked Sendable {
    package let source: MQTTSource
    private let createdAt = MonotonicClock.nanoseconds
    private let bodies = OutputBuffer(capacity: 4096)
    /// The identifier is 0 at QoS 0.
    private var packets: [(flags: UInt8, identifier: UInt16, body: Range<Int>)] = []
    /// So many are committed.
    private var first = 0

    init(_ source: MQTTSource) { self.source = source }

    package var count: Int { packets.count - first }
    /// Since the first was received.
    package var ageNanoseconds: Int64 { MonotonicClock.nanoseconds - createdAt }
    var bytes: Int { bodies.count }

    func append(_ header: FrameHeader, body: Bytes) throws(ProtocolViolation) {
        let message = try parse(body, flags: header.flags)
        try message.validateTopic()
        guard !message.topic.isEmpty else {
            throw ProtocolViolation(.protocolError, clause: "MQTT-3.1.2-27", "A message has a topic alias.")
        }
        packets.append((header.flags, message.packetIdentifier, bodies.count..<bodies.count + body.count))
        bodies.append(body)
    }

    package subscript(index: Int) -> PublishView {
        let packet = packets[first + index]
        do { return try parse(Bytes(rebasing: bodies.bytes[packet.body]), flags: packet.flags) } catch {
            preconditionFailure("It was parsed when it arrived.")
        }
    }

    /// - Returns: the acknowledgements that are due. QoS 2 comes from a session that another client has begun.
    func removeFirst(_ count: Int) -> [(type: PacketType, identifier: UInt16)] {
        first += count
        return packets[(first - count)..<first].filter { $0.identifier != 0 }.map {
            ($0.flags & 4 == 0 ? .puback : .pubrec, $0.identifier)
        }
    }

    private func parse(_ body: Bytes, flags: UInt8) throws(ProtocolViolation) -> PublishView {
        try PublishView.parse(body: body, flags: flags, version: source.connector.connect.version, from: .server)
    }
}

/// Where a source's messages go. Any thread; nothing blocks.
package protocol SourceHost: Sendable {
    /// Nil unless this node is the one that subscribes; else a number that is the same on all nodes of its cluster.
    var instance: UInt32? { get }
    /// Runs the rules, and calls `done` once their effects are stored.
    func take(_ messages: SourceMessages, done: @escaping @Sendable (SourceOutcome) -> Void)
    /// - Parameter reason: nil when the source works again, or no longer runs here.
    func report(disconnected reason: String?, source id: String)
}

package enum SourceOutcome: Sendable {
    /// So many of the first messages; the others are to be offered again.
    case committed(Int)
    /// No rule has run; they are to be offered again.
    case postponed
    /// Their effects may or may not be stored.
    case unknown
}
