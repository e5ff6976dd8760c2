import Buffers
import Storage

/// Which stored rows make up each batch that has been sent and has no final outcome. After a restart the same rows form
/// a batch again, so it has the same idempotency key.
///
/// An entry in ``RecordStore/table`` lists the rows in order, as pairs of queue id and position (8 bytes each,
/// big-endian). Its key is `batch:` and the first pair.
enum SavedBatches {
    struct Row: Hashable {
        let queue: UInt64
        let position: UInt64
    }

    struct Entry {
        let key: [UInt8]
        let rows: [Row]
    }

    private static let prefix = Array("batch:".utf8)

    /// Writes on the calling thread if the WAL is idle, so that the entry usually precedes the request.
    /// - Returns: the entry's key; nil if the WAL refuses it, which it reports itself.
    static func save(_ rows: [Row], in store: DurableStore) -> [UInt8]? {
        let value = OutputBuffer(capacity: 16 * rows.count)
        for row in rows {
            value.append(bigEndian: row.queue)
            value.append(bigEndian: row.position)
        }
        let key = prefix + value.bytes.prefix(16)
        let batch = store.makeBatch()
        do throws(StorageError) {
            try key.withBytes { key throws(StorageError) in try batch.put(key, value.bytes, in: RecordStore.table) }
            try store.commit(batch, writingNow: true)
        } catch { return nil }
        return key
    }

    static func delete(_ key: [UInt8], in batch: StoreBatch) {
        key.withUnsafeBytes { batch.delete($0, in: RecordStore.table) }
    }

    static func load(from store: DurableStore) throws(StorageError) -> [Entry] {
        var entries: [Entry] = []
        try store.forEach(inTable: RecordStore.table) { key, value in
            guard key.starts(with: prefix) else { return }
            let rows = value.withUnsafeBytes { bytes in
                stride(from: 0, to: bytes.count - 15, by: 16).map { offset in
                    Row(
                        queue: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self).bigEndian,
                        position: bytes.loadUnaligned(fromByteOffset: offset + 8, as: UInt64.self).bigEndian)
                }
            }
            entries.append(Entry(key: key, rows: rows))
        }
        return entries
    }
}
