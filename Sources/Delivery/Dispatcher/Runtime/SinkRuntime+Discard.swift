package import RowQueue

/// An operator discards a queue's rows in three steps, each on all nodes: hold, discard, release. No row is then both sent
/// and counted as discarded.
extension SinkRuntime {
    /// A worker resumes by itself after this time, since the node that runs the steps may fail.
    private static let maxHold: Int64 = 120 * .second

    /// Stops this node's deliveries of the queue. Blocks until the requests in flight have ended or are cancelled.
    package func hold(_ queue: ActionQueue) throws(SinkFailure) {
        guard let control = control(of: queue) else { return }
        let runtime = queues.runtime
        control.order { $0.heldUntil = runtime.nanoseconds + Self.maxHold }
        let deadline = runtime.now + 15_000
        while let lease = control.orders.feed?.lease {
            guard runtime.now < deadline else { throw SinkFailure("\(control.sinkID) did not stop sending in 15 s") }
            lease.revoke()
            runtime.sleep(milliseconds: 2)
        }
    }

    package func release(_ queue: ActionQueue) { control(of: queue)?.order { $0.heldUntil = 0 } }

    /// Drops this node's rows of a held queue, and on the leader the replicated ones. Blocks.
    /// - Returns: their number.
    package func discard(_ queue: ActionQueue) throws(SinkFailure) -> Int {
        // A disabled action may have no worker, and then has no counters.
        let inbox = control(of: queue)?.inbox
        defer { inbox?.wake() }
        let stored = queues.beginDiscard(of: queue)
        var total = inbox?.withBuffer { $0.discardUnstored() } ?? 0
        try stored.run { key, isCurrent in
            inbox?.withBuffer { $0.uses.index(of: key, isCurrent: isCurrent) } ?? 0
        } removed: { use, rows in
            total += rows
            inbox?.withBuffer { $0.endDiscarded(rows, use: use) }
        }
        return total
    }
}
