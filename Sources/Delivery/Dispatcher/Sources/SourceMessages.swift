package import Buffers
package import MQTTCodec
package import RuleEngine

/// PUBLISH packets that a source has received, in order.
///
/// `@unchecked Sendable`: the inbox fills it, and does not change it while its host has it.
package final class SourceMessages: @unchecked Sendable {
    package let sourceID: String
    /// The column `server`.
    package let server: String
    /// By id, the topics of the actions that could send the source's messages back. Empty unless it has No Local.
    package let returnTopics: [String: Template]
    /// Whether messages may be missing before these: they are the first of a connection, or the first after a drop. A resumed
    /// session is no exception, since a broker need not queue QoS 0 messages.
    package private(set) var followsGap: Bool
    private let version: ProtocolVersion
    private let createdAt = MonotonicClock.nanoseconds
    private let bodies = OutputBuffer(capacity: 4096)
    private var packets: [(flags: UInt8, position: Int, body: Range<Int>)] = []
    /// So many are committed.
    private var first = 0

    package init(
        sourceID: String, server: String, version: ProtocolVersion, returnTopics: [String: Template], followsGap: Bool
    ) {
        self.sourceID = sourceID
        self.server = server
        self.version = version
        self.returnTopics = returnTopics
        self.followsGap = followsGap
    }

    package var count: Int { packets.count - first }
    /// Since the first was received.
    package var ageNanoseconds: Int64 { MonotonicClock.nanoseconds - createdAt }
    /// Nil if all are committed.
    package var firstPosition: Int? { count == 0 ? nil : packets[first].position }

    /// - Parameters:
    ///   - body: as the source has accepted it.
    ///   - position: the number of acknowledgements that do not depend on it.
    package func append(flags: UInt8, body: Bytes, position: Int) {
        packets.append((flags, position, bodies.count..<bodies.count + body.count))
        bodies.append(body)
    }

    package subscript(index: Int) -> PublishView {
        let packet = packets[first + index]
        do {
            return try PublishView.parse(
                body: Bytes(rebasing: bodies.bytes[packet.body]), flags: packet.flags,
                version: version, from: .server)
        } catch { preconditionFailure("It was parsed when it arrived.") }
    }

    package func removeFirst(_ count: Int) {
        first += count
        if first > 0 { followsGap = false }
    }
}
