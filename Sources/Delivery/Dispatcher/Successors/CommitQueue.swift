import DequeModule
import RowQueue

/// Entries that wait, in order, until their successors are committed. It never blocks. Confined to the worker's thread.
/// [ADR-0044]
struct CommitQueue<Entry> {
    /// Successors that are not committed by then count as refused.
    private static var timeout: Int64 { 10 * .second }

    private let queues: RowQueues
    private var waiting = Deque<(entry: Entry, forwarding: Forwarding, deadline: Int64)>()

    init(_ queues: RowQueues) { self.queues = queues }

    var isEmpty: Bool { waiting.isEmpty }

    /// When ``takeNext(_:isStopping:)`` is due, unless an answer wakes the worker first.
    var nextWake: Int64 {
        guard let first = waiting.first else { return .max }
        // The WAL wakes only shards.
        let awaitsWAL = first.forwarding.state.unanswered == 0
        return awaitsWAL ? queues.runtime.nanoseconds + .millisecond : first.deadline
    }

    mutating func append(_ entry: Entry, until forwarding: Forwarding, _ now: Int64) {
        waiting.append((entry, forwarding, now + Self.timeout))
    }

    /// - Parameter isStopping: the shards and the shared log have ended, so no answer will come.
    /// - Returns: the first entry, unless it still has to wait.
    mutating func takeNext(_ now: Int64, isStopping: Bool) -> (entry: Entry, isCommitted: Bool)? {
        guard let (entry, forwarding, deadline) = waiting.first else { return nil }
        let state = forwarding.state
        let isCommitted = state.unanswered == 0 && !state.isRefused && queues.local.isDurable(state.walSequence)
        guard isCommitted || state.isRefused || now >= deadline || isStopping && state.unanswered > 0 else {
            return nil
        }
        waiting.removeFirst()
        return (entry, isCommitted)
    }
}
