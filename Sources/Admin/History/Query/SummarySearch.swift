import Archive

/// Pages of an ``ArchiveSummary``. Each node summarises its own files, and usually the results only have to be sorted.
struct SummarySearch {
    private static let maxAttempts = 3

    let search: (ArchiveOperations.Search) throws -> ArchivePages

    /// If the nodes cannot summarise the rows, the page lists them all, which is a valid summary too.
    /// - Returns: the page, and the rows that its lines stand for beyond one each.
    func page(_ wanted: ArchiveOperations.Search) throws -> (found: ArchivePages, omittedRows: Int) {
        if wanted.after?.isBetweenMilliseconds ?? true, let summary = try summary(wanted) { return summary }
        return (try DistinctSearch(search: search).page(wanted), 0)
    }

    private func summary(_ wanted: ArchiveOperations.Search) throws -> (found: ArchivePages, omittedRows: Int)? {
        var request = wanted
        request.breaks = []
        var first: ArchivePages?
        var end: ArchivePosition?
        for _ in 0..<Self.maxAttempts {
            let latest = try search(request)
            var found = first ?? latest
            found.addAbsences(of: latest)
            let merged = MergedSummary(latest.pages, until: end)
            switch merged.verdict {
            case .needsRows: return nil
            case .complete:
                found.pages = [merged.page]
                return (found, merged.omittedRows)
            case .needsBreaks:
                (first, end) = (found, merged.end)
                request.breaks = merged.breaks + (end.map { [$0] } ?? [])
                request.filter.until = end?.time ?? request.filter.until
            }
        }
        return nil
    }
}
