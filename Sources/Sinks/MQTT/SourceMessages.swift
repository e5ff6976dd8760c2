import Buffers
package import MQTTCodec

/// PUBLISH packets that a source has received, in order.
///
/// `@unchecked Sendable`: the subscriber fills it, and does not touch it while its host has it.
package final class SourceMessages: @unchecked Sendable {
    package let source: MQTTSource
    /// Milliseconds since 1970, of the first.
    package let receivedAt = WallClock.microseconds / 1000
    private let bodies = OutputBuffer(capacity: 4096)
    private var packets: [(flags: UInt8, end: Int)] = []
    /// The packet identifiers of those that are to be acknowledged.
    private(set) var identifiers: [UInt16] = []

    init(_ source: MQTTSource) { self.source = source }

    package var count: Int { packets.count }
    var bytes: Int { bodies.count }

    func append(_ header: FrameHeader, body: Bytes) throws(ProtocolViolation) {
        let message = try parse(body, flags: header.flags)
        try message.validateTopic()
        guard message.qos != .exactlyOnce, !message.topic.isEmpty else {
            throw ProtocolViolation(.protocolError, clause: "MQTT-3.8.4-8", "A message has QoS 2 or a topic alias.")
        }
        bodies.append(body)
        packets.append((header.flags, bodies.count))
        if message.qos == .atLeastOnce { identifiers.append(message.packetIdentifier) }
    }

    package func forEach(_ body: (PublishView) -> Void) {
        var start = 0
        for (flags, end) in packets {
            do { body(try parse(Bytes(rebasing: bodies.bytes[start..<end]), flags: flags)) } catch {
                preconditionFailure("It was parsed when it arrived.")
            }
            start = end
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
    case committed
    /// No rule has run; they are to be offered again.
    case postponed
    /// Their effects may or may not be stored.
    case unknown
}
