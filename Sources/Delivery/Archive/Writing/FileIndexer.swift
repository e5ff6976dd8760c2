import Buffers

/// Builds a file's index and counts from its lines, as they are written. Confined to one thread.
final class FileIndexer {
    private let series: ArchiveSeries
    private var index = FileIndex()
    /// The one that lines are added to, and its keys.
    private var frame = FileIndex().nextFrame
    private var keys: [UInt64] = []
    private var counter: FileCounter?

    init(_ series: ArchiveSeries) {
        self.series = series
        counter = series == .rows ? FileCounter() : nil
    }

    var frameCount: Int { index.frames.count }

    /// - Parameter lines: whole lines.
    func add(_ lines: Bytes) {
        ArchiveRow.forEachLine(in: lines) { if series == .rows { add(row: $0) } else { add(record: $0) } }
    }

    private func add(row line: Bytes) {
        if let row = ArchiveRow(line) { return add(RowKeys(row)) }
        counter?.dropTables()
        frame.add(ArchiveRow.timestamp(of: line))
    }

    func add(_ row: RowKeys) {
        assert(series == .rows, "Trace records are lines.")
        frame.add(row.timestamp)
        BloomFilter.collectKeys(of: row, in: &keys)
        counter?.add(row)
    }

    private func add(record line: Bytes) {
        let record = TraceLine(line)
        frame.add(record?.timestamp)
        if let record { BloomFilter.collectKey(id: record.id, at: record.timestamp, in: &keys) }
    }

    /// The lines since the last call are a frame of that size.
    func endFrame(size: Int) {
        // An empty filter would exclude nothing.
        if series == .trace { keys.append(0) }
        let start = index.filters.count
        frame.filter = start..<start + BloomFilter.append(&keys, to: &index.filters)
        frame.size = size
        index.frames.append(frame)
        frame = index.nextFrame
    }

    /// For bytes after the last frame that zstd skips.
    func extendLastFrame(by size: Int) {
        assert(frame.rows == 0 && !index.frames.isEmpty, "A frame has just ended.")
        index.frames[index.frames.count - 1].size += size
        frame = index.nextFrame
    }

    /// Appends what follows the last frame of a finished file.
    func appendEnd(to output: OutputBuffer) throws(ArchiveError) {
        assert(frame.rows == 0, "The last frame has ended.")
        let start = output.count
        try counter?.append(to: output)
        index.append(countsSize: output.count - start, to: output)
    }
}
