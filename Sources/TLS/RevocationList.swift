import CSSL

/// The certificates that one authority has revoked. [RFC 5280 §5]
///
/// `@unchecked Sendable`: it owns an `X509_CRL`, whose look-ups OpenSSL synchronizes.
package final class RevocationList: @unchecked Sendable {
    private let pointer: OpaquePointer

    init(owning pointer: OpaquePointer) { self.pointer = pointer }

    deinit { X509_CRL_free(pointer) }

    /// Checks that one of the authorities signed the list, and that the list is complete: delta, partitioned and indirect
    /// lists carry a critical extension.
    package func validate(authorities: [Certificate]) throws(TLSError) {
        defer { ERR_clear_error() }
        guard X509_CRL_get_ext_by_critical(pointer, 1, -1) < 0, !hasCriticalEntry else {
            throw TLSError("it has a critical extension: only complete lists of one authority are supported")
        }
        guard hasStrongSignature else {
            throw TLSError(
                "its signature algorithm is not supported: use RSA PKCS #1 or ECDSA with SHA-256 or stronger, or EdDSA")
        }
        let issuers = authorities.filter { isIssued(by: X509_get_subject_name($0.pointer)) }
        guard !issuers.isEmpty else { throw TLSError("its issuer is not in cacertfile") }
        guard issuers.contains(where: { X509_CRL_verify(pointer, X509_get0_pubkey($0.pointer)) == 1 }) else {
            throw TLSError("its signature does not match its issuer")
        }
    }

    package func covers(_ certificate: Certificate) -> Bool { isIssued(by: X509_get_issuer_name(certificate.pointer)) }

    package func isOlder(than other: RevocationList) -> Bool {
        ASN1_TIME_compare(X509_CRL_get0_lastUpdate(pointer), X509_CRL_get0_lastUpdate(other.pointer)) < 0
    }

    package var isCurrent: Bool {
        guard X509_cmp_current_time(X509_CRL_get0_lastUpdate(pointer)) < 0 else { return false }
        return X509_CRL_get0_nextUpdate(pointer).map { X509_cmp_current_time($0) > 0 } ?? true
    }

    package func revokes(_ certificate: Certificate) -> Bool {
        X509_CRL_get0_by_cert(pointer, nil, certificate.pointer) != 0
    }

    private var hasCriticalEntry: Bool {
        guard let entries = X509_CRL_get_REVOKED(pointer) else { return false }
        return (0..<OPENSSL_sk_num(entries)).contains {
            X509_REVOKED_get_ext_by_critical(OpaquePointer(OPENSSL_sk_value(entries, $0)), 1, -1) >= 0
        }
    }

    /// `X509_CRL_verify` accepts any digest, whatever the security level.
    private var hasStrongSignature: Bool {
        let algorithm = X509_CRL_get_signature_nid(pointer)
        if algorithm == NID_ED25519 || algorithm == NID_ED448 { return true }
        var digest = NID_undef
        guard OBJ_find_sigid_algs(algorithm, &digest, nil) == 1 else { return false }
        return [NID_sha256, NID_sha384, NID_sha512, NID_sha3_256, NID_sha3_384, NID_sha3_512].contains(digest)
    }

    private func isIssued(by name: OpaquePointer?) -> Bool { X509_NAME_cmp(X509_CRL_get_issuer(pointer), name) == 0 }
}
