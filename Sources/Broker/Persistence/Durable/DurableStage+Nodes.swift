import Buffers
import Cluster
import Storage

/// Queues of messages for other nodes: one for each node and shard. [ADR-0009]
extension DurableStage {
    /// - Returns: nil when there is no room for it; that has been noted as a refusal.
    func makeQueue(for node: String) -> StoredQueue? {
        closeOpen()
        let name = [StoredTable.nodeQueue, UInt8(clamping: shard.index)] + Array(node.utf8)
        return name.withUnsafeBytes { name -> StoredQueue? in
            do throws(StorageError) {
                return try batch.makeQueue(
                    id: store.makeQueueID(), name: name, metadata: Bytes(start: nil, count: 0))
            } catch {
                refuse(error)
                return nil
            }
        }
    }

    /// Appends a message to what waits for a node.
    /// - Parameter group: of which a member is to be chosen there; empty for all who subscribe.
    func append(_ view: MessageView, to queue: StoredQueue, group: [UInt8], note: UInt32) {
        shard.note(.written)
        if !group.isEmpty || open != view.id { boundBatch() }
        do throws(StorageError) {
            if !group.isEmpty || open != view.id {
                closeOpen()
                let target = group.isEmpty ? nil : TargetExtension(sharedFilter: group)
                try beginMessage { StoredMessageCodec.append(view, extension: target, to: $0) }
                if group.isEmpty { open = view.id }
                enterLedger(view)
            }
            batch.addTarget(queue, note: note)
            if !group.isEmpty { batch.endMessage() }
        } catch { refuse(error) }
    }

    /// What persistent sessions on another node subscribe to: for them messages wait here, also after a restart. A small state, which a full
    /// disk takes as well.
    func keepRoutes(_ changes: [RouteChange], of node: String) {
        closeOpen()
        shard.note(.written)
        for change in changes {
            let key = StoredTable.key(node: node, change.key)
            key.withUnsafeBytes { key in
                guard let value = change.value, value.isStored else { return batch.delete(key, in: StoredTable.routes) }
                do throws(StorageError) {
                    try batch.putState(key, in: StoredTable.routes) { $0.append(littleEndian: value.members) }
                } catch { refuse(error) }
            }
        }
    }

    /// Messages that another node has, or that nobody asks for any more.
    func remove(_ positions: Range<UInt64>, from queue: StoredQueue) {
        closeOpen()
        batch.remove(positions, from: queue)
    }

    func drop(_ queue: StoredQueue) {
        closeOpen()
        batch.drop(queue)
    }
}
