import CCrypto

package enum ConstantTime {
    /// Whether the bytes are equal. The time taken depends on their lengths only.
    package static func equal(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        a.count == b.count && CRYPTO_memcmp(a, b, a.count) == 0
    }
}
