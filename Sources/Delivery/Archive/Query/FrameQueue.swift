/// The frames that may have a match, in the order in which a search reaches their rows. Files are opened when the search
/// reaches them. Confined to one thread.
struct FrameQueue {
    private typealias File = (file: SearchedFile, rank: Int64, isResolved: Bool)

    let fileCount: Int
    private let filter: ArchiveFilter
    private let order: ArchiveOrder
    private let reader: FrameReader
    /// Both have the next to be read at their end.
    private var files: [File]
    private var frames: [(frame: Frame, file: FileOpener.OpenFile, rank: Int64)] = []

    init(_ filter: ArchiveFilter, _ order: ArchiveOrder, reader: FrameReader) throws(ArchiveError) {
        self.filter = filter
        self.order = order
        self.reader = reader
        files = try reader.files.candidates(filter).map { Self.ranked($0, order, isResolved: $0.local != nil) }
            .sorted { $0.rank > $1.rank }
        fileCount = files.count
    }

    /// No unread row has a lower ``ArchiveOrder/rank(_:)``; nil at the end.
    var rank: Int64? { [files.last?.rank, frames.last?.rank].compactMap(\.self).min() }

    var filesDone: Int { fileCount - files.count - Set(frames.map(\.file.name)).count }

    /// Does one step, which reads at most one footer or index.
    /// - Returns: the next frame; nil if the step was about a file.
    mutating func advance() -> (frame: Frame, file: FileOpener.OpenFile)? {
        guard var next = files.last, next.rank == rank else { return frames.popLast().map { ($0.frame, $0.file) } }
        files.removeLast()
        if !next.isResolved {
            guard reader.files.resolve(&next.file), filter.mayMatch(next.file.entry) else { return nil }
            next = Self.ranked(next.file, order, isResolved: true)
            files.insert(next, at: files.lastIndex { $0.rank > next.rank }.map { $0 + 1 } ?? 0)
        } else if let file = reader.files.open(next.file, reader.matcher) {
            let inOrder = order == .oldest ? file.frames.reversed() : file.frames
            frames = (inOrder.map { ($0, file, order.rank(from: $0.earliest, to: $0.latest)) } + frames)
                .sorted { $0.rank > $1.rank }
        }
        return nil
    }

    private static func ranked(_ file: SearchedFile, _ order: ArchiveOrder, isResolved: Bool) -> File {
        (file, order.rank(from: file.entry.bounds.earliest, to: file.entry.bounds.latest), isResolved)
    }
}
