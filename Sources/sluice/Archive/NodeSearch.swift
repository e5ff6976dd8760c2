import Control
import History
import Management

/// Fetches a query's pages from a node.
final class NodeSearch {
    private let client: ControlClient
    /// The node runs version 0.3, which has no packed pages and ignores `distinct` and `summary`.
    private var isEarlierVersion = false
    /// The start of the latest row up to its time, and the rows with that time.
    private var latest: (time: Substring, rows: Set<String>) = ("", [])

    init(_ client: ControlClient) { self.client = client }

    func page(_ query: ArchiveQuery) throws -> ArchiveResult {
        if !isEarlierVersion {
            do { return try client.run(ArchiveOperations.packedQuery, query).unpacked() } catch let error
                as ControlError where error.kind == .notFound
            {
                // If it is the archive that is unknown, the next request says so again.
                isEarlierVersion = true
            }
        }
        var result = try client.run(ArchiveOperations.query, query)
        if query.distinct == true || query.summary == true { result.rows = result.rows.filter(isFirst) }
        return result
    }

    /// Such a node does not tell the archive of a row, so all equal rows count as one event.
    private func isFirst(_ row: String) -> Bool {
        let time = row.prefix { $0 != "," }
        if time != latest.time { latest = (time, []) }
        return latest.rows.insert(row).inserted
    }
}
