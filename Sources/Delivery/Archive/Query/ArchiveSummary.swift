/// Describes a page whose runs are shortened. A run is a sequence of rows about messages, which a row without a message id
/// ends. The page has its first rows without their content, and then lines that count the others by event and reason.
/// Such a page has each event once, and ends between two milliseconds.
package struct ArchiveSummary: Sendable, Codable {
    /// A line that stands for several rows.
    struct Count: Sendable, Codable {
        let runStart: ArchivePosition
        /// Of the last row that it counts, and of the line.
        var position: ArchivePosition
        var rows: Int
    }

    struct Origin: Sendable, Codable, Hashable {
        let node: String
        let archive: String
    }

    package static let shownOfRun = 5

    var counts: [Count] = []
    /// The positions of the rows that end a run.
    var breaks: [ArchivePosition] = []
    /// Of all matching rows.
    var origins: [Origin] = []

    /// Summarises a node's matches after a position, oldest first. It decodes only the rows that it lists.
    /// - Parameters:
    ///   - after: between two milliseconds.
    ///   - limit: the page ends with the millisecond in which it gets this many lines.
    ///   - breaks: where rows of other nodes end a run.
    package static func page(
        _ sources: SearchSources, _ filter: ArchiveFilter, after: ArchivePosition?, limit: Int,
        breaks: [ArchivePosition] = [], hidesPayloads: Bool = false, budget: Duration = .seconds(1)
    ) throws(ArchiveError) -> ArchivePage {
        let deadline = ContinuousClock.now + budget
        let filter = filter.resumed(after: after, .oldest)
        let reader = try FrameReader(filter, sources, hidesPayloads: hidesPayloads)
        var queue = try FrameQueue(filter, .oldest, reader: reader)
        let runs = RunFolder(limit: limit, breaks: breaks, files: reader.files)
        var first: Int64?
        while let time = queue.rank, runs.end == nil {
            if let first, time > max(first, reader.matcher.earliest), .now > deadline { break }
            first = first ?? time
            runs.settle(before: time)
            guard let (frame, file) = queue.advance() else { continue }
            let source = runs.source(for: file)
            reader.forEachMatch(in: frame, of: file) { row, number in runs.add(row, number: number, of: source) }
        }
        var page = runs.finish(before: queue.rank)
        page.statistics.files = queue.fileCount
        page.statistics.filesDone = queue.filesDone
        page.statistics.fetchedBytes = reader.files.fetchedBytes
        return page
    }
}

/// The summaries that several nodes have made for the same position. It does no I/O.
package struct MergedSummary {
    package enum Verdict {
        /// In the order of their positions, the lines summarise all rows before ``MergedSummary/end``.
        case complete
        /// A node has counted across the end, or across another node's row. It must be told of ``MergedSummary/breaks``.
        case needsBreaks
        /// A node cannot summarise, or two nodes may have counted the same events in different archives.
        case needsRows
    }

    /// Nil at the end of the search.
    package let end: ArchivePosition?
    package let breaks: [ArchivePosition]
    private let pages: [ArchivePage]
    private let counts: [ArchiveSummary.Count]

    /// - Parameter limit: the end that the nodes were given.
    package init(_ pages: [ArchivePage], until limit: ArchivePosition?) {
        let end = (pages.map(\.next) + [limit]).compactMap(\.self).min()
        self.pages = pages
        self.end = end
        breaks = pages.flatMap { $0.summary?.breaks ?? [] }.filter { $0 < end ?? .last }.sorted()
        counts = pages.flatMap { $0.summary?.counts ?? [] }
    }

    package var verdict: Verdict {
        guard pages.allSatisfy({ $0.summary != nil || $0.matches.isEmpty }), !hasSplitArchives else {
            return .needsRows
        }
        return counts.contains(where: isInterrupted) ? .needsBreaks : .complete
    }

    /// The rows that the lines stand for, beyond one each.
    package var omittedRows: Int { counts.reduce(0) { $0 + ($1.position < end ?? .last ? $1.rows - 1 : 0) } }

    package var page: ArchivePage {
        var last = ArchivePage()
        last.next = end
        return ArchivePage(merging: pages + [last], limit: .max)
    }

    /// Whether different nodes have read different archives of one node.
    private var hasSplitArchives: Bool {
        let reads = pages.enumerated().flatMap { reader, page in (page.summary?.origins ?? []).map { ($0, reader) } }
        return Dictionary(grouping: reads, by: \.0.node).values.contains { reads in
            Set(reads.map(\.0.archive)).count > 1 && Set(reads.map(\.1)).count > 1
        }
    }

    private func isInterrupted(_ count: ArchiveSummary.Count) -> Bool {
        guard count.runStart < end ?? .last else { return false }
        var (low, high) = (0, breaks.count)
        while low < high {
            let middle = (low + high) / 2
            if breaks[middle] < count.runStart { low = middle + 1 } else { high = middle }
        }
        return (low < breaks.count ? breaks[low] : end ?? .last) < count.position
    }
}
