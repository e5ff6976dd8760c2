/// One queue's part of the budget at one moment, as one node sees it.
package struct QueueUsage: Sendable, Equatable {
    package enum Kind: String, Sendable { case action, rule }

    package let kind: Kind
    package let id: String
    /// The rows and the bytes include the queue's dead letters.
    package let rows: Int
    package let bytes: Int
    /// The bytes at which it is full: the lesser of its share and the limit that the user has set.
    package let capacity: Int
    /// Whether QoS 1 and 2 messages are refused because this queue is full.
    package let isFull: Bool
}
