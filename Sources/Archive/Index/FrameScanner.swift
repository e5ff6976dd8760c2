import Buffers
import Glibc

/// Finds the frames of files that have no index.
enum FrameScanner {
    /// Cuts a plain file into runs of whole lines. A last line without its line feed is left out.
    static func forEachRun(in file: FileHandle, from start: Int, _ body: (Bytes) throws(ArchiveError) -> Void)
        throws(ArchiveError)
    {
        let (buffer, end) = (OutputBuffer(), try file.status().st_size)
        defer { withExtendedLifetime(buffer) {} }
        var (offset, wanted) = (start, Frame.targetBytes)
        while offset < end {
            try file.read(wanted, at: offset, into: buffer)
            guard let feed = buffer.bytes.lastIndex(of: 0x0A) else {
                guard buffer.count == wanted else { return }
                wanted *= 2
                continue
            }
            try body(Bytes(rebasing: buffer.bytes[...feed]))
            (offset, wanted) = (offset + feed + 1, Frame.targetBytes)
        }
    }

    /// Adds the lines that have been written since the index was made.
    static func extend(_ index: inout FileIndex, plain file: FileHandle) throws(ArchiveError) {
        // Read again, so that a slowly growing file does not become many tiny frames.
        _ = index.frames.popLast()
        if try index.nextFrame.offset > file.status().st_size { index.frames = [] }
        try forEachRun(in: file, from: index.nextFrame.offset) { lines in
            var frame = index.nextFrame
            frame.size = lines.count
            ArchiveRow.forEachLine(in: lines) { frame.add(ArchiveRow.timestamp(of: $0)) }
            index.frames.append(frame)
        }
    }

    /// Decompresses the whole file, and continues after damage at the next frame.
    /// - Returns: the intact frames, and the number of bytes outside them.
    static func rebuild(compressed file: FileHandle) throws(ArchiveError) -> (index: FileIndex, damagedBytes: Int) {
        let (content, lines, decompressor) = (OutputBuffer(), OutputBuffer(), try ZstdDecompressor())
        defer { withExtendedLifetime((content, lines)) {} }
        try file.read(file.status().st_size, at: 0, into: content)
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
            var frame = index.nextFrame
            (frame.offset, frame.size) = (offset, size)
            ArchiveRow.forEachLine(in: lines.bytes) { frame.add(ArchiveRow.timestamp(of: $0)) }
            if frame.rows > 0 { index.frames.append(frame) }
            offset += size
        }
        return (index, damaged)
    }
}
