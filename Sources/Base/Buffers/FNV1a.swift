/// These 64-bit hashes are stored and compared between nodes, so they must not change. They do not protect secrets.
public enum FNV1a {
    /// Every hash starts from this value.
    @inlinable @inline(__always) public static var basis: UInt64 { 0xCBF2_9CE4_8422_2325 }

    @inlinable @inline(__always)
    public static func step(_ hash: UInt64, _ value: UInt64) -> UInt64 { (hash ^ value) &* 0x100_0000_01B3 }

    @inlinable @inline(__always)
    public static func hash(_ bytes: some Sequence<UInt8>, from start: UInt64 = basis) -> UInt64 {
        var hash = start
        for byte in bytes { hash = step(hash, UInt64(byte)) }
        return hash
    }
}

extension String {
    /// The hash covers the string's UTF-8 bytes.
    package var fnv1a: UInt64 { FNV1a.hash(utf8) }
}
