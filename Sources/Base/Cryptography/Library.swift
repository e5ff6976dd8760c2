import CCrypto

/// This module's libcrypto context. It is separate from the default context, so that the system's `openssl.cnf` cannot
/// disable an algorithm that stored password hashes need.
enum Library {
    /// Thread-safe by libcrypto's contract, and never freed.
    nonisolated(unsafe) static let context: OpaquePointer = {
        // Other threads may still be hashing when the process exits.
        OPENSSL_init_crypto(UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
        guard let context = OSSL_LIB_CTX_new(), OSSL_PROVIDER_load(context, "default") != nil else {
            preconditionFailure("Cannot load libcrypto's default provider.")
        }
        return context
    }()

    /// A named input of a libcrypto operation.
    enum Parameter {
        case text(String)
        case bytes([UInt8])
        case number(Int)
        /// Unsigned, big-endian.
        case bigNumber([UInt8])
    }

    /// Calls `body` with the parameters as an `OSSL_PARAM` array, then clears the thread's error queue, which libcurl
    /// shares.
    /// - Returns: nil if `body` does, or if the array cannot be built.
    static func withParameters<Result>(
        _ parameters: KeyValuePairs<StaticString, Parameter>, _ body: (UnsafeMutablePointer<OSSL_PARAM>) -> Result?
    ) -> Result? {
        guard let builder = OSSL_PARAM_BLD_new() else { return nil }
        // The builder borrows names and values until the array is built.
        var buffers: [UnsafeMutableBufferPointer<UInt8>] = []
        var numbers: [OpaquePointer] = []
        defer {
            OSSL_PARAM_BLD_free(builder)
            for buffer in buffers {
                OPENSSL_cleanse(buffer.baseAddress, buffer.count)
                buffer.deallocate()
            }
            for number in numbers { BN_free(number) }
            ERR_clear_error()
        }
        func terminatedCopy(_ bytes: [UInt8]) -> UnsafeRawPointer? {
            let buffer = UnsafeMutableBufferPointer<UInt8>.allocate(capacity: bytes.count + 1)
            _ = buffer.initialize(from: bytes + [0])
            buffers.append(buffer)
            return UnsafeRawPointer(buffer.baseAddress)
        }
        for (key, value) in parameters {
            let name = UnsafeRawPointer(key.utf8Start).assumingMemoryBound(to: CChar.self)
            let status: Int32
            switch value {
            case .text(let text):
                let copy = terminatedCopy(Array(text.utf8))?.assumingMemoryBound(to: CChar.self)
                status = OSSL_PARAM_BLD_push_utf8_string(builder, name, copy, 0)
            case .bytes(let bytes):
                status = OSSL_PARAM_BLD_push_octet_string(builder, name, terminatedCopy(bytes), bytes.count)
            case .number(let number):
                status = OSSL_PARAM_BLD_push_int64(builder, name, Int64(number))
            case .bigNumber(let bytes):
                guard let count = Int32(exactly: bytes.count), let number = BN_bin2bn(bytes, count, nil) else {
                    return nil
                }
                numbers.append(number)
                status = OSSL_PARAM_BLD_push_BN(builder, name, number)
            }
            guard status == 1 else { return nil }
        }
        guard let array = OSSL_PARAM_BLD_to_param(builder) else { return nil }
        defer { OSSL_PARAM_free(array) }
        return body(array)
    }
}
