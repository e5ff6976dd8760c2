import Buffers

/// Whole lines that are read together: a zstd frame, or a part of an unfinished file.
struct Frame {
    /// What a frame is filled up to.
    static let targetBytes = 64 * 1024

    var offset: Int
    var size = 0
    var firstRow: Int
    var rows = 0
    var earliest = Int64.max
    var latest = Int64.min
    /// In ``FileIndex/filters``.
    var filter = 0..<0

    mutating func add(_ time: Int64?) {
        rows += 1
        guard let time else { return }
        (earliest, latest) = (min(earliest, time), max(latest, time))
    }
}

/// The index of a finished file. It is the file's last frame, one that zstd skips; integers in it are big-endian:
///
///     0x184D2A5E, length (little-endian, 4 each) · Bloom filters ·
///     per frame: size, rows, filter size (4 each), earliest, latest (8 each) ·
///     footer: rows, earliest, latest (8 each), frames, filter bytes, table CRC, filter CRC, version, footer CRC (4 each)
///
/// A last frame without rows holds the file's ``FileCounts``. Version 0.3 reads it as an empty one.
struct FileIndex {
    struct Footer {
        fileprivate static let size = 48

        let rows: Int64
        let earliest: Int64
        let latest: Int64
        fileprivate let tableBytes: Int
        fileprivate let filterBytes: Int
        fileprivate let tableChecksum: UInt32
        fileprivate let filterChecksum: UInt32
        /// Where the index begins.
        fileprivate let dataBytes: Int

        /// Nil if it is missing, damaged or of another version.
        init?(_ file: any ByteSource) throws(ArchiveError) {
            let (fileSize, buffer) = (try file.size(), OutputBuffer())
            defer { withExtendedLifetime(buffer) {} }
            try file.read(Self.size, at: max(0, fileSize - Self.size), into: buffer)
            var fields = StoredReader(buffer.bytes)
            (rows, earliest, latest) = (
                fields.bigEndian(Int64.self), fields.bigEndian(Int64.self), fields.bigEndian(Int64.self)
            )
            (tableBytes, filterBytes) = (fields.size() * entrySize, fields.size())
            (tableChecksum, filterChecksum) = (fields.bigEndian(UInt32.self), fields.bigEndian(UInt32.self))
            dataBytes = fileSize - Self.size - tableBytes - filterBytes - 8
            guard fields.bigEndian(UInt32.self) == version,
                fields.bigEndian(UInt32.self) == checksum(Bytes(rebasing: buffer.bytes.dropLast(4))), dataBytes >= 0
            else { return nil }
        }
    }

    private static let version: UInt32 = 1
    private static let entrySize = 28

    var frames: [Frame] = []
    /// Empty if they have not been read.
    var filters: [UInt8] = []
    /// Where the file has its ``FileCounts``.
    private(set) var counts: Range<Int>?

    /// An empty frame that follows the last one.
    var nextFrame: Frame {
        Frame(
            offset: frames.last.map { $0.offset + $0.size } ?? 0,
            firstRow: frames.last.map { $0.firstRow + $0.rows } ?? 0)
    }

    func mayContain(_ key: UInt64, in frame: Frame) -> Bool {
        filters.isEmpty || BloomFilter.mayContain(key, filters[frame.filter])
    }

    /// - Parameter countsSize: of the counts that follow the last frame; 0 without them.
    func append(countsSize: Int, to output: OutputBuffer) {
        guard countsSize > 0 else { return append(to: output) }
        var index = self
        var frame = nextFrame
        frame.size = countsSize
        frame.latest = frames.map(\.latest).max() ?? .min
        frame.earliest = frame.latest == .min ? .max : frame.latest
        frame.filter = filters.count..<filters.count + 1
        index.filters.append(0)
        index.frames.append(frame)
        index.append(to: output)
    }

    private func append(to output: OutputBuffer) {
        output.append(bigEndian: UInt32(0x184D_2A5E).byteSwapped)
        output.append(bigEndian: UInt32(filters.count + frames.count * Self.entrySize + Footer.size).byteSwapped)
        output.append(filters)
        let table = output.count
        for frame in frames {
            for number in [frame.size, frame.rows, frame.filter.count] { output.append(bigEndian: UInt32(number)) }
            for time in [frame.earliest, frame.latest] { output.append(bigEndian: time) }
        }
        let (footer, tableChecksum) = (output.count, checksum(Bytes(rebasing: output.bytes[table...])))
        for number in [
            Int64(nextFrame.firstRow), frames.map(\.earliest).min() ?? .max, frames.map(\.latest).max() ?? .min,
        ] { output.append(bigEndian: number) }
        for number in [
            UInt32(frames.count), UInt32(filters.count), tableChecksum, filters.withUnsafeBytes(checksum), Self.version,
        ] { output.append(bigEndian: number) }
        output.append(bigEndian: checksum(Bytes(rebasing: output.bytes[footer...])))
    }

    /// Nil if any part that it reads is damaged.
    /// - Parameter known: its footer, if that has been read.
    static func read(_ file: any ByteSource, withFilters: Bool, footer known: Footer? = nil) throws(ArchiveError)
        -> FileIndex?
    {
        guard let footer = known == nil ? try Footer(file) : known else { return nil }
        var index = FileIndex()
        let buffer = OutputBuffer()
        defer { withExtendedLifetime(buffer) {} }
        try file.read(footer.tableBytes, at: footer.dataBytes + 8 + footer.filterBytes, into: buffer)
        guard checksum(buffer.bytes) == footer.tableChecksum else { return nil }
        var (fields, filterEnd) = (StoredReader(buffer.bytes), 0)
        for _ in 0..<buffer.count / entrySize {
            var frame = index.nextFrame
            (frame.size, frame.rows) = (fields.size(), fields.size())
            frame.filter = filterEnd..<filterEnd + fields.size()
            (frame.earliest, frame.latest) = (fields.bigEndian(Int64.self), fields.bigEndian(Int64.self))
            filterEnd = frame.filter.upperBound
            index.frames.append(frame)
        }
        guard index.nextFrame.offset == footer.dataBytes, filterEnd == footer.filterBytes else { return nil }
        if let last = index.frames.last, last.rows == 0 {
            index.counts = last.offset..<last.offset + last.size
            index.frames.removeLast()
        }
        guard withFilters else { return index }
        try file.read(footer.filterBytes, at: footer.dataBytes + 8, into: buffer)
        guard buffer.count == footer.filterBytes, checksum(buffer.bytes) == footer.filterChecksum else { return nil }
        index.filters = Array(buffer.bytes)
        return index
    }
}
