import Buffers

// The field types that only messages between nodes have.
extension StoredReader {
    /// Seven bits a byte, the low ones first; at most 32 bits.
    mutating func variable() -> UInt32 {
        var value: UInt64 = 0
        for shift in stride(from: UInt64(0), through: 28, by: 7) {
            let byte = byte()
            value |= UInt64(byte & 0x7F) << shift
            guard byte & 0x80 != 0 else {
                if value > UInt64(UInt32.max) { hasFailed = true }
                return UInt32(truncatingIfNeeded: value)
            }
        }
        hasFailed = true
        return 0
    }

    /// A count of two bytes, then so many bytes.
    mutating func shortCounted() -> Bytes { take(Int(integer(UInt16.self))) }
}

extension OutputBuffer {
    func append(variable value: UInt32) {
        var rest = value
        while rest >= 0x80 {
            append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        append(UInt8(rest))
    }

    /// At most 65,535 bytes.
    func append(shortCounted bytes: Bytes) {
        append(littleEndian: UInt16(clamping: bytes.count))
        append(bytes)
    }
}

/// FNV-1a by bytes with a final mix: the same on all nodes, whatever their processor.
func wireHash(_ bytes: Bytes, seed: UInt64 = 0) -> UInt64 {
    var hash = FNV1a.hash(bytes, from: FNV1a.basis ^ seed)
    hash ^= hash >> 32
    hash = hash &* 0x9E37_79B9_7F4A_7C15
    return hash ^ (hash >> 29)
}
