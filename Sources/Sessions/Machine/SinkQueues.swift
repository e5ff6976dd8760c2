import Buffers
import RowQueue
import Storage

/// Applies ``RowCommand``s.
final class SinkQueues {
    private let state: MachineState
    private var byName: [[UInt8]: StoredQueue] = [:]
    private(set) var byID: [UInt64: StoredQueue] = [:]
    /// By id, the queues with new entries, for the owner to take.
    var grown: [UInt64: StoredQueue] = [:]
    private var name: [UInt8] = []

    init(_ state: MachineState) {
        self.state = state
        for queue in state.store.queues() where queue.name.first == RowCommand.queuePrefix {
            (byName[queue.name], byID[queue.id]) = (queue, queue)
        }
    }

    func apply(_ command: RowCommand) throws(StorageError) {
        let batch = state.batch
        switch command {
        case .append(let name, let note, let body):
            let queue = try queue(named: name)
            try batch.beginMessage(isLetIn: true) { $0.append(body) }
            _ = batch.addTarget(queue, note: note)
            batch.endMessage()
            grown[queue.id] = queue
        case .setMetadata(let name, let metadata): try batch.setMetadata(metadata, of: queue(named: name))
        case .remove(let id, let positions):
            if let queue = byID[id] { batch.remove(positions.clamped(to: 0..<queue.nextPosition), from: queue) }
        case .drop(let id): drop(id)
        case .dropIfUnchanged(let id, let end): if byID[id]?.nextPosition == end { drop(id) }
        case .put(let key, let value): try batch.putState(key, in: RowCommand.table) { $0.append(value) }
        case .delete(let key): batch.delete(key, in: RowCommand.table)
        }
    }

    private func drop(_ id: UInt64) {
        guard let queue = byID.removeValue(forKey: id) else { return }
        byName[queue.name] = nil
        grown[id] = nil
        state.batch.drop(queue)
    }

    private func queue(named bytes: Bytes) throws(StorageError) -> StoredQueue {
        name.removeAll(keepingCapacity: true)
        name.append(RowCommand.queuePrefix)
        name.append(contentsOf: bytes)
        if let queue = byName[name] { return queue }
        let queue = try state.makeQueue(id: state.nextID(), name: name)
        (byName[name], byID[queue.id]) = (queue, queue)
        return queue
    }
}
