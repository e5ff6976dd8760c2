import Buffers
package import Storage

/// The queues of a ``SharedRowLog`` in its store. It applies ``RowCommand``s deterministically. Confined to the store's writer.
package final class SharedQueueTable {
    package typealias MakeQueue = (_ name: [UInt8]) throws(StorageError) -> StoredQueue

    package private(set) var byID: [UInt64: StoredQueue] = [:]
    private var byName: [[UInt8]: StoredQueue] = [:]
    private var grown: [UInt64: StoredQueue] = [:]
    private var name: [UInt8] = []
    /// The queue of `name`, which is in `grown`. Rows come in runs for one queue, and hashing its name costs more than
    /// storing a row.
    private var current: StoredQueue?

    package init(_ store: DurableStore) {
        for queue in store.queues() where queue.name.first == RowCommand.queuePrefix { _ = add(queue) }
    }

    /// The queues that have got entries or metadata since the last call.
    package func takeGrown() -> [StoredQueue] {
        assert(grown.keys.allSatisfy { byID[$0] != nil }, "A dropped queue does not grow.")
        current = nil
        return grown.isEmpty ? [] : Array(exchange(&grown, with: [:]).values)
    }

    package func apply(_ command: RowCommand, to batch: StoreBatch, makeQueue: MakeQueue) throws(StorageError) {
        switch command {
        case .append(let name, let note, let body):
            let queue = try growingQueue(named: name, makeQueue)
            try batch.beginMessage(isLetIn: true) { $0.append(body) }
            _ = batch.addTarget(queue, note: note)
            batch.endMessage()
        case .setMetadata(let name, let metadata):
            let queue = try growingQueue(named: name, makeQueue)
            try batch.setMetadata(metadata, of: queue)
        case .ifUnchanged(let id, let end, let commands):
            guard byID[id]?.nextPosition == end else { return }
            for command in RowCommand.list(commands) ?? [] { try apply(command, to: batch, makeQueue: makeQueue) }
        case .remove(let id, let positions), .take(let id, let positions):
            if let queue = byID[id] { batch.remove(positions.clamped(to: 0..<queue.nextPosition), from: queue) }
        case .drop(let id): drop(id, in: batch)
        case .dropIfUnchanged(let id, let end): if byID[id]?.nextPosition == end { drop(id, in: batch) }
        case .put(let key, let value): try batch.putState(key, in: RowCommand.table) { $0.append(value) }
        case .delete(let key): batch.delete(key, in: RowCommand.table)
        }
    }

    private func drop(_ id: UInt64, in batch: StoreBatch) {
        guard let queue = byID.removeValue(forKey: id) else { return }
        byName[queue.name] = nil
        grown[id] = nil
        current = nil
        batch.drop(queue)
    }

    private func growingQueue(named bytes: Bytes, _ makeQueue: MakeQueue) throws(StorageError) -> StoredQueue {
        if let current, name.withUnsafeBytes({ compareBytes(Bytes(rebasing: $0.dropFirst()), bytes) }) == 0 {
            return current
        }
        current = nil
        name.removeAll(keepingCapacity: true)
        name.append(RowCommand.queuePrefix)
        name.append(contentsOf: bytes)
        let queue = if let known = byName[name] { known } else { add(try makeQueue(name)) }
        grown[queue.id] = queue
        current = queue
        return queue
    }

    private func add(_ queue: StoredQueue) -> StoredQueue {
        assert(byID[queue.id] == nil, "Each queue has an id of its own.")
        byName[queue.name] = queue
        byID[queue.id] = queue
        return queue
    }
}
