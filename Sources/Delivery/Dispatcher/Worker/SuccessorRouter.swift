import RowQueue

/// Holds the rows of one lease that may end only after their successors are committed: first the reply, then the dead letter.
/// Confined to the worker's thread. [ADR-0044]
final class SuccessorRouter {
    private let replies: ReplyRouter?
    private let deadLetters: DeadLetterRouter

    init(
        _ definition: SinkDefinition, _ ledger: RowLedger, _ lease: QueueLease, inbox: SinkInbox,
        outlets: DeadLetterOutlets
    ) {
        replies = definition.reply.map { ReplyRouter($0, definition.worker, ledger, inbox: inbox, outlets: outlets) }
        deadLetters = DeadLetterRouter(definition, ledger, lease, inbox: inbox, outlets: outlets)
    }

    /// The shards and the shared log have ended.
    var isStopping: Bool {
        get { deadLetters.isStopping }
        set { deadLetters.isStopping = newValue }
    }

    var isForwarding: Bool { deadLetters.isForwarding || replies?.isWaiting == true }
    /// The worker is to take and send no rows until the successors have caught up.
    var isFull: Bool { deadLetters.isFull || replies?.isFull == true }
    /// When ``route(isFinal:)`` is due, unless an answer wakes the worker first.
    var nextWake: Int64 { min(deadLetters.nextWake, replies?.nextWake ?? .max) }

    /// - Parameter isFinal: the lease ends, so nothing can wait any longer.
    /// - Returns: the dead letters of replicated rows, which the caller stores in the commit that removes the rows.
    func route(isFinal: Bool) -> [DeadLetter] {
        replies?.route(isFinal: isFinal || isStopping)
        return deadLetters.hasWork ? deadLetters.route(isFinal: isFinal) : []
    }
}
