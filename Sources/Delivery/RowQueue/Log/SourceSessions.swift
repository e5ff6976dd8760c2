import Storage

/// What the sources have recorded of their sessions at other brokers, in the shared log's table, so that the next leader
/// knows it. Any thread. [ADR-0048]
package struct SourceSessions: Sendable {
    private static let prefix = Array("source:".utf8)

    private let log: SharedRowLog

    package init(_ log: SharedRowLog) { self.log = log }

    /// Blocks for the disk.
    /// - Returns: empty if there is no record; nil if the table cannot be read at present, which the store reports.
    package func load(_ session: String) -> [UInt8]? {
        let key = Self.prefix + session.utf8
        let record = log.store.withStore { store -> [UInt8]? in
            var found: [UInt8] = []
            do throws(StorageError) {
                try store.forEach(inTable: RowCommand.table) { if $0 == key { found = $1 } }
            } catch { return nil }
            return found
        }
        return record ?? nil
    }

    /// - Parameter record: empty to delete it.
    package func save(_ record: [UInt8], of session: String, completion: @escaping RowLog.Completion) {
        let key = Self.prefix + session.utf8
        let batch = RowLogBatch()
        if record.isEmpty { batch.delete(key) } else { batch.put(key, record) }
        log.submit(batch, completion: completion)
    }
}
