import CSSL

/// Checks certificates against the revocation lists that one authority has signed. OpenSSL checks that a current list's
/// scope includes the certificate. It reads only one such list, so revocations are looked up in all. [RFC 5280 §6.3]
///
/// `@unchecked Sendable`: it owns an `X509_STORE` and a `STACK_OF(X509_CRL)`, which are not modified after `init`.
package final class RevocationCheck: @unchecked Sendable {
    private let authority: Certificate
    /// Without the replaced ones. They own the elements of `stack`.
    private let lists: [RevocationList]
    private let store = X509_STORE_new()
    private let stack = OPENSSL_sk_new_null()

    /// - Parameter lists: validated, and signed by `authority`.
    package init(authority: Certificate, lists: [RevocationList]) throws(TLSError) {
        self.authority = authority
        self.lists = lists.filter { list in !lists.contains(where: list.isReplaced) }
        // With OpenSSL's own check of dates, an older list would replace a newer one that is not current.
        let flags = X509_V_FLAG_CRL_CHECK | X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_NO_CHECK_TIME
        guard store != nil, stack != nil, X509_STORE_add_cert(store, authority.pointer) == 1,
            X509_STORE_set_flags(store, UInt(flags)) == 1,
            self.lists.reversed().allSatisfy({ OPENSSL_sk_push(stack, UnsafeRawPointer($0.pointer)) > 0 })
        else { throw .fromLibrary("the revocation lists cannot be used") }
        // The signatures are verified elsewhere: the certificate's in `applies(to:)`, and a list's, which covers up to 64 MB,
        // when it is loaded. OpenSSL still fails unless lists in scope cover all reasons for revocation.
        X509_STORE_set_verify(store) { _ in 1 }
        X509_STORE_set_check_crl(store) { verification, list in
            if RevocationList.isCurrent(list) { return 1 }
            X509_STORE_CTX_set_error(verification, X509_V_ERR_CRL_HAS_EXPIRED)
            return 0
        }
    }

    deinit {
        X509_STORE_free(store)
        OPENSSL_sk_free(stack)
    }

    /// Of the lists that it uses.
    package func validities(in file: String) -> [Validity] {
        lists.map {
            Validity(
                .revocationList, file: file, subject: authority.subject, from: X509_CRL_get0_lastUpdate($0.pointer),
                until: X509_CRL_get0_nextUpdate($0.pointer))
        }
    }

    package func applies(to certificate: Certificate) -> Bool { certificate.isIssued(by: authority) }

    /// Throws unless a current list covers the certificate, and no list revokes it.
    /// - Parameter certificate: a client's, to which this check ``applies(to:)``.
    package func check(_ certificate: Certificate) throws(TLSError) {
        let verification = X509_STORE_CTX_new()
        defer {
            X509_STORE_CTX_free(verification)
            ERR_clear_error()
        }
        guard verification != nil, X509_STORE_CTX_init(verification, store, certificate.pointer, nil) == 1 else {
            throw .fromLibrary("the client's certificate cannot be checked for revocation")
        }
        guard !lists.contains(where: { $0.revokes(certificate) }) else {
            throw TLSError(Self.problem(X509_V_ERR_CERT_REVOKED))
        }
        X509_STORE_CTX_set0_crls(verification, stack)
        guard X509_verify_cert(verification) == 1 else {
            throw TLSError(Self.problem(X509_STORE_CTX_get_error(verification)))
        }
    }

    private static func problem(_ code: Int32) -> String {
        switch code {
        case X509_V_ERR_CERT_REVOKED: "the client's certificate has been revoked"
        case X509_V_ERR_CRL_HAS_EXPIRED: "the revocation list in crlfile is out of date"
        case X509_V_ERR_UNABLE_TO_GET_CRL:
            "no revocation list in crlfile covers the client's certificate: compare the certificate's CRL Distribution "
                + "Points with the list's Issuing Distribution Point"
        default:
            "the client's certificate cannot be checked for revocation: "
                + String(cString: X509_verify_cert_error_string(Int(code)))
        }
    }
}
