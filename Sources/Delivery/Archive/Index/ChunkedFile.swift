import Buffers

/// The format of an open file and of its copies. It grows by chunks: zstd frames of whole lines, and then a trailer that
/// zstd skips, with the bytes of all lines so far.
///
///     frames · 0x184D2A5D, 12 (little-endian, 4 each) · length (8) · CRC of the length (4)
///
/// Up to version 0.3, an open file held plain lines.
enum ChunkedFile {
    /// The end of a chunk.
    struct Mark: Equatable {
        /// In the file.
        var offset = 0
        /// Of the lines before it.
        var length = 0
    }

    private static let magic: UInt32 = 0x184D_2A5D
    private static let trailerBytes = 20

    /// A chunked file whose first bytes are damaged is known by its end.
    static func isPlain(_ file: any ByteSource) throws(ArchiveError) -> Bool {
        let buffer = OutputBuffer()
        defer { withExtendedLifetime(buffer) {} }
        try file.read(ZstdDecompressor.magic.count, at: 0, into: buffer)
        guard !ZstdDecompressor.magic.starts(with: buffer.bytes) else { return false }
        return try mark(at: file.size(), in: file) == nil
    }

    static func appendTrailer(length: Int, to output: OutputBuffer) {
        output.append(bigEndian: magic.byteSwapped)
        output.append(bigEndian: UInt32(trailerBytes - 8).byteSwapped)
        output.append(bigEndian: Int64(length))
        output.append(bigEndian: checksum(Bytes(rebasing: output.bytes.suffix(8))))
    }

    /// Nil unless the bytes are a trailer.
    static func length(inTrailer bytes: Bytes) -> Int? {
        var fields = StoredReader(bytes)
        guard bytes.count == trailerBytes, fields.bigEndian(UInt32.self) == magic.byteSwapped else { return nil }
        _ = fields.size()
        let length = fields.bigEndian(Int64.self)
        return fields.bigEndian(UInt32.self) == checksum(Bytes(rebasing: bytes[8..<16])) ? Int(length) : nil
    }

    /// The ends of all chunks, also after damage.
    static func marks(in bytes: Bytes) -> [Mark] {
        bytes.indices.lazy.filter { bytes[$0] == UInt8(truncatingIfNeeded: magic) }.compactMap { start in
            length(inTrailer: Bytes(rebasing: bytes[start...].prefix(trailerBytes))).map {
                Mark(offset: start + trailerBytes, length: $0)
            }
        }
    }

    /// Nil unless a chunk ends there.
    static func mark(at offset: Int, in file: any ByteSource) throws(ArchiveError) -> Mark? {
        guard offset >= trailerBytes else { return offset == 0 ? Mark() : nil }
        let buffer = OutputBuffer()
        defer { withExtendedLifetime(buffer) {} }
        try file.read(trailerBytes, at: offset - trailerBytes, into: buffer)
        return length(inTrailer: buffer.bytes).map { Mark(offset: offset, length: $0) }
    }

    /// Where its last whole chunk ends.
    /// - Parameters:
    ///   - limit: the bytes after it are ignored.
    ///   - known: an earlier chunk's end.
    static func end(of file: any ByteSource, limit: Int = .max, after known: Mark = Mark()) throws(ArchiveError) -> Mark
    {
        let size = min(try file.size(), limit)
        if let mark = try mark(at: size, in: file) { return mark }
        var end = known
        try FrameScanner.forEachFrame(in: file, from: known.offset) { offset, frame in
            guard offset + frame.count <= size else { return false }
            if let length = length(inTrailer: frame) { end = Mark(offset: offset + frame.count, length: length) }
            return true
        }
        return end
    }
}
