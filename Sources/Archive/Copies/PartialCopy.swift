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
}
