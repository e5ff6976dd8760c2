public import Buffers

/// A fast hash that is equal on all nodes and in all versions. Not for secrets.
@inlinable @inline(__always)
public func stableHash(_ bytes: Bytes, seed: UInt64 = 0x736C_7569_6365_726F) -> UInt64 {
    var hash = seed ^ (UInt64(truncatingIfNeeded: bytes.count) &* 0x9E37_79B9_7F4A_7C15)
    guard let start = bytes.baseAddress else { return hash }
    var offset = 0
    while offset + 8 <= bytes.count {
        hash = (hash ^ start.loadUnaligned(fromByteOffset: offset, as: UInt64.self)) &* 0xFF51_AFD7_ED55_8CCD
        hash ^= hash >> 32
        offset += 8
    }
    while offset < bytes.count {
        hash = FNV1a.step(hash, UInt64(start.load(fromByteOffset: offset, as: UInt8.self)))
        offset += 1
    }
    hash = (hash ^ (hash >> 33)) &* 0xC4CE_B9FE_1A85_EC53
    return hash ^ (hash >> 29)
}

package func stableHash(text: String, seed: UInt64 = 0) -> UInt64 {
    Array(text.utf8).withUnsafeBytes { stableHash($0, seed: seed) }
}
