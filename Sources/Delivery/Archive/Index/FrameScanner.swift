import Buffers
import Glibc

/// Finds the frames of files that have no index.
enum FrameScanner {
    /// Takes whole lines, and returns whether to go on.
    typealias RunHandler = (Bytes) throws(ArchiveError) -> Bool

    /// How far the index of a ``ChunkedFile`` has come.
    struct Progress {
        var end = ChunkedFile.Mark()
        /// The bytes of the lines in the index's last frame.
        var lastFrameLength = 0
    }

    /// Gives the lines of each frame of a ``ChunkedFile``.
    /// - Parameter isCopy: a crash may have left it with half a chunk. An open file has been cut back to its checkpoint.
    /// - Returns: false if the file is damaged.
    static func forEachRun(inChunked file: any ByteSource, isCopy: Bool, _ body: RunHandler) throws(ArchiveError)
        -> Bool
    {
        let end = try ChunkedFile.end(of: file).offset
        let isIntact = try expandFrames(of: file, 0..<end) { _, lines throws(ArchiveError) in try body(lines) }
        guard isIntact, end < (try file.size()) else { return isIntact }
        let rest = OutputBuffer()
        defer { withExtendedLifetime(rest) {} }
        try file.read(file.size() - end, at: end, into: rest)
        // A crash while an open file is finished leaves a part of its counts or index, which zstd skips, or zeros.
        let isTornIndex = rest.bytes.first.map { $0 & 0xF0 } == 0x50 || rest.bytes.prefix(512).allSatisfy { $0 == 0 }
        return (isCopy || isTornIndex) && ChunkedFile.marks(in: rest.bytes).isEmpty
    }

    /// - Returns: false if it has stopped at damage.
    private static func expandFrames(
        of file: any ByteSource, _ range: Range<Int>,
        _ body: (_ place: Range<Int>, _ lines: Bytes) throws(ArchiveError) -> Bool
    ) throws(ArchiveError) -> Bool {
        guard !range.isEmpty else { return true }
        let lines = OutputBuffer()
        defer { withExtendedLifetime(lines) {} }
        let decompressor = try ZstdDecompressor()
        var reached = range.lowerBound
        try forEachFrame(in: file, from: reached) { offset, frame throws(ArchiveError) in
            // The result reports a frame that fails.
            guard (try? decompressor.expand(frame, into: lines)) != nil else { return false }
            reached = offset + frame.count
            return try body(offset..<reached, lines.bytes) && reached < range.upperBound
        }
        return reached == range.upperBound
    }

    /// Cuts plain lines into runs. A last line without its line feed is left out.
    static func forEachRun(inPlain file: any ByteSource, from start: Int, _ body: RunHandler) throws(ArchiveError) {
        let (buffer, end) = (OutputBuffer(), try file.size())
        defer { withExtendedLifetime(buffer) {} }
        var (offset, wanted) = (start, Frame.targetBytes)
        while offset < end {
            try file.read(wanted, at: offset, into: buffer)
            guard let feed = buffer.bytes.lastIndex(of: 0x0A) else {
                guard buffer.count == wanted else { return }
                wanted *= 2
                continue
            }
            guard try body(Bytes(rebasing: buffer.bytes[...feed])) else { return }
            (offset, wanted) = (offset + feed + 1, Frame.targetBytes)
        }
    }

    /// Visits zstd frames, also those that zstd skips, up to the first that is incomplete or damaged.
    /// - Parameter body: returns whether to go on.
    static func forEachFrame(
        in file: any ByteSource, from start: Int, _ body: (_ offset: Int, Bytes) throws(ArchiveError) -> Bool
    ) throws(ArchiveError) {
        let buffer = OutputBuffer()
        defer { withExtendedLifetime(buffer) {} }
        var offset = start
        var wanted = 256 << 10
        repeat {
            try file.read(wanted, at: offset, into: buffer)
            let isAtEnd = buffer.count < wanted
            let first = offset
            while let size = ZstdDecompressor.frameSize(buffer.bytes) {
                guard try body(offset, Bytes(rebasing: buffer.bytes.prefix(size))) else { return }
                buffer.consume(size)
                offset += size
            }
            guard !isAtEnd else { return }
            if offset == first { wanted *= 2 }
        } while true
    }

