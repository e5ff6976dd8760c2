import Dispatcher
import MQTTClient
import RowQueue

/// Before MQTT 5, a broker refuses a message by closing the connection, and gives no reason. This compares such a message with
/// those that the broker has taken, to name the likely cause. The worker decides whether the row is at fault. Pure.
struct MessageSuspects {
    /// A topic whose last messages have closed the connection.
    private struct Topic {
        /// Those without another likely cause.
        var rows: Set<DeliveryID> = []
        /// ``MessageSuspects/confirmations`` at the first close.
        let since: Int
    }

    /// Bytes that every broker is expected to take.
    private static let safeSize = 1024
    /// After so many messages the topic is taken for the cause. Its later rows then wait without being tried, since each try
    /// costs a connection and delays the other topics.
    private static let rowsToRefuseTopic = 2
    /// Beyond it all are forgotten, and noted again at their next close.
    private static let maxTopics = 4096

    private let hasOneTopic: Bool
    /// Bytes of topic and payload.
    private var largestTaken = safeSize
    /// The union of the first bytes of their ``MQTTRecord``s.
    private var takenFlags: UInt8 = 0
    private var confirmations = 0
    /// By hash.
    private var topics: [UInt64: Topic] = [:]

    init(hasOneTopic: Bool) { self.hasOneTopic = hasOneTopic }

    var isEmpty: Bool { topics.isEmpty }

    /// Whether the row should be sent alone, so that no other is duplicated if it closes the connection.
    func isSuspect(_ row: RowFrame) -> Bool { topics[stableHash(row.target)] != nil }

    /// Whether the broker has taken other topics, and none of several messages for this one, with no other likely cause.
    func hasRefusedTopic(_ row: RowFrame) -> Bool {
        guard let topic = topics[stableHash(row.target)] else { return false }
        return topic.rows.count == Self.rowsToRefuseTopic && topic.since < confirmations && likelyCauses(row).isEmpty
    }

    @inline(__always)
    mutating func noteConfirmed(_ row: RowFrame) {
        largestTaken = max(largestTaken, row.target.count + row.body.count)
        takenFlags |= MQTTRecord.flags(row.headers)
        confirmations += 1
        if !topics.isEmpty { topics[stableHash(row.target)] = nil }
    }

    /// The row alone has closed a connection.
    mutating func blame(_ row: RowFrame, for error: ClientError) -> ServerError {
        let name = String(decoding: row.target.prefix(200), as: UTF8.self)
        let causes = likelyCauses(row)
        if topics.count >= Self.maxTopics { topics = [:] }
        var topic = topics[stableHash(row.target)] ?? Topic(since: confirmations)
        if causes.isEmpty, !hasOneTopic, topic.rows.count < Self.rowsToRefuseTopic { topic.rows.insert(row.id) }
        topics[stableHash(row.target)] = topic
        // A receiver may refuse these. [MQTT3 §1.5.3]
        let isOdd = String(decoding: row.target, as: UTF8.self).unicodeScalars.contains {
            $0.properties.generalCategory == .control || $0.properties.isNoncharacterCodePoint
        }
        let subject =
            isOdd
            ? "a topic with a control character"
            : causes.isEmpty
                ? "a message for the topic \(name); check its access rules and its limits on topics, size and QoS"
                : "a message, probably because of " + causes.joined(separator: " or ")
        let reason = "the broker closes the connection at \(subject)"
        let message =
            if case .disconnected = error { "\(error)" } else { "The broker gave no reason, as before MQTT 5." }
        return ServerError(
            verdict: hasRefusedTopic(row) && !isOdd ? .obstructed(reason: reason) : .permanent(reason: reason),
            code: "MQTT connection closed", message: message,
            culprit: isOdd ? .likelyRow : causes.isEmpty ? .likelyServer : .unknown)
    }

    /// What the row has that no message had which the broker took.
    private func likelyCauses(_ row: RowFrame) -> [String] {
        let newFlags = MQTTRecord.flags(row.headers) & ~takenFlags
        let size = row.target.count + row.body.count
        return [
            newFlags & MQTTRecord.exactlyOnceFlag != 0 ? "QoS 2 (set qos: 1)" : nil,
            newFlags & MQTTRecord.retainFlag != 0 ? "the retain flag (set retain: false)" : nil,
            size > largestTaken ? "its size of \(size) bytes (set max_packet_size)" : nil,
        ].compactMap { $0 }
    }
}
