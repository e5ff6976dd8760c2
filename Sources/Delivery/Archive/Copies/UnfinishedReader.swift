import Buffers

/// Reads the lines of unfinished files as zstd frames, for copies. It remembers where its last reads ended, so that
/// following a growing file does not read it from its start each time. Confined to one thread.
package final class UnfinishedReader {
    private static let maxMarks = 256

    /// The newest last. A mark is checked before its use, since its file may have been replaced.
    private var marks: [(name: ArchiveFileName, mark: ChunkedFile.Mark)] = []

    package init() {}

    /// Replaces the output with about one chunk of frames.
    /// - Parameters:
    ///   - wanted: in the bytes of the lines.
    ///   - nextFrame: where a transfer's last read has ended, which may be within a chunk.
    /// - Returns: where the frames' lines end; the start of `wanted` if the file is damaged there.
    func read(_ wanted: Range<Int>, of file: ArchiveFile, nextFrame: inout ChunkedFile.Mark?, into output: OutputBuffer)
        throws(ArchiveError) -> Int
    {
        let handle = try FileHandle(file.path)
        output.removeAll()
        guard try !file.isPlain(handle) else { return try compress(wanted, ofPlain: handle, into: output) }
        var mark = try nearestMark(before: wanted.lowerBound, of: file.name, in: handle)
        let start = nextFrame.flatMap { $0.length == wanted.lowerBound ? $0 : nil } ?? mark
        var position = start.length
        try FrameScanner.forEachFrame(in: handle, from: start.offset) { offset, frame throws(ArchiveError) in
            if let length = ChunkedFile.length(inTrailer: frame) {
                mark = ChunkedFile.Mark(offset: offset + frame.count, length: length)
            }
            guard let size = try? ZstdDecompressor.contentSize(frame) else { return false }
            let content = position..<position + size
            position = content.upperBound
            nextFrame = ChunkedFile.Mark(offset: offset + frame.count, length: position)
            guard content.overlaps(wanted) else { return position < wanted.upperBound }
            try append(content.clamped(to: wanted), of: frame, at: content, to: output)
            return output.count < CopyChunk.targetBytes && position < wanted.upperBound
        }
        if marks.count == Self.maxMarks { marks.removeFirst() }
        marks.append((file.name, mark))
        return min(max(position, wanted.lowerBound), wanted.upperBound)
    }

    private func nearestMark(before length: Int, of name: ArchiveFileName, in file: FileHandle) throws(ArchiveError)
        -> ChunkedFile.Mark
    {
        let nearest = marks.filter { $0.mark.length <= length && $0.name == name }.map(\.mark).max {
            $0.length < $1.length
        }
        guard let nearest, try ChunkedFile.mark(at: nearest.offset, in: file) == nearest else { return .init() }
        return nearest
    }

    /// The receiver's copy may end within a frame if it came from a node that had other frames.
    private func append(_ part: Range<Int>, of frame: Bytes, at content: Range<Int>, to output: OutputBuffer)
        throws(ArchiveError)
    {
        guard part != content else { return output.append(frame) }
        let lines = OutputBuffer()
        defer { withExtendedLifetime(lines) {} }
        try ZstdDecompressor().expand(frame, into: lines)
        let wanted = lines.bytes.dropFirst(part.lowerBound - content.lowerBound).prefix(part.count)
        _ = try FrameCompressor().append(Bytes(rebasing: wanted), to: output)
    }

    private func compress(_ wanted: Range<Int>, ofPlain file: FileHandle, into output: OutputBuffer)
        throws(ArchiveError) -> Int
    {
        let compressor = try FrameCompressor()
        var end = wanted.lowerBound
        try FrameScanner.forEachRun(inPlain: file, from: end) { lines throws(ArchiveError) in
            let committed = Bytes(rebasing: lines.prefix(wanted.upperBound - end))
            _ = try compressor.append(committed, to: output)
            end += committed.count
            return output.count < CopyChunk.targetBytes && end < wanted.upperBound
        }
        return end
    }
}
