import Buffers

/// Reads a record of ours field by field; what is beyond the end reads as nothing and is remembered.
struct StoredReader {
    private let bytes: Bytes
    private var position = 0
    private(set) var hasFailed = false

    init(_ bytes: Bytes) { self.bytes = bytes }

    mutating func byte() -> UInt8 { integer(UInt8.self) }

    @inline(__always)
    mutating func integer<T: FixedWidthInteger & BitwiseCopyable>(_ type: T.Type) -> T {
        let part = take(MemoryLayout<T>.size)
        guard part.count == MemoryLayout<T>.size else { return 0 }
        return T(littleEndian: part.loadUnaligned(as: type))
    }

    @inline(__always)
    mutating func take(_ count: Int) -> Bytes {
        guard count >= 0, count <= bytes.count - position else {
            hasFailed = true
            return Bytes(start: nil, count: 0)
        }
        defer { position += count }
        return Bytes(rebasing: bytes[position..<(position + count)])
    }

    /// A count of 4 bytes, then so many bytes of text.
    mutating func text() -> String { String(decoding: take(Int(integer(UInt32.self))), as: UTF8.self) }

    var rest: Bytes { Bytes(rebasing: bytes[position...]) }
}

extension OutputBuffer {
    @inline(__always)
    func append<T: FixedWidthInteger & BitwiseCopyable>(littleEndian value: T) {
        reserve(MemoryLayout<T>.size)
        writePointer.storeBytes(of: value.littleEndian, as: T.self)
        advance(MemoryLayout<T>.size)
    }

    func append(counted text: String) {
        append(littleEndian: UInt32(text.utf8.count))
        append(text)
    }
}
