import Buffers
import Storage

/// Delayed messages over a restart: one entry each in a table, from when their publisher is answered until the sessions that
/// they are for have them.
extension PersistentShard {
    /// - Returns: false when the store takes nothing at the moment.
    func persistDelayed(_ delayed: DelayedMessage) -> Bool {
        guard let stage = durable else { return true }
        stage.closeOpen()
        stage.boundBatch()
        note(.written)
        let view = delayed.message.view
        return withExtendedLifetime(delayed.message) {
            StoredTable.key(view.id).withUnsafeBytes { key in
                do throws(StorageError) {
                    try stage.batch.put(key, in: StoredTable.delayed) {
                        $0.append(littleEndian: delayed.dueAt)
                        StoredMessageCodec.append(view, to: $0)
                    }
                    return true
                } catch {
                    stage.refuse(error)
                    return false
                }
            }
        }
    }

    /// The other shards that have written, or are about to write, the entries of these messages.
    func entryShards(of messages: [DelayedMessage]) -> UInt64 {
        messages.reduce(0) { $0 | 1 << UInt64($1.message.header.id.shard % node.shards.count) } & otherShards
    }

    /// Behind its entry.
    func deleteDelayed(_ id: MessageID) {
        guard let stage = durable else { return }
        stage.closeOpen()
        StoredTable.key(id).withUnsafeBytes { stage.batch.delete($0, in: StoredTable.delayed) }
    }
}

extension StoredTable {
    static func key(_ id: MessageID) -> [UInt8] { bytes(id.high) + bytes(id.low) }
}

extension PersistentNode {

    func restoreDelayed(_ store: DurableStore) throws(StorageError) {
        var found: [DelayedMessage] = []
        try store.forEach(inTable: StoredTable.delayed) { _, value in
            value.withUnsafeBytes { bytes in
                var reader = StoredReader(bytes)
                let dueAt = reader.integer(Int64.self)
                guard !reader.hasFailed, var decoded = StoredMessageCodec.decode(reader.rest) else { return }
                // First versions of the store have no name for it.
                decoded.traits.exchange = RecoveredExchanges.key(delayed: decoded.id, qos: decoded.traits.qos)
                // It may have been due when the node ended.
                decoded.traits.wasKept = decoded.traits.exchange != 0
                found.append(DelayedMessage(message: decoded.makeMessage(), dueAt: dueAt))
            }
        }
        // As they came: those of one time keep their order.
        found.sort { a, b in
            let (a, b) = (a.message.header.id, b.message.header.id)
            return (a.high, a.low) < (b.high, b.low)
        }
        delayed.restore(found)
    }
}
