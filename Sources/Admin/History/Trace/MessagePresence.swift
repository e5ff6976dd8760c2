import Broker
import Control

/// One node's facts about a message and its topic, for the node that puts the trace together. Times are milliseconds since 1970.
struct MessagePresence: ControlMessage {
    /// The message, while it waits for its delay.
    struct Delayed: ControlMessage {
        var topic: String
        var client: String
        var receivedAt: Int64
        var dueAt: Int64
        var expiresAt: Int64?
    }

    /// A persistent session that subscribes to the topic, and is not younger than the message.
    struct Session: ControlMessage {
        var client: String
        var qos: Int
        /// Nil while its client is connected.
        var leftAt: Int64?
    }

    var node: String
    var startedAt: Int64
    var delayed: Delayed?
    /// The id of the topic's retained message.
    var retained: String?
    /// Empty if the node's queues were not searched in full.
    var sessions: [Session] = []
}

extension MessagePresence.Delayed {
    init(_ status: DelayedStatus) {
        self.init(
            topic: status.topic, client: status.clientID ?? "",
            receivedAt: status.publishedAt, dueAt: status.expectedAt, expiresAt: status.expiresAt)
    }
}

extension MessagePresence.Session {
    init(_ subscriber: TopicSubscribers.Subscriber) {
        self.init(
            client: subscriber.clientID, qos: subscriber.qos,
            leftAt: subscriber.leftAt)
    }
}
