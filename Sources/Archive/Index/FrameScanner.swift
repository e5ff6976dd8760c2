import Buffers
import Glibc

/// Finds the frames of files that have no index.
enum FrameScanner {
    /// Takes whole lines, and returns whether to go on.
    typealias RunHandler = (Bytes) throws(ArchiveError) -> Bool

    /// Cuts the lines of an unfinished file into runs.
    /// - Parameter start: in the plain lines.
    static func forEachRun(of file: ArchiveFile, from start: Int, _ body: RunHandler) throws(ArchiveError) {
        let handle = try FileHandle(file.path)
        guard file.form == .partial else { return try forEachRun(in: handle, from: start, body) }
        let lines = OutputBuffer()
        defer { withExtendedLifetime(lines) {} }
        let decompressor = try ZstdDecompressor()
        var position = 0
        try forEachFrame(in: handle, from: 0) { _, frame throws(ArchiveError) in
            let skipped = start - position
            position += try ZstdDecompressor.contentSize(frame)
            guard position > max(start, start - skipped) else { return true }
            try decompressor.expand(frame, into: lines)
            return try body(Bytes(rebasing: lines.bytes.dropFirst(max(0, skipped))))
        }
    }

    /// A last line without its line feed is left out.
    private static func forEachRun(in file: any ByteSource, from start: Int, _ body: RunHandler) throws(ArchiveError) {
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
        var wanted = 1 << 20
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
        try forEachRun(in: file, from: index.nextFrame.offset) { lines in
            index.add(lines, at: index.nextFrame.offset, size: lines.count)
            return true
        }
    }

    /// The same for a ``PartialCopy``.
    static func extend(_ index: inout FileIndex, partial file: any ByteSource) throws(ArchiveError) {
        // A chunk without its trailer is cut off when the copy is continued, and its lines may come in other frames.
        let end = try PartialCopy.end(of: file).bytes
        let lines = OutputBuffer()
        defer { withExtendedLifetime(lines) {} }
        let decompressor = try ZstdDecompressor()
        var reached = index.nextFrame.offset
        try forEachFrame(in: file, from: reached) { offset, frame throws(ArchiveError) in
            guard offset < end else { return false }
            try decompressor.expand(frame, into: lines)
            index.add(lines.bytes, at: offset, size: frame.count)
            reached = offset + frame.count
            return true
        }
        guard reached >= end else { throw ArchiveError("it is damaged at byte \(reached)") }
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
}
