import Buffers
import Dispatcher
import Storage

/// A shard's writes to the node's own WAL: retained messages and the rows of its own sink buffers. Confined to its shard.
final class LocalWrites {
    /// A batch of this size is committed in the middle of a tick.
    private static let commitBytes = 1 << 20

    let store: DurableStore
    let waiter: LogWaiter
    let journal: RowJournal
    /// The WAL's sequence number of the shard's last commit.
    private(set) var sequence: UInt64 = 0

    private let context: ShardContext
    private let batch: StoreBatch
    /// Bytes of rows that were stored although the WAL refuses content. Their messages had been accepted.
    private var overdraft = 0
    /// Whether this tick has stored rows within the overdraft. A backlog then refuses none of its other rows: one large message
    /// can cause it, and would be refused at every attempt.
    private var isTickAdmitted = false

    init(store: DurableStore, context: ShardContext, wake: @escaping @Sendable () -> Void) {
        (self.store, self.context, batch, waiter) = (store, context, store.makeBatch(), LogWaiter(wake: wake))
        journal = RowJournal(context: context)
        store.log.register(waiter)
    }

    func close() { store.log.unregister(waiter) }

    var refuses: Bool { !store.log.admission.isEmpty }
    var hasFailed: Bool { store.log.admission.contains(.failed) }
    var isDirty: Bool { !batch.isEmpty }

    /// - Returns: false if the disk has failed, which the store reports.
    @discardableResult
    func commit(writesNow: Bool = true) -> Bool {
        guard isDirty else { return true }
        do throws(StorageError) {
            sequence = try store.commit(batch, writingNow: writesNow && store.log.options.durability == .process)
            if store.log.isBehind { context.congestion.isLogBehind = true }
            return true
        } catch {
            // Whatever waits for this commit is never released.
            sequence = .max
            return false
        }
    }

    /// Makes the held output wait for a commit that the shard has made outside its own batch.
    func follow(_ commit: UInt64) { sequence = max(sequence, commit) }

    /// Adds small changes of state to the tick's commit.
    func write(_ body: (StoreBatch) throws(StorageError) -> Void) throws(StorageError) {
        if batch.byteCount > Self.commitBytes { commit(writesNow: false) }
        try body(batch)
    }

    func changeRetained(_ topic: Bytes, _ body: (RetainedTables) throws(StorageError) -> Void) -> StorageEffect {
        guard RetainedTables.stores(topic) else { return [] }
        var effect = StorageEffect.written
        do throws(StorageError) { try body(RetainedTables(batch: batch)) } catch {
            context.counters.storageRefused.add(1)
            effect.insert(.refused)
            if refuses { effect.insert(.noRoom) }
        }
        return commit(writesNow: false) ? effect : effect.union(.refused)
    }

    /// Stores the rows that the appender has made since the last call. [ADR-0009]
    /// - Returns: false if some are in memory only, and could be stored if their message were sent again.
    func store(_ appender: SinkAppender) -> Bool {
        if batch.byteCount > Self.commitBytes { commit(writesNow: false) }
        if !refuses { overdraft = 0 }
        let maxOverdraft = store.log.options.reserveBytes / (4 * max(1, context.shardCount))
        if overdraft < maxOverdraft { isTickAdmitted = true }
        let start = batch.byteCount
        do throws(StorageError) {
            try appender.store(into: batch) { body throws(StorageError) in
                let (isFull, before) = (refuses, batch.byteCount)
                try batch.beginMessage(isLetIn: overdraft < maxOverdraft || isTickAdmitted && isOnlyBehind, body)
                if isFull { overdraft += batch.byteCount - before }
            }
            if batch.byteCount > start { journal.didStoreRows(of: appender.storedNames[0]) }
            return true
        } catch {
            journal.discardPendingEntries()
            context.lines.warning(
                "Cannot persist a rule's rows; they are queued in memory only.", metadata: ["error": "\(error)"])
            return error == .tooLarge
        }
    }

    private var isOnlyBehind: Bool { store.log.admission.isSubset(of: .backlog) }

    func finishTick() {
        isTickAdmitted = false
        if overdraft > 0, !refuses { overdraft = 0 }
    }

    /// After all rows of the pending entries' messages.
    func writeJournal() {
        do throws(StorageError) { try journal.write(to: batch) } catch {
            context.lines.warning(
                "Cannot write the deduplication journal; a crash may duplicate rows.", metadata: ["error": "\(error)"])
        }
    }

    /// - Returns: whether records were deleted.
    func trimJournal(through confirmed: UInt64) -> Bool { journal.trim(through: confirmed, in: batch) }
}
