import Buffers
import Storage

/// The rows and dead letters in the node's own WAL. Shards append rows in their own batches, through a ``QueueWriter``.
///
/// `@unchecked Sendable`: `named` and `batch` are touched under `lock`.
package final class LocalRowLog: RowLog, @unchecked Sendable {
    package let isShared = false
    package let store = StoreHandle()

    private let lock = Monitor()
    private var named: [[UInt8]: StoredQueue] = [:]
    private var batch: StoreBatch?

    func open(_ store: DurableStore) {
        lock.withLock {
            named = [:]
            for queue in store.queues()
            where queue.name == ReservedQueue.deadLetters || queue.name.first == ReservedQueue.ruleLettersPrefix {
                named[queue.name] = queue
            }
            batch = store.makeBatch()
        }
        self.store.open(store)
    }

    package var isOpen: Bool { store.withStore { _ in true } ?? false }

    /// Whether a commit is as safe as the rows of an acknowledged message.
    package func isDurable(_ sequence: UInt64) -> Bool {
        sequence == 0 || store.withStore { $0.acknowledgeable >= sequence } ?? false
    }

    package func queueID(named name: [UInt8]) -> UInt64? { lock.withLock { named[name]?.id } }

    package func isLost(_ position: UInt64, of queue: UInt64) -> Bool { true }

    package func queueIDs(withPrefix prefix: UInt8) -> [[UInt8]: UInt64] {
        lock.withLock { named.filter { $0.key.first == prefix }.mapValues(\.id) }
    }

    package func submit(_ commands: RowLogBatch, completion: Completion?) {
        let isCommitted = write(commands) != nil
        completion?(isCommitted)
    }

    /// - Returns: the WAL's sequence number of the commit; nil if it was refused.
    func write(_ commands: RowLogBatch) -> UInt64? {
        defer { withExtendedLifetime(commands) {} }
        let sequence = store.withStore { store in
            lock.withLock { () -> UInt64? in
                guard let batch else { return nil }
                do throws(StorageError) {
                    let (hasPut, hasAppend) = try apply(commands.commands.bytes, to: batch, in: store)
                    // If a crash loses a removal, its rows are only delivered again.
                    guard hasPut || hasAppend else { return try store.commitDeferred(batch) }
                    // A saved batch is to be on disk before its request leaves.
                    return try store.commit(batch, writingNow: hasPut)
                } catch {
                    // The store reports a full or failed disk.
                    batch.discard()
                    return nil
                }
            }
        }
        return sequence ?? nil
    }

    /// - Returns: whether one of them sets a key, and whether one adds an entry.
    private func apply(_ commands: Bytes, to batch: StoreBatch, in store: DurableStore) throws(StorageError) -> (
        hasPut: Bool, hasAppend: Bool
    ) {
        var input = StoredReader(commands)
        var hasPut = false
        var hasAppend = false
        while !input.isAtEnd, input.byte() == RowCommand.kind, let command = RowCommand(&input) {
            switch command {
            case .append(let name, let note, let body):
                // An entry replaces a queued row, so it need not wait for a slow disk. A full disk refuses it.
                let isAccepted = !store.log.admission.contains(.diskFull)
                let queue = try queue(named: name, in: store, isAccepted: isAccepted)
                try batch.beginMessage(isLetIn: isAccepted) { $0.append(body) }
                batch.addTarget(queue, note: note)
                batch.endMessage()
                hasAppend = true
            case .remove(let id, let positions): if let queue = store.queue(id) { batch.remove(positions, from: queue) }
            case .dropIfUnchanged(let id, let end):
                if let queue = store.queue(id), store.ends(of: [id])[id] == end { batch.drop(queue) }
            case .put(let key, let value):
                try batch.putState(key, in: RowCommand.table) { $0.append(value) }
                hasPut = true
            case .delete(let key): batch.delete(key, in: RowCommand.table)
            case .setMetadata, .drop, .ifUnchanged, .take: assertionFailure("Only the shared log gets these.")
            }
        }
        return (hasPut, hasAppend)
    }

    private func queue(named name: Bytes, in store: DurableStore, isAccepted: Bool) throws(StorageError) -> StoredQueue
    {
        if let known = named[Array(name)] { return known }
        let batch = store.makeBatch()
        let queue = try batch.makeQueue(id: store.makeQueueID(), name: name, metadata: name, isLetIn: isAccepted)
        try store.commit(batch)
        named[Array(name)] = queue
        return queue
    }
}
