import CCrypto

package enum SelfSignedCertificate {
    /// Creates a P-256 key and an end-entity certificate signed by it.
    /// - Parameters:
    ///   - commonName: at most 64 characters.
    ///   - validity: seconds since 1970.
    /// - Returns: the certificate followed by the private key, in PEM; nil if libcrypto refuses.
    package static func make(commonName: String, validity: ClosedRange<Int>) -> [UInt8]? {
        let key = sluice_generate_ec_key(Library.context, PublicKey.Curve.p256.rawValue)
        let certificate = X509_new_ex(Library.context, nil)
        let constraints = X509V3_EXT_nconf_nid(nil, nil, NID_basic_constraints, "critical,CA:FALSE")
        let serial = BN_bin2bn([1] + SecureRandom.bytes(count: 16), 17, nil)
        let pem = BIO_new(BIO_s_mem())
        defer {
            BIO_free(pem)
            BN_free(serial)
            X509_EXTENSION_free(constraints)
            X509_free(certificate)
            EVP_PKEY_free(key)
            ERR_clear_error()
        }
        guard let key, let certificate, let constraints, let serial, let pem,
            let name = X509_get_subject_name(certificate),
            X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_UTF8, commonName, -1, -1, 0) == 1,
            X509_set_issuer_name(certificate, name) == 1,
            X509_set_version(certificate, Int(X509_VERSION_3)) == 1,
            BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate)) != nil,
            ASN1_TIME_set(X509_getm_notBefore(certificate), validity.lowerBound) != nil,
            ASN1_TIME_set(X509_getm_notAfter(certificate), validity.upperBound) != nil,
            X509_set_pubkey(certificate, key) == 1,
            X509_add_ext(certificate, constraints, -1) == 1,
            X509_sign(certificate, key, EVP_sha256()) > 0,
            PEM_write_bio_X509(pem, certificate) == 1,
            PEM_write_bio_PrivateKey_ex(pem, key, nil, nil, 0, nil, nil, Library.context, nil) == 1
        else { return nil }
        var start: UnsafeMutablePointer<CChar>?
        let count = sluice_bio_contents(pem, &start)
        return Array(UnsafeRawBufferPointer(start: start, count: count))
    }
}
