import Buffers

/// Reads big-endian integers and runs of bytes; zeros and no bytes beyond the end.
struct FieldReader {
    private let source: Bytes
    private var offset = 0

    init(_ bytes: Bytes) { source = bytes }

    var remaining: Int { max(0, source.count - offset) }
    /// Whether a read went beyond the end.
    var isOverrun: Bool { offset > source.count }

    @inline(__always)
    mutating func next<Number: FixedWidthInteger & BitwiseCopyable>(_ type: Number.Type) -> Number {
        defer { offset += MemoryLayout<Number>.size }
        return offset + MemoryLayout<Number>.size <= source.count
            ? Number(bigEndian: source.loadUnaligned(fromByteOffset: offset, as: type)) : 0
    }

    mutating func size() -> Int { Int(next(UInt32.self)) }

    @inline(__always)
    mutating func bytes(_ count: Int) -> Bytes {
        defer { offset += count }
        return offset + count <= source.count
            ? Bytes(rebasing: source[offset..<offset + count]) : Bytes(start: nil, count: 0)
    }
}
