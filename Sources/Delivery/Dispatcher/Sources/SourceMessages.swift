import Buffers
package import MQTTCodec
package import RuleEngine

/// PUBLISH packets that a source has received, in order.
///
/// `@unchecked Sendable`: the inbox fills it, and does not change it while its host has it.
package final class SourceMessages: @unchecked Sendable {
    package let source: MQTTSource
    /// See ``MQTTSessionPlan/Source/returnTopics``.
    package let returnTopics: [String: Template]
    /// Whether messages may be missing before these: they are the first of a connection, or the first after a drop. A resumed
    /// session is no exception, since a broker need not queue QoS 0 messages.
    package private(set) var followsGap: Bool
    private let createdAt = MonotonicClock.nanoseconds
    private let bodies = OutputBuffer(capacity: 4096)
    private var packets: [(flags: UInt8, position: Int, body: Range<Int>)] = []
    /// So many are committed.
    private var first = 0

    init(_ source: MQTTSessionPlan.Source, followsGap: Bool) {
        self.followsGap = followsGap
        self.source = source.definition
        returnTopics = source.returnTopics
    }

    package var count: Int { packets.count - first }
    /// Since the first was received.
    package var ageNanoseconds: Int64 { MonotonicClock.nanoseconds - createdAt }
    /// Nil if all are committed.
    var firstPosition: Int? { count == 0 ? nil : packets[first].position }

    /// - Parameters:
    ///   - body: as ``InboundReader`` has accepted it.
    ///   - position: the number of acknowledgements that do not depend on it.
    func append(flags: UInt8, body: Bytes, position: Int) {
        packets.append((flags, position, bodies.count..<bodies.count + body.count))
        bodies.append(body)
    }

    package subscript(index: Int) -> PublishView {
        let packet = packets[first + index]
        do {
            return try PublishView.parse(
                body: Bytes(rebasing: bodies.bytes[packet.body]), flags: packet.flags,
                version: source.connector.connect.version, from: .server)
        } catch { preconditionFailure("It was parsed when it arrived.") }
    }

    func removeFirst(_ count: Int) {
        first += count
        if first > 0 { followsGap = false }
    }
}

/// Where a source's messages go. Any thread; nothing blocks.
package protocol SourceHost: Sendable {
    /// Nil unless this node is the one that subscribes; else a number that is the same on all nodes of its cluster.
    var instance: UInt32? { get }
    /// Whether the node is in a cluster with others.
    var hasPeers: Bool { get }
    /// Runs the rules, and calls `done` once their effects are stored.
    func take(_ messages: SourceMessages, done: @escaping @Sendable (SourceOutcome) -> Void)
    /// - Returns: the milliseconds that its oldest row has waited; nil without rows, and `.max` if that is not known.
    func backlogAge(ofAction id: String) -> Int64?
    func report(_ report: SourceReport, source id: String)
    /// - Parameter done: gets what any node has last saved; empty if that is nothing, or cannot be read.
    func loadSession(_ key: String, done: @escaping @Sendable ([UInt8]) -> Void)
    func saveSession(_ record: [UInt8], as key: String)
}

package enum SourceOutcome: Sendable {
    /// So many of the first messages; the others are to be offered again.
    case committed(Int)
    /// No rule has run; they are to be offered again.
    case postponed
    /// Their effects may or may not be stored.
    case unknown
}

/// What an operator should know of a source.
package enum SourceReport: Sendable {
    /// Nil when the source works again, or no longer runs here.
    case disconnected(String?)
    /// The other broker no longer had the session, nor the messages that were published meanwhile.
    case lostSession
    /// It gets updates of retained messages without the retain flag.
    case lacksBridge
    /// Of a message, like the next. Each is reported once a minute at most.
    case dropped(reason: String)
    /// It goes to the rules without its invalid properties.
    case repaired(defect: String)
}
