package import Archive
import ConfigSchema

/// What an answer lacks because the archives have not recorded it, or no longer have it. [ADR-0052]
package struct AnswerCoverage {
    private var gaps: [CoverageGap] = []
    /// For an answer without rows.
    private var hints: [CoverageGap] = []

    /// See ``CoverageCheck/periods``, like the next two.
    private(set) var periods: [CoverageGap] = []
    private(set) var isKnown = true
    private(set) var start: Int64?

    init() {}

    init(_ coverage: SearchCoverage, _ filter: ArchiveFilter) {
        // A message's trace records are searched together with its rows.
        guard filter.series != .trace || filter.id == nil else { return }
        let check = coverage.check(filter)
        periods = check.periods
        isKnown = check.isKnown
        start = check.start
        guard let time = filter.publishedAt else {
            gaps = check.gaps.map(\.withMessage)
            hints = filter.series == .trace ? [] : check.hints.map(\.withMessage)
            return
        }
        // A message that is found was recorded, but later rows about it may still be queued.
        gaps = coverage.backlogs(of: filter.archive, since: time).map(\.withMessage)
        hints = (check.gaps + check.hints).filter { $0.cause != .queued }.map(\.withMessage)
        guard check.gaps.isEmpty else { return }
        // A delayed message is archived when it is due.
        let known = hints
        hints += Self.interruptions(in: coverage, of: filter, since: time).filter { !known.contains(where: $0.isSame) }
    }

    /// Those that can have cost a row about a message after that time.
    static func interruptions(in coverage: SearchCoverage, of filter: ArchiveFilter, since time: Int64) -> [CoverageGap]
    {
        var later = filter
        later.id = nil
        later.since = time
        return coverage.check(later).gaps.filter(\.cause.isInterruption).map(\.withMessage)
    }

    /// For a folder without a node.
    package init(in store: ArchiveStore, _ filter: ArchiveFilter) throws(ArchiveError) {
        self.init(try SearchCoverage(in: store), filter)
    }

    mutating func add(_ more: [CoverageGap]) { gaps += more.map(\.withMessage) }

    /// - Parameter isEmpty: whether the whole search has found nothing.
    package func gaps(isEmpty: Bool) -> [CoverageGap] { isEmpty ? gaps + hints : gaps }

    /// The warnings with a sentence for each of ``gaps(isEmpty:)``.
    func adding(to warnings: [String], isEmpty: Bool) -> [String] {
        warnings + gaps(isEmpty: isEmpty).map(\.message).filter { !warnings.contains($0) }
    }
}

extension CoverageGap {
    var withMessage: CoverageGap {
        var gap = self
        gap.message = sentence { Timestamp.rfc3339(milliseconds: min(max(0, $0), 253_402_300_799_000)) }
        return gap
    }
}
