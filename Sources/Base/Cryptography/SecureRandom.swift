import CCrypto

package enum SecureRandom {
    /// Unpredictable bytes, for keys and nonces.
    package static func bytes(count: Int) -> [UInt8] {
        var result = [UInt8](repeating: 0, count: count)
        let status = RAND_bytes_ex(Library.context, &result, count, 0)
        precondition(status == 1, "libcrypto has no source of randomness.")
        return result
    }
}
