import Archive
import Control

/// Reads the rows of a period from all nodes in the order of their times, each event once.
struct ReplayReader {
    struct Page {
        var matches: [ArchivePage.Match]
        /// What the archive lacks.
        var notes: [String]
        /// Whether a note is about missing messages.
        var hasGaps: Bool
        var holes: [BackfillPeriod.Hole]
        var coverage: AnswerCoverage
        /// The rows on which the filter's SQL has failed.
        var failedRows: Int
    }

    static let pageSize = 1000

    var allowsPartial: Bool
    private let search: ClusterSearch
    private var filter: ArchiveFilter
    private let start: ArchivePosition?
    private var after: ArchivePosition?
    private var isAtEnd: Bool
    private var hasRows: Bool
    private var repeats = RepeatedEvents()

    /// - Parameter start: the last row that is not wanted.
    init(_ filter: ArchiveFilter, after start: ArchivePosition?, _ run: ReplayRun) {
        // Only an administrator can start a replay.
        search = ClusterSearch(plane: run.plane, caller: .local("replay"))
        allowsPartial = run.progress.request.allowPartial == true
        self.start = start
        hasRows = start != nil
        // From the beginning of its millisecond, since a second archive's row of an earlier message may follow it.
        self.filter = filter.resumed(after: start, .oldest)
        isAtEnd = self.filter.since ?? .min >= filter.until ?? .max
    }

    /// - Returns: nil at the end. A page may be empty.
    mutating func next(limit: Int = pageSize) throws -> Page? {
        guard !isAtEnd else { return nil }
        let found = try search.page(.init(filter: filter, limit: limit, after: after))
        let page = ArchivePage(merging: found.pages, limit: limit)
        let gaps = found.absences + page.damage
        guard found.missing.isEmpty && page.damage.isEmpty || allowsPartial else {
            throw ControlError(
                .unavailable, gaps.joined(separator: "\n") + "\nNext: resume later, or allow a partial replay")
        }
        (after, isAtEnd) = (page.next, page.next == nil)
        let matches = Self.unredacted(page.matches).filter { match in
            !repeats.isRepeat(match) && start.map { $0 < match.position } ?? true
        }
        if !matches.isEmpty { hasRows = true }
        let isEmpty = isAtEnd && !hasRows
        let warnings = found.coverage.adding(to: page.warnings, isEmpty: isEmpty)
        let hasGaps = !gaps.isEmpty || !found.coverage.gaps(isEmpty: isEmpty).isEmpty
        return Page(
            matches: matches, notes: gaps + warnings, hasGaps: hasGaps, holes: holes(in: found),
            coverage: found.coverage,
            failedRows: page.statistics.failedRows)
    }

    /// Gives a redacted row the content that another archive has of the same event.
    private static func unredacted(_ matches: [ArchivePage.Match]) -> [ArchivePage.Match] {
        func isRedacted(_ match: ArchivePage.Match) -> Bool { match.json.contains(#"\"redacted\":true}"#) }
        // A row begins with its time, id, event and client.
        func event(_ match: ArchivePage.Match) -> Substring? {
            match.json.firstRange(of: #","username":"#).map { match.json[..<$0.lowerBound] }
        }
        guard Set(matches.map(\.position.archive)).count > 1, matches.contains(where: isRedacted) else {
            return matches
        }
        let whole = Dictionary(matches.filter { !isRedacted($0) }.map { (event($0), $0.json) }) { first, _ in first }
        return matches.map { match in
            var match = match
            if isRedacted(match), let json = whole[event(match)] { match.json = json }
            return match
        }
    }

    private func holes(in found: ArchivePages) -> [BackfillPeriod.Hole] {
        // These may last for the whole period, in which no alarm would fire.
        let accepted: [CoverageGap.Cause] =
            allowsPartial ? [.selective, .topicPartlyRecorded, .topicNotRecorded, .eventNotRecorded] : []
        return found.gaps.map { .init(since: $0.since, until: $0.until.map { min($0, .max - 1) + 1 } ?? .max) }
            + found.coverage.periods.filter { !accepted.contains($0.cause) }.map {
                .init(since: $0.since ?? .min, until: $0.until ?? .max)
            }
    }
}
