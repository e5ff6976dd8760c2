package import Buffers

/// FNV-1a with a final mix; the cache and the generations use the same one.
@inline(__always)
package func topicHash(_ topic: Bytes) -> UInt64 {
    var hash = FNV1a.basis
    var position = 0
    let count = topic.count
    if let base = topic.baseAddress {
        while position + 8 <= count {
            let word = base.loadUnaligned(fromByteOffset: position, as: UInt64.self)
            hash = (hash ^ word) &* 0x9FB2_1C65_1E98_DF25
            hash ^= hash >> 32
            position += 8
        }
        while position < count {
            hash = FNV1a.step(hash, UInt64(base.load(fromByteOffset: position, as: UInt8.self)))
            position += 1
        }
    }
    hash ^= UInt64(truncatingIfNeeded: count)
    hash = hash &* 0x9E37_79B9_7F4A_7C15
    return hash ^ (hash >> 29)
}

package func withBytes<R>(_ text: String, _ body: (Bytes) throws -> R) rethrows -> R {
    var text = text
    return try text.withUTF8 { try body(Bytes($0)) }
}
