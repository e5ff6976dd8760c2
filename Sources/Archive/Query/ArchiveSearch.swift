/// Searches the archives in a folder. Each call is bounded in rows, bytes and time, and keeps nothing but the cache.
package struct ArchiveSearch {
    private let directory: String
    private let filter: ArchiveFilter
    private let cache: IndexCache
    private let hidesPayloads: Bool
    private let budget: Duration

    /// - Parameter budget: after this time a call returns what it has.
    package init(
        _ directory: String, _ filter: ArchiveFilter, cache: IndexCache, hidesPayloads: Bool = false,
        budget: Duration = .seconds(1)
    ) {
        (self.directory, self.filter, self.cache, self.hidesPayloads, self.budget) = (
            directory, filter, cache, hidesPayloads, budget
        )
    }

    /// - Throws: what is wrong with the filter.
    package static func check(_ filter: ArchiveFilter) throws(ArchiveError) {
        _ = try (RowMatcher(filter), RowStatement(filter))
    }

    /// The first matches after a position, by time. Rows in a file are only nearly sorted, so frames are read by their earliest
    /// (or latest) row, and a match is final when no unread frame can hold one that precedes it.
    package func page(
        after: ArchivePosition?, limit: Int, order: ArchiveOrder = .oldest
    ) throws(ArchiveError) -> ArchivePage {
        let deadline = ContinuousClock.now + budget
        let reader = try FrameReader(filter, cache: cache, hidesPayloads: hidesPayloads)
        if let after { reader.matcher.resume(after: after, order) }
        let start = order.rank(from: reader.matcher.earliest, to: reader.matcher.latest)
        // Both have the next to be read at their end.
        var files = try candidates(reader).map { (file: $0.file, rank: order.rank(from: $0.earliest, to: $0.latest)) }
            .sorted { $0.rank > $1.rank }
        var frames: [(frame: Frame, file: FrameReader.OpenFile, rank: Int64)] = []
        let fileCount = files.count
        var (bytes, scanned, trimAt) = (0, 0, limit)
        while let rank = [files.last?.rank, frames.last?.rank].compactMap({ $0 }).min(),
            rank <= reader.page.next.map({ order.rank($0.time) }) ?? .max
        {
            if scanned > 0, rank > start, ContinuousClock.now > deadline {
                reader.page.next = order.boundary(before: rank)
                break
            }
            scanned += 1
            if files.last?.rank == rank {
                guard let file = reader.open(files.removeLast().file) else { continue }
                let inOrder = order == .oldest ? file.frames.reversed() : file.frames
                frames = (inOrder.map { ($0, file, order.rank(from: $0.earliest, to: $0.latest)) } + frames).sorted {
                    $0.rank > $1.rank
                }
                continue
            }
            let ((frame, file, _), end) = (frames.removeLast(), reader.page.next)
            bytes += reader.scan(frame, of: file) { position in
                after.map { order.precedes($0, position) } ?? true && end.map { !order.precedes($0, position) } ?? true
            }
            guard reader.page.matches.count > trimAt || bytes > ArchivePage.maxBytes else { continue }
            reader.page.trim(to: limit, order)
            (bytes, trimAt) = (0, 2 * limit)
        }
        reader.page.trim(to: limit, order)
        reader.page.statistics.files = fileCount
        reader.page.statistics.filesDone = fileCount - files.count - Set(frames.map(\.file.file.path)).count
        return reader.page
    }

    /// The matches that were written after the `ends` of the previous page. Unlike a time, that misses no row that is written late.
    package func follow(after ends: [ArchivePosition], limit: Int) throws(ArchiveError) -> ArchivePage {
        let deadline = ContinuousClock.now + budget
        let reader = try FrameReader(filter, cache: cache, hidesPayloads: hidesPayloads)
        var bytes = 0
        var hasRoom: Bool {
            reader.page.matches.count < limit && bytes < ArchivePage.maxBytes
                && (reader.page.statistics.scannedFrames == 0 || .now < deadline)
        }
        let all = try candidates(reader).map(\.file)
        var done = 0
        for files in Dictionary(grouping: all, by: { [$0.node, $0.archive] }).values {
            var end =
                ends.first { $0.node == files[0].node && $0.archive == files[0].archive }
                ?? ArchivePosition(time: 0, node: files[0].node, archive: files[0].archive)
            for file in files.sorted(by: { $0.number < $1.number }) where file.number >= end.file && hasRoom {
                guard let open = reader.open(file) else { continue }
                if file.number > end.file { (end.file, end.row) = (file.number, -1) }
                for frame in open.frames where frame.firstRow + frame.rows - 1 > end.row && hasRoom {
                    bytes += reader.scan(frame, of: open) { [last = end.row] in $0.row > last }
                    end.row = frame.firstRow + frame.rows - 1
                }
                if hasRoom { end.row = max(end.row, open.rows - 1) }
            }
            reader.page.ends.append(end)
            done += files.count { hasRoom || $0.number < end.file }
        }
        (reader.page.statistics.files, reader.page.statistics.filesDone) = (all.count, done)
        reader.page.trim(to: .max)
        return reader.page
    }

    /// The files that their folder's date and their footer do not exclude.
    private func candidates(_ reader: FrameReader) throws(ArchiveError) -> [(
        file: ArchiveFile, earliest: Int64, latest: Int64
    )] {
        try ArchiveFile.all(in: directory, dates: reader.matcher.dates).filter {
            (filter.archive ?? $0.archive) == $0.archive
        }.compactMap { file in
            // Opening it later reports what is wrong with it.
            guard file.isFinished, let footer = try? FileIndex.Footer(FileHandle(file.path)) else {
                return (file, .min, .max)
            }
            return reader.matcher.overlaps(footer.earliest, footer.latest)
                ? (file, footer.earliest, footer.latest) : nil
        }
    }
}
