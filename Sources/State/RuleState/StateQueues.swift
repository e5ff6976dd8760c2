import Buffers
import Logging
import RowQueue
import Storage
import Synchronization

/// What the parts of the state worker share.
struct WorkerContext {
    let log: SharedRowLog
    let host: any StateHost
    let runtime: any Runtime
    let logger: Logger
    let node: String
    let actions = RunningActions()
    /// Ends the worker's sleep. Any thread.
    let wake: @Sendable () -> Void
}

/// The results that a shard has, by state. They outlast the run that has handed them over: a run that began before their
/// removal would read them again. Confined to the worker's thread.
final class RunningActions {
    private var outcomes: [StateName: Pending<ResultBatch.Outcome>] = [:]

    func add(_ outcome: Pending<ResultBatch.Outcome>, of state: StateName) {
        outcomes = outcomes.filter { $0.value.answer == nil }
        outcomes[state] = outcome
    }

    func contains(_ state: StateName) -> Bool { outcomes[state].map { $0.answer == nil } ?? false }
}

/// An answer that another thread gives the worker.
final class Pending<Answer: Sendable>: Sendable {
    private let state = Mutex<Answer?>(nil)
    private let wake: @Sendable () -> Void

    init(wake: @escaping @Sendable () -> Void) { self.wake = wake }

    var answer: Answer? { state.withLock { $0 } }

    @Sendable func finish(_ answer: Answer) {
        state.withLock { $0 = answer }
        wake()
    }
}

/// The three queues of one state, in the leader's store. Confined to the worker's thread.
final class StateQueues {
    /// What makes the worker load the state again.
    enum Interruption: Error {
        /// Another leader has written a checkpoint, or the outcome of a write is unknown.
        case outdated
        case unreadable(reason: String)
    }

    let name: StateName
    let context: WorkerContext
    let inputs: UInt64
    let checkpoints: UInt64
    let results: UInt64
    private let reader: EntryReader

    /// Nil unless all three exist.
    init?(_ name: StateName, ids: [StateName.Part: UInt64], _ context: WorkerContext) {
        guard let inputs = ids[.inputs], let checkpoints = ids[.checkpoints], let results = ids[.results] else {
            return nil
        }
        self.name = name
        self.context = context
        self.inputs = inputs
        self.checkpoints = checkpoints
        self.results = results
        reader = EntryReader(context.log)
    }

    func withQueue<Result>(_ id: UInt64, _ body: (DurableStore, StoredQueue) -> Result) throws(Interruption) -> Result {
        guard let result = context.log.store.withStore({ store in store.queue(id).map { body(store, $0) } }) ?? nil
        else {
            throw .outdated
        }
        return result
    }

    func end(of id: UInt64) throws(Interruption) -> UInt64 {
        try withQueue(id) { store, _ in store.ends(of: [id])[id] ?? 0 }
    }

    func size(of id: UInt64) throws(Interruption) -> (messages: Int, bytes: Int) {
        try withQueue(id) { $0.size(of: $1) }
    }

    /// The first entries from a position on, with about so many bytes; nil if there are none.
    func span(of id: UInt64, from position: UInt64, bytes: Int) throws(Interruption) -> Range<UInt64>? {
        var left = bytes
        let entries = try withQueue(id) { $0.list($1, from: position, limit: 2048) }.prefix { entry in
            defer { left -= entry.bytes }
            return left > 0
        }
        return entries.first.flatMap { first in entries.last.map { first.position..<$0.position + 1 } }
    }

    /// Skips damaged entries that no core has a copy of.
    /// - Returns: false if some are not written yet.
    func read(_ positions: Range<UInt64>, of id: UInt64, _ body: (StoredMessage) -> Void) throws(Interruption) -> Bool {
        let result = reader.read(positions, of: id, body)
        let lost = reader.forgetLost()
        if case .failed(let reason) = result { throw .unreadable(reason: reason) }
        if lost > 0, result == .complete { reportDamage(entries: lost) }
        return result == .complete
    }

    func reportDamage(entries: Int) {
        context.logger.error(
            "Damaged entries of a rule's state were skipped. Its results may be incomplete.",
            metadata: ["rule.id": "\(name.ruleID)", "state.entries": "\(entries)"])
    }

    func submit(_ batch: RowLogBatch) -> Pending<Bool> {
        let pending = Pending<Bool>(wake: context.wake)
        context.log.submit(batch, completion: pending.finish)
        return pending
    }
}