    /// Adds the lines that have been written since the index was made.
    static func extend(_ index: inout FileIndex, plain file: any ByteSource) throws(ArchiveError) {
        // Read again, so that a slowly growing file does not become many tiny frames.
        _ = index.frames.popLast()
        if try index.nextFrame.offset > file.size() { index.frames = [] }
        try forEachRun(inPlain: file, from: index.nextFrame.offset) { lines in
            index.add(lines, at: index.nextFrame.offset, size: lines.count)
            return true
        }
    }

    /// The same for a ``ChunkedFile``. Small frames are joined, so that a slowly growing file has a small index.
    /// - Returns: false if the file is damaged.
    static func extend(_ index: inout FileIndex, _ progress: inout Progress, chunked file: any ByteSource)
        throws(ArchiveError) -> Bool
    {
        // A write that fails is taken back.
        if try ChunkedFile.mark(at: progress.end.offset, in: file) != progress.end {
            index = FileIndex()
            progress = Progress()
        }
        // A chunk without its trailer may be cut off, and its lines may come again in other frames.
        let end = try ChunkedFile.end(of: file, after: progress.end)
        let start = exchange(&progress.end, with: end).offset
        guard start <= end.offset else { return false }
        return try expandFrames(of: file, start..<end.offset) { place, lines in
            if !index.frames.isEmpty, lines.isEmpty || progress.lastFrameLength + lines.count <= Frame.targetBytes {
                progress.lastFrameLength += lines.count
                index.extendLastFrame(lines, size: place.count)
            } else {
                progress.lastFrameLength = lines.count
                index.add(lines, at: place.lowerBound, size: place.count)
            }
            return true
        }
    }

    /// Decompresses the whole file, and continues after damage at the next frame.
    /// - Returns: the intact frames, and the number of bytes outside them.
    static func rebuild(compressed file: any ByteSource) throws(ArchiveError) -> (index: FileIndex, damagedBytes: Int) {
        let (content, lines, decompressor) = (OutputBuffer(), OutputBuffer(), try ZstdDecompressor())
        defer { withExtendedLifetime((content, lines)) {} }
        try file.read(file.size(), at: 0, into: content)
        var (index, offset, damaged) = (FileIndex(), 0, 0)
        while offset < content.count {
            let rest = Bytes(rebasing: content.bytes[offset...])
            // A frame that fails here is reported through `damaged`.
            guard let size = ZstdDecompressor.frameSize(rest),
                (try? decompressor.expand(Bytes(rebasing: rest.prefix(size)), into: lines)) != nil
            else {
                let skipped =
                    (1..<max(1, rest.count)).first { rest[$0...].starts(with: ZstdDecompressor.magic) } ?? rest.count
                (offset, damaged) = (offset + skipped, damaged + skipped)
                continue
            }
            index.add(lines.bytes, at: offset, size: size)
            offset += size
        }
        return (index, damaged)
    }
}

extension FileIndex {
    /// Adds the frame of these lines, if there are any.
    fileprivate mutating func add(_ lines: Bytes, at offset: Int, size: Int) {
        var frame = nextFrame
        frame.offset = offset
        frame.size = size
        ArchiveRow.forEachLine(in: lines) { frame.add(ArchiveRow.timestamp(of: $0)) }
        if frame.rows > 0 { frames.append(frame) }
    }

    fileprivate mutating func extendLastFrame(_ lines: Bytes, size: Int) {
        frames[frames.count - 1].size += size
        ArchiveRow.forEachLine(in: lines) { frames[frames.count - 1].add(ArchiveRow.timestamp(of: $0)) }
    }
}
