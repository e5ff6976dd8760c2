/// The queues of one log, with their streams.
struct LogContents: Sendable {
    var catalog = QueueCatalog()
    /// By the queue's key.
    var streams: [UInt64: [RowStream]] = [:]

    /// The removed queues whose streams have rows.
    func parked(in log: any RowLog) -> [(entry: QueueCatalog.Entry, rows: Int, bytes: Int)] {
        catalog.entries.compactMap { entry in
            guard entry.removedAt != nil, let size = streams[entry.key]?.size(in: log), size.rows > 0 else {
                return nil
            }
            return (entry, size.rows, size.bytes)
        }
    }

    /// By the id that commands show.
    func parkedRows(in log: any RowLog) -> [String: Int] {
        Dictionary(parked(in: log).map { (catalog.shownID(of: $0.entry), $0.rows) }, uniquingKeysWith: +)
    }
}
