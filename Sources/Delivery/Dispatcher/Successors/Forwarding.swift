import Synchronization

/// The commits that the successors of a row wait for: its reply, or its forwarded dead letter. Any thread.
final class Forwarding: Sendable {
    struct State {
        /// Shards and the shared log that have not answered.
        var unanswered = 0
        var isRefused = false
        /// Of the node's own WAL.
        var walSequence: UInt64 = 0
    }

    private let guarded = Mutex(State())

    var state: State { guarded.withLock { $0 } }

    func expect(walSequence: UInt64) { guarded.withLock { $0.walSequence = max($0.walSequence, walSequence) } }

    /// - Returns: takes the answer.
    func expectAnswer(waking inbox: SinkInbox) -> @Sendable (_ isCommitted: Bool) -> Void {
        guarded.withLock { $0.unanswered += 1 }
        return { [self] isCommitted in
            guarded.withLock { state in
                state.unanswered -= 1
                if !isCommitted { state.isRefused = true }
            }
            inbox.wake()
        }
    }
}
