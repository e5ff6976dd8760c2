import CCrypto

/// A key that verifies signatures: RSA of at least 2048 bits, or ECDSA on P-256 or P-384.
///
/// `@unchecked Sendable`: this object owns the `EVP_PKEY` and never modifies it; libcrypto allows concurrent reads.
package final class PublicKey: @unchecked Sendable {
    package enum Curve: String, Sendable {
        case p256 = "prime256v1"
        case p384 = "secp384r1"

        /// Bytes in a coordinate, and in each half of a signature.
        var length: Int { self == .p256 ? 32 : 48 }
    }

    package enum Scheme: Sendable, Equatable {
        case rsaPKCS1
        /// With a salt as long as the hash.
        case rsaPSS
        /// The signature is `r` followed by `s`, each of the curve's length. [RFC 7518 §3.4]
        case ecdsa(Curve)
    }

    private let key: OpaquePointer
    /// Nil for an RSA key.
    private let curve: Curve?

    /// Reads a `PUBLIC KEY` or `RSA PUBLIC KEY` block.
    package convenience init?(pem: String) {
        defer { ERR_clear_error() }
        var key: OpaquePointer?
        withUnsafeMutablePointer(to: &key) { key in
            let selection = OSSL_KEYMGMT_SELECT_PUBLIC_KEY
            let decoder = OSSL_DECODER_CTX_new_for_pkey(key, "PEM", nil, nil, selection, Library.context, nil)
            defer { OSSL_DECODER_CTX_free(decoder) }
            Array(pem.utf8).withUnsafeBufferPointer { text in
                var (start, count) = (text.baseAddress, text.count)
                if count > 0 { OSSL_DECODER_from_data(decoder, &start, &count) }
            }
        }
        self.init(owning: key)
    }

    /// An RSA key from its big-endian numbers.
    package convenience init?(modulus: [UInt8], exponent: [UInt8]) {
        self.init(owning: Self.makeKey("RSA", ["n": .bigNumber(modulus), "e": .bigNumber(exponent)]))
    }

    /// An ECDSA key from its big-endian coordinates.
    package convenience init?(curve: Curve, x: [UInt8], y: [UInt8]) {
        let uncompressedPoint = [4] + x + y
        self.init(owning: Self.makeKey("EC", ["group": .text(curve.rawValue), "pub": .bytes(uncompressedPoint)]))
    }

    /// Takes ownership of the key, and frees it if it is invalid or of an unsupported kind.
    private init?(owning key: OpaquePointer?) {
        guard let key else { return nil }
        defer { ERR_clear_error() }
        let curve = Self.curve(of: key)
        let isStrongRSA = EVP_PKEY_is_a(key, "RSA") == 1 && EVP_PKEY_get_size(key) >= 256
        let context = EVP_PKEY_CTX_new_from_pkey(Library.context, key, nil)
        defer { EVP_PKEY_CTX_free(context) }
        guard curve != nil || isStrongRSA, EVP_PKEY_get_bits(key) <= OPENSSL_RSA_MAX_MODULUS_BITS,
            EVP_PKEY_public_check(context) == 1
        else {
            EVP_PKEY_free(key)
            return nil
        }
        self.key = key
        self.curve = curve
    }

    deinit { EVP_PKEY_free(key) }

    /// Whether this key signed the message. False for a scheme of another kind of key.
    package func isValidSignature(_ signature: [UInt8], of message: [UInt8], scheme: Scheme, hash: HashFunction) -> Bool
    {
        switch (scheme, curve) {
        case (.rsaPKCS1, nil): verify(signature, message, hash, ["pad-mode": .text("pkcs1")])
        case (.rsaPSS, nil): verify(signature, message, hash, ["pad-mode": .text("pss"), "saltlen": .text("digest")])
        case (.ecdsa(let wanted), let curve?) where wanted == curve:
            Self.derSignature(signature, curve).map { verify($0, message, hash, [:]) } ?? false
        default: false
        }
    }

    private func verify(
        _ signature: [UInt8], _ message: [UInt8], _ hash: HashFunction,
        _ parameters: KeyValuePairs<StaticString, Library.Parameter>
    ) -> Bool {
        Library.withParameters(parameters) { parameters in
            guard let context = EVP_MD_CTX_new() else { return false }
            defer { EVP_MD_CTX_free(context) }
            return EVP_DigestVerifyInit_ex(context, nil, hash.rawValue, Library.context, nil, key, parameters) == 1
                && EVP_DigestVerify(context, signature, signature.count, message, message.count) == 1
        } ?? false
    }

    private static func makeKey(_ algorithm: String, _ parameters: KeyValuePairs<StaticString, Library.Parameter>)
        -> OpaquePointer?
    {
        Library.withParameters(parameters) { parameters in
            guard let context = EVP_PKEY_CTX_new_from_name(Library.context, algorithm, nil) else { return nil }
            defer { EVP_PKEY_CTX_free(context) }
            let selection = OSSL_KEYMGMT_SELECT_PUBLIC_KEY | OSSL_KEYMGMT_SELECT_DOMAIN_PARAMETERS
            var key: OpaquePointer?
            guard EVP_PKEY_fromdata_init(context) == 1, EVP_PKEY_fromdata(context, &key, selection, parameters) == 1
            else { return nil }
            return key
        }
    }

    private static func curve(of key: OpaquePointer) -> Curve? {
        var name = [UInt8](repeating: 0, count: 64)
        var length = 0
        guard EVP_PKEY_is_a(key, "EC") == 1, EVP_PKEY_get_group_name(key, &name, name.count, &length) == 1 else {
            return nil
        }
        return Curve(rawValue: String(decoding: name.prefix(length), as: UTF8.self))
    }

    /// libcrypto takes an ECDSA signature in DER only.
    private static func derSignature(_ raw: [UInt8], _ curve: Curve) -> [UInt8]? {
        guard raw.count == 2 * curve.length, let signature = ECDSA_SIG_new() else { return nil }
        defer { ECDSA_SIG_free(signature) }
        let r = BN_bin2bn(Array(raw.prefix(curve.length)), Int32(curve.length), nil)
        let s = BN_bin2bn(Array(raw.suffix(curve.length)), Int32(curve.length), nil)
        guard ECDSA_SIG_set0(signature, r, s) == 1 else {
            BN_free(r)
            BN_free(s)
            return nil
        }
        var der: UnsafeMutablePointer<UInt8>?
        let count = i2d_ECDSA_SIG(signature, &der)
        defer { CRYPTO_free(der, nil, 0) }
        return count > 0 ? Array(UnsafeBufferPointer(start: der, count: Int(count))) : nil
    }
}
