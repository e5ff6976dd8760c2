import DequeModule

/// Counts the QoS 1 and 2 messages that one shard has written for one node, until that node acknowledges their batches.
struct MessagesInTransit {
    /// Oldest first. The link's backlog limit bounds them.
    private var batches: Deque<(number: UInt64, count: Int)> = []
    /// In the batch that is being written.
    private var unposted = 0

    @inline(__always)
    mutating func add() { unposted += 1 }

    /// - Parameter acknowledged: the last batch that the node has.
    mutating func post(as number: UInt64, acknowledged: UInt64) {
        while let first = batches.first, first.number <= acknowledged { batches.removeFirst() }
        if unposted > 0 { batches.append((number, exchange(&unposted, with: 0))) }
    }

    /// The link has refused the batch that was being written.
    /// - Returns: the number of its messages.
    mutating func dropUnposted() -> Int { exchange(&unposted, with: 0) }

    /// The link is down.
    /// - Returns: the number of messages that may not have arrived.
    mutating func dropBatches(after acknowledged: UInt64) -> Int {
        exchange(&batches, with: []).reduce(0) { $0 + ($1.number > acknowledged ? $1.count : 0) }
    }
}
