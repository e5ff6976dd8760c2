import Buffers
import Glibc

/// The copy of a file that is still open on its node. It grows by chunks: zstd frames of whole lines, and then a trailer
/// that zstd skips, with the plain bytes so far.
///
///     frames · 0x184D2A5D, 12 (little-endian, 4 each) · length (8) · CRC of the length (4)
enum PartialCopy {
    private static let magic: UInt32 = 0x184D_2A5D
    private static let trailerBytes = 20

    /// Where its last whole chunk ends, and the plain bytes up to there.
    static func end(of file: any ByteSource) throws(ArchiveError) -> (bytes: Int, length: Int) {
        let buffer = OutputBuffer()
        defer { withExtendedLifetime(buffer) {} }
        let size = try file.size()
        try file.read(trailerBytes, at: max(0, size - trailerBytes), into: buffer)
        if let length = length(inTrailer: buffer.bytes) { return (size, length) }
        var end = (bytes: 0, length: 0)
        try FrameScanner.forEachFrame(in: file, from: 0) { offset, frame in
            if let length = length(inTrailer: frame) { end = (offset + frame.count, length) }
            return true
        }
        return end
    }

    private static func length(inTrailer bytes: Bytes) -> Int? {
        var fields = FieldReader(bytes)
        guard bytes.count == trailerBytes, fields.next(UInt32.self) == magic.byteSwapped else { return nil }
        _ = fields.size()
        let length = fields.next(Int64.self)
        return fields.next(UInt32.self) == checksum(Bytes(rebasing: bytes[8..<16])) ? Int(length) : nil
    }

    /// Appends a chunk, unless it does not continue the copy.
    /// - Returns: the copy's plain bytes afterwards.
    static func append(_ frames: ArraySlice<UInt8>, covering range: Range<Int>, to copy: ArchiveFile)
        throws(ArchiveError) -> Int
    {
        try Folder.make(copy.folder)
        let file = try FileHandle(copy.path, O_RDWR | O_CREAT | O_NOFOLLOW)
        let end = try end(of: file)
        guard end.length == range.lowerBound else { return end.length }
        let trailer = OutputBuffer()
        defer { withExtendedLifetime(trailer) {} }
        trailer.append(bigEndian: magic.byteSwapped)
        trailer.append(bigEndian: UInt32(trailerBytes - 8).byteSwapped)
        trailer.append(bigEndian: Int64(range.upperBound))
        trailer.append(bigEndian: checksum(Bytes(rebasing: trailer.bytes[8...])))
        if try file.size() > end.bytes { try file.truncate(to: end.bytes) }
        try file.write(frames, at: end.bytes)
        try file.write(trailer.bytes, at: end.bytes + frames.count)
        try file.sync()
        if end.bytes == 0 { try FileHandle(copy.folder).sync() }
        return range.upperBound
    }
}
