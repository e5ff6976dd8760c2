import CCrypto

/// A hash function, and the HMAC over it.
package enum HashFunction: String, Sendable, CaseIterable {
    case md5 = "MD5"
    case sha1 = "SHA1"
    case sha256 = "SHA256"
    case sha384 = "SHA384"
    case sha512 = "SHA512"

    /// The length of a hash, in bytes.
    package var length: Int {
        switch self {
        case .md5: 16
        case .sha1: 20
        case .sha256: 32
        case .sha384: 48
        case .sha512: 64
        }
    }

    package func hash(_ bytes: [UInt8]) -> [UInt8] {
        var result = [UInt8](repeating: 0, count: length)
        let status = EVP_Q_digest(Library.context, rawValue, nil, bytes, bytes.count, &result, nil)
        precondition(status == 1, "libcrypto cannot compute a hash.")
        return result
    }

    /// [RFC 2104]
    package func hmac(_ message: [UInt8], key: SecretKey) -> [UInt8] {
        var result = [UInt8](repeating: 0, count: length)
        let output = EVP_Q_mac(
            Library.context, "HMAC", nil, rawValue, nil, key.bytes, key.bytes.count, message, message.count, &result,
            length, nil)
        precondition(output != nil, "libcrypto cannot compute an HMAC.")
        return result
    }

    /// Whether `code` is the HMAC of the message. Compares in constant time.
    package func isValidHMAC(_ code: [UInt8], of message: [UInt8], key: SecretKey) -> Bool {
        ConstantTime.equal(code, hmac(message, key: key))
    }
}
