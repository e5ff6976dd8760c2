import CCrypto

/// Hashes bytes that come in parts. Confined to one thread.
package final class IncrementalHash {
    private let function: HashFunction
    private let context = EVP_MD_CTX_new()

    package init(_ function: HashFunction) {
        self.function = function
        let digest = EVP_MD_fetch(Library.context, function.rawValue, nil)
        defer { EVP_MD_free(digest) }
        let status = context.map { EVP_DigestInit_ex2($0, digest, nil) }
        precondition(status == 1, "libcrypto cannot begin a hash.")
    }

    deinit { EVP_MD_CTX_free(context) }

    package func add(_ bytes: UnsafeRawBufferPointer) {
        let status = EVP_DigestUpdate(context, bytes.baseAddress, bytes.count)
        precondition(status == 1, "libcrypto cannot compute a hash.")
    }

    /// Call it once.
    package func finish() -> [UInt8] {
        var result = [UInt8](repeating: 0, count: function.length)
        let status = EVP_DigestFinal_ex(context, &result, nil)
        precondition(status == 1, "libcrypto cannot compute a hash.")
        return result
    }
}
