import CSSL

/// The certificates that one authority has revoked. [RFC 5280 §5]
///
/// `@unchecked Sendable`: it owns an `X509_CRL`, whose look-ups OpenSSL synchronizes.
package final class RevocationList: @unchecked Sendable {
    let pointer: OpaquePointer

    init(owning pointer: OpaquePointer) { self.pointer = pointer }

    deinit { X509_CRL_free(pointer) }

    /// Checks that the list has all revocations within its scope, and finds who signed it.
    /// - Returns: at least one of the authorities.
    package func validate(authorities: [Certificate]) throws(TLSError) -> [Certificate] {
        defer { ERR_clear_error() }
        if let problem = unsupportedFeature {
            throw TLSError("\(problem): only complete lists of one authority are supported")
        }
        guard hasStrongSignature else {
            throw TLSError(
                "its signature algorithm is not supported: use RSA PKCS #1 or ECDSA with SHA-256 or stronger, or EdDSA")
        }
        let issuers = authorities.filter { isIssued(by: X509_get_subject_name($0.pointer)) }
        guard !issuers.isEmpty else { throw TLSError("its issuer is not in cacertfile") }
        let signers = issuers.filter { X509_CRL_verify(pointer, X509_get0_pubkey($0.pointer)) == 1 }
        guard !signers.isEmpty else { throw TLSError("its signature does not match its issuer") }
        return signers
    }

    /// - Parameter list: an `X509_CRL`.
    static func isCurrent(_ list: OpaquePointer?) -> Bool {
        guard X509_cmp_current_time(X509_CRL_get0_lastUpdate(list)) < 0 else { return false }
        return X509_CRL_get0_nextUpdate(list).map { X509_cmp_current_time($0) > 0 } ?? true
    }

    /// Whether another list of the same authority has the same scope and a later date.
    func isReplaced(by other: RevocationList) -> Bool {
        guard ASN1_TIME_compare(X509_CRL_get0_lastUpdate(pointer), X509_CRL_get0_lastUpdate(other.pointer)) == -1 else {
            return false
        }
        guard let scope, let otherScope = other.scope else { return scope == nil && other.scope == nil }
        return ASN1_OCTET_STRING_cmp(scope, otherScope) == 0
    }

    func revokes(_ certificate: Certificate) -> Bool { X509_CRL_get0_by_cert(pointer, nil, certificate.pointer) == 1 }

    /// The encoded Issuing Distribution Point.
    private var scope: UnsafeMutablePointer<ASN1_OCTET_STRING>? {
        let index = X509_CRL_get_ext_by_NID(pointer, NID_issuing_distribution_point, -1)
        return index < 0 ? nil : X509_EXTENSION_get_data(X509_CRL_get_ext(pointer, index))
    }

    /// OpenSSL would ignore such a list or fail on it in each handshake. Refusing it here tells the operator why.
    private var unsupportedFeature: String? {
        guard X509_CRL_get_ext_by_NID(pointer, NID_delta_crl, -1) < 0 else { return "it is a delta list" }
        guard !hasUnknownCriticalExtension, !hasCriticalEntry else { return "it has an unknown critical extension" }
        guard self.scope != nil else { return nil }
        let decoded = X509_CRL_get_ext_d2i(pointer, NID_issuing_distribution_point, nil, nil)
        guard let scope = decoded?.assumingMemoryBound(to: ISSUING_DIST_POINT.self) else {
            return "its Issuing Distribution Point is malformed"
        }
        defer { ISSUING_DIST_POINT_free(scope) }
        if scope.pointee.indirectCRL > 0 { return "it is an indirect list" }
        return scope.pointee.onlysomereasons == nil ? nil : "it covers only some reasons for revocation"
    }

    private var hasUnknownCriticalExtension: Bool {
        (0..<X509_CRL_get_ext_count(pointer)).contains {
            let item = X509_CRL_get_ext(pointer, $0)
            return X509_EXTENSION_get_critical(item) == 1
                && OBJ_obj2nid(X509_EXTENSION_get_object(item)) != NID_issuing_distribution_point
        }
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
