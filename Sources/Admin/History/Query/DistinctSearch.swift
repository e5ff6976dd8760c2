import Archive
import Control

/// Pages that have each event once, however many archives record it.
///
/// Whether a row repeats another depends on the earlier rows of its millisecond. So each page reads that millisecond from
/// its start, and a cursor needs nothing but a position.
struct DistinctSearch {
    /// A page with this many rows is not filled up to its limit.
    private static let enoughRows = 1000
    private static let budget = Duration.seconds(1)
    /// For the first requests beyond the cursor, while their results are full. Otherwise the repeats of a burst would use
    /// up a busy node's budget, and the next page would have to read them again.
    private static let extendedBudget = Duration.seconds(10)
    private static let maxExtendedRequests = 8

    let search: (ArchiveOperations.Search) throws -> ArchivePages

    /// - Parameter isWanted: asked about each event, from the start of the first millisecond on.
    func page(
        _ wanted: ArchiveOperations.Search, where isWanted: (ArchivePage.Match) -> Bool = { _ in true }
    ) throws -> ArchivePages {
        let (order, start) = (wanted.order ?? .oldest, ContinuousClock.now)
        func isNew(_ position: ArchivePosition) -> Bool { wanted.after.map { order.precedes($0, position) } ?? true }
        var request = wanted
        request.after = wanted.after.map(order.start(ofMillisecondAt:))
        request.limit = min(2 * wanted.limit + 100, Window.maxLimit)
        var found = try search(request)
        var latest = found
        var repeats = RepeatedEvents()
        var result = ArchivePage()
        var requests = 0
        while true {
            var page = ArchivePage(merging: latest.pages, limit: request.limit, order: order)
            let isFull = page.matches.count >= request.limit || page.hasMaxBytes
            page.matches = page.matches.filter { !repeats.isRepeat($0) && isWanted($0) && isNew($0.position) }
            result.append(page, order)
            guard let next = page.next else { break }
            if isNew(next) {
                requests += 1
                if result.matches.count >= min(wanted.limit, Self.enoughRows) || result.hasMaxBytes { break }
                let budget = isFull && requests < Self.maxExtendedRequests ? Self.extendedBudget : Self.budget
                if .now - start > budget { break }
            } else {
                request.limit = min(4 * request.limit, Window.maxLimit)
            }
            request.after = next
            latest = try search(request)
            found.addAbsences(of: latest)
        }
        found.pages = [ArchivePage(merging: [result], limit: wanted.limit, order: order)]
        return found
    }
}

extension ArchivePages {
    /// Adds what a later request of the same search has missed.
    mutating func addAbsences(of later: ArchivePages) {
        missing = Set(missing + later.missing).sorted()
        gaps += later.gaps.filter { gap in !gaps.contains { $0.node == gap.node && $0.cause == gap.cause } }
    }

    /// With a warning if the rows have an event more than once. When following, its rows may be on different pages.
    func warningOfRepeats(in request: ArchiveOperations.Search) -> ArchivePages {
        guard request.ends != nil else { return adding(warning: RepeatedEvents.warning(for: pages.flatMap(\.matches))) }
        return adding(warning: RepeatedEvents.warning(archives: pages.flatMap(\.ends).map(\.archive), "listed"))
    }

    func adding(warning: String?) -> ArchivePages {
        guard let warning else { return self }
        var (result, note) = (self, ArchivePage())
        note.warnings = [warning]
        result.pages.append(note)
        return result
    }
}
