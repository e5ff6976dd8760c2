package import RuleEngine

/// Searches a node's files. Each call is bounded in rows, bytes and time, and keeps nothing but the store's caches.
package struct ArchiveSearch {
    private let sources: SearchSources
    private let filter: ArchiveFilter
    private let hidesPayloads: Bool
    private let budget: Duration

    /// - Parameter budget: after this time a call returns what it has.
    package init(
        _ sources: SearchSources, _ filter: ArchiveFilter, hidesPayloads: Bool = false, budget: Duration = .seconds(1)
    ) {
        self.sources = sources
        self.filter = filter
        self.hidesPayloads = hidesPayloads
        self.budget = budget
    }

    /// - Throws: what is wrong with the filter.
    package static func check(_ filter: ArchiveFilter, resources: RuleResources) throws(ArchiveError) {
        _ = try (RowMatcher(filter), RowStatement(filter, resources))
    }

    /// Searches have a low priority, so on a busy node the budget can pass before much has been read. Ending a page then
    /// only adds requests. A search of a bucket gets no extra time, since it waits for the network.
    private func extraTime(for page: ArchivePage) -> Duration {
        let isLocal = sources.scope?.objects.isEmpty ?? true
        let frames = page.statistics.scannedFrames + page.statistics.skippedFrames
        return isLocal && frames < 200 && page.statistics.scannedRows < 20_000 ? budget * 9 : .zero
    }

    /// The first matches after a position, by time. Rows in a file are only nearly sorted, so frames are read by their earliest
    /// (or latest) row, and a match is final when no unread frame can hold one that precedes it.
    package func page(
        after: ArchivePosition?, limit: Int, order: ArchiveOrder = .oldest
    ) throws(ArchiveError) -> ArchivePage {
        var deadline = ContinuousClock.now + budget
        let filter = filter.resumed(after: after, order)
        let reader = try FrameReader(filter, sources, hidesPayloads: hidesPayloads)
        let opener = reader.files
        let start = order.rank(from: reader.matcher.earliest, to: reader.matcher.latest)
        var queue = try FrameQueue(filter, order, reader: reader)
        var (bytes, firstRank, trimAt) = (0, Int64?.none, limit)
        while let rank = queue.rank, rank <= opener.page.next.map({ order.rank($0.time) }) ?? .max {
            if let firstRank, rank > max(start, firstRank), .now > deadline + extraTime(for: opener.page) {
                opener.page.next = order.boundary(before: rank)
                break
            }
            firstRank = firstRank ?? rank
            let failures = opener.failedObjects.count
            guard let (frame, file) = queue.advance() else {
                // Each page of its day tries an unreadable object again, and must still get ahead.
                if opener.failedObjects.count > failures, rank <= start { deadline = .now + budget }
                continue
            }
            let end = opener.page.next
            bytes += reader.scan(frame, of: file) { time, row in
                guard after?.time == time || end?.time == time else {
                    return end.map { order.rank(time) < order.rank($0.time) } ?? true
                }
                let position = ArchivePosition(file.name, time: time, row: row)
                return after.map { order.precedes($0, position) } ?? true
                    && end.map { !order.precedes($0, position) } ?? true
            }
            guard opener.page.matches.count > trimAt || bytes > ArchivePage.maxBytes else { continue }
            opener.page.trim(to: limit, order)
            (bytes, trimAt) = (0, 2 * limit)
        }
        opener.page.trim(to: limit, order)
        return finish(opener, files: queue.fileCount, done: queue.filesDone)
    }

    /// The matches that were written after the `ends` of the previous page. Unlike a time, that misses no row that is written late.
    package func follow(after ends: [ArchivePosition], limit: Int) throws(ArchiveError) -> ArchivePage {
        let deadline = ContinuousClock.now + budget
        let reader = try FrameReader(filter, sources, hidesPayloads: hidesPayloads)
        let opener = reader.files
        var bytes = 0
        var hasRoom: Bool {
            opener.page.matches.count < limit && bytes < ArchivePage.maxBytes
                && (opener.page.statistics.scannedFrames == 0 || .now < deadline)
        }
        let all = try opener.candidates(filter)
        var done = 0
        for files in Dictionary(grouping: all, by: { [$0.entry.name.node, $0.entry.name.archive] }).values {
            let first = files[0].entry.name
            var end =
                ends.first { $0.node == first.node && $0.archive == first.archive }
                ?? ArchivePosition(time: 0, node: first.node, archive: first.archive)
            for file in files.sorted(by: { $0.entry.name.number < $1.entry.name.number })
            where file.entry.name.number >= end.file && hasRoom {
                guard let open = opener.open(file, reader.matcher) else { continue }
                if open.name.number > end.file { (end.file, end.row) = (open.name.number, -1) }
                for frame in open.frames where frame.firstRow + frame.rows - 1 > end.row && hasRoom {
                    bytes += reader.scan(frame, of: open) { [last = end.row] _, row in row > last }
                    end.row = frame.firstRow + frame.rows - 1
                }
                if hasRoom { end.row = max(end.row, open.rows - 1) }
            }
            opener.page.ends.append(end)
            done += files.count { hasRoom || $0.entry.name.number < end.file }
        }
        opener.page.trim(to: .max)
        return finish(opener, files: all.count, done: done)
    }

    /// Counts the matches of whole files, the newest first, until the time is up.
    /// - Returns: the counts, the files that they cover, and a page without matches.
    package func tally(_ grouping: ArchiveTally.Grouping) throws(ArchiveError) -> ArchiveTally {
        let deadline = ContinuousClock.now + budget
        let reader = try FrameReader(filter, sources, hidesPayloads: hidesPayloads)
        let opener = reader.files
        var files = try opener.candidates(filter).sorted { $0.entry.earliest < $1.entry.earliest }
        let count = files.count
        var counter = GroupCounter(grouping)
        let counts = CountedRows(filter, grouping, reader.matcher)
        while counter.count <= ArchiveTally.maxGroups, files.count == count || .now < deadline,
            var file = files.popLast()
        {
            guard file.local != nil || opener.resolve(&file) && filter.mayMatch(file.entry),
                let open = opener.open(file, reader.matcher)
            else { continue }
            reader.count(open, file.entry, using: counts, in: &counter)
        }
        return ArchiveTally(
            groups: counter.result, unread: files.map(\.entry.name),
            page: finish(opener, files: count, done: count - files.count))
    }

    private func finish(_ opener: FileOpener, files: Int, done: Int) -> ArchivePage {
        opener.page.statistics.files = files
        opener.page.statistics.filesDone = done
        opener.page.statistics.fetchedBytes = opener.fetchedBytes
        return opener.page
    }
}
