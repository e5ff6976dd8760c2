import CCrypto

/// Password-based key derivation. Slow by design: callers bound the cost parameters and stay off the shards' threads.
package enum KeyDerivation {
    /// [RFC 8018 §5.2]
    /// - Returns: nil if the parameters are invalid.
    package static func pbkdf2(_ function: HashFunction, password: [UInt8], salt: [UInt8], rounds: Int, length: Int)
        -> [UInt8]?
    {
        // `pkcs5` lifts the minimum salt length and round count, which imported hashes need not meet.
        derive(
            "PBKDF2", length: length,
            [
                "pass": .bytes(password), "salt": .bytes(salt), "iter": .number(rounds),
                "digest": .text(function.rawValue), "pkcs5": .number(1),
            ])
    }

    /// [RFC 7914]
    /// - Returns: nil if the parameters are invalid or need more than 1 GiB.
    package static func scrypt(
        password: [UInt8], salt: [UInt8], rounds: Int, blockSize: Int, parallelism: Int, length: Int
    ) -> [UInt8]? {
        derive(
            "SCRYPT", length: length,
            [
                "pass": .bytes(password), "salt": .bytes(salt), "n": .number(rounds), "r": .number(blockSize),
                "p": .number(parallelism), "maxmem_bytes": .number(1 << 30),
            ])
    }

    private static func derive(
        _ algorithm: String, length: Int, _ parameters: KeyValuePairs<StaticString, Library.Parameter>
    ) -> [UInt8]? {
        Library.withParameters(parameters) { parameters in
            guard length > 0, let function = EVP_KDF_fetch(Library.context, algorithm, nil) else { return nil }
            defer { EVP_KDF_free(function) }
            guard let context = EVP_KDF_CTX_new(function) else { return nil }
            defer { EVP_KDF_CTX_free(context) }
            var key = [UInt8](repeating: 0, count: length)
            return EVP_KDF_derive(context, &key, length, parameters) == 1 ? key : nil
        }
    }
}
