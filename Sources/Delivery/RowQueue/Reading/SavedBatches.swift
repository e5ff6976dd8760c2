import Buffers
import Storage

/// Which stored rows make up each batch that has been sent and has no final outcome. The next holder of the lease forms
/// the same batch, so it has the same idempotency key.
///
/// An entry of the log's table lists the rows in order, as pairs of stream id and position (8 bytes each, big-endian).
/// Its key is a prefix and the first pair.
enum SavedBatches {
    struct Row: Hashable {
        let stream: UInt64
        let position: UInt64
    }

    struct Entry {
        let key: [UInt8]
        let rows: [Row]
    }

    private static let localPrefix = Array("batch:".utf8)
    private static let sharedPrefix = Array("sent:".utf8)

    static func isShared(key: [UInt8]) -> Bool { key.starts(with: sharedPrefix) }

    /// - Returns: the entry's key.
    static func save(_ rows: [Row], in log: any RowLog, completion: @escaping RowLog.Completion) -> [UInt8] {
        let value = OutputBuffer.encode { output in
            for row in rows {
                output.append(bigEndian: row.stream)
                output.append(bigEndian: row.position)
            }
        }
        let key = (log.isShared ? sharedPrefix : localPrefix) + value.prefix(16)
        let batch = RowLogBatch()
        batch.put(key, value)
        log.submit(batch, completion: completion)
        return key
    }

    /// Blocks for the disk.
    /// - Returns: oldest first within a stream; nil if the table cannot be read at present.
    static func load(from log: any RowLog) -> [Entry]? {
        let prefix = log.isShared ? sharedPrefix : localPrefix
        let entries = log.store.withStore { store -> [Entry]? in
            var entries: [Entry] = []
            do throws(StorageError) {
                try store.forEach(inTable: RowCommand.table) { key, value in
                    if key.starts(with: prefix) { entries.append(Entry(key: key, rows: rows(in: value))) }
                }
            } catch {
                // The store has reported it.
                return nil
            }
            return entries.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        }
        return entries ?? nil
    }

    /// Deletes the entries whose rows have been moved, purged or sent in another batch.
    static func removeObsolete(from log: any RowLog) {
        guard let entries = load(from: log) else { return }
        let batch = RowLogBatch()
        log.store.withStore { store in
            for entry in entries where !entry.rows.contains(where: { listing(of: $0, in: store) != nil }) {
                batch.delete(entry.key)
            }
        }
        log.submit(batch)
    }

    static func listing(of row: Row, in store: DurableStore) -> ListedMessage? {
        store.queue(row.stream).flatMap {
            store.list($0, from: row.position, limit: 1).first { $0.position == row.position }
        }
    }

    private static func rows(in value: [UInt8]) -> [Row] {
        value.withUnsafeBytes { bytes in
            stride(from: 0, to: bytes.count - 15, by: 16).map { offset in
                Row(
                    stream: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self).bigEndian,
                    position: bytes.loadUnaligned(fromByteOffset: offset + 8, as: UInt64.self).bigEndian)
            }
        }
    }
}
