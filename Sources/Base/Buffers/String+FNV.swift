extension String {
    /// The 64-bit FNV-1a hash of its UTF-8 bytes, which is equal on all nodes and in all versions. Not for secrets.
    package var fnv1a: UInt64 { utf8.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 } }
}
