import Buffers
import Glibc

/// The copy of a file that is still open on its node: a ``ChunkedFile`` with one chunk for each that it has received.
enum PartialCopy {
    /// Appends a chunk, unless it does not continue the copy.
    /// - Returns: the bytes of the copy's lines afterwards.
    static func append(_ frames: ArraySlice<UInt8>, covering range: Range<Int>, to copy: ArchiveFile)
        throws(ArchiveError) -> Int
    {
        try Folder.make(copy.folder)
        let file = try FileHandle(copy.path, O_RDWR | O_CREAT | O_NOFOLLOW)
        let end = try ChunkedFile.end(of: file)
        guard end.length == range.lowerBound else { return end.length }
        let trailer = OutputBuffer()
        defer { withExtendedLifetime(trailer) {} }
        ChunkedFile.appendTrailer(length: range.upperBound, to: trailer)
        if try file.size() > end.offset { try file.truncate(to: end.offset) }
        try file.write(frames, at: end.offset)
        try file.write(trailer.bytes, at: end.offset + frames.count)
        try file.sync()
        if end.offset == 0 { try FileHandle(copy.folder).sync() }
        return range.upperBound
    }

    /// Repairs a file that was damaged while it was open: the copy has its first lines, and gets the others from it.
    /// - Returns: false if there is no intact copy, or the damage lies after the copy's end.
    static func finish(_ file: ArchiveFile, takingRestOf damaged: FileHandle) throws(ArchiveError) -> Bool {
        let copy = ArchiveFile(file.name, .partial, folder: file.folder)
        guard access(copy.path, F_OK) == 0, case let handle = try FileHandle(copy.path),
            try FrameScanner.forEachRun(inChunked: handle, isCopy: true, { _ in true })
        else { return false }
        let length = try ChunkedFile.end(of: handle).length
        let content = OutputBuffer()
        let lines = OutputBuffer()
        defer { withExtendedLifetime((content, lines)) {} }
        try damaged.read(damaged.size(), at: 0, into: content)
        let marks = ChunkedFile.marks(in: content.bytes)
        // Only the counts and the index may follow the last chunk.
        guard let end = marks.last, end.length >= length,
            content.bytes[end.offset...].first.map({ $0 & 0xF0 == 0x50 }) ?? true
        else { return false }
        let start = marks.last { $0.length <= length } ?? ChunkedFile.Mark()
        if end.length > length {
            let rest = Bytes(rebasing: content.bytes[start.offset..<end.offset])
            guard (try? ZstdDecompressor().expand(rest, into: lines)) != nil, lines.count == end.length - start.length
            else { return false }
            content.removeAll()
            _ = try FrameCompressor().append(Bytes(rebasing: lines.bytes[(length - start.length)...]), to: content)
            _ = try append(ArraySlice(content.bytes), covering: length..<end.length, to: copy)
        }
        try ArchiveFinisher.finish(copy)
        return true
    }
}
