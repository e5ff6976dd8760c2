import ConfigSchema
import CSSL

/// An `SSL_CTX` with one certificate chain, its key and the listener's settings.
///
/// `@unchecked Sendable`: the `SSL_CTX` is configured before it is shared, after which OpenSSL synchronizes it.
final class ServerIdentity: @unchecked Sendable {
    /// For TLS 1.2. CBC and RSA key exchange serve small devices that have nothing else.
    private static let ciphers = "ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES:RSA+AESGCM:RSA+AES:!aNULL:!PSK:!AESCCM"
    /// Fixed, so that the distribution's default does not decide which devices can connect.
    private static let securityLevel: Int32 = 1

    let pointer: OpaquePointer
    let certificateFile: String
    let certificate: Certificate

    /// Blocks on the files.
    init(
        certificateFile: String, keyFile: String, password: String?, authorities: [Certificate], options: TLSOptions
    ) throws(TLSError) {
        let file = try TLSFile(certificateFile)
        let chain = try file.certificates()
        let key = try TLSFile(keyFile).privateKey(password: password)
        defer { EVP_PKEY_free(key) }
        guard let pointer = SSL_CTX_new(TLS_server_method()) else { throw .fromLibrary("TLS cannot be set up") }
        self.pointer = pointer
        self.certificateFile = certificateFile
        certificate = chain[0]
        try configure(options)
        if options.verifiesPeer { try verifyClients(authorities, isRequired: options.failsWithoutPeerCertificate) }
        guard SSL_CTX_use_certificate(pointer, certificate.pointer) == 1,
            chain.dropFirst().allSatisfy({ sluice_ssl_add_chain_certificate(pointer, $0.pointer) == 1 })
        else { throw file.libraryProblem("the certificate cannot be used") }
        guard SSL_CTX_use_PrivateKey(pointer, key) == 1, SSL_CTX_check_private_key(pointer) == 1 else {
            throw file.problem("\(keyFile) is not the key of this certificate")
        }
    }

    deinit { SSL_CTX_free(pointer) }

    private func configure(_ options: TLSOptions) throws(TLSError) {
        SSL_CTX_set_security_level(pointer, Self.securityLevel)
        let minVersion = options.allowsTLS12 ? TLS1_2_VERSION : TLS1_3_VERSION
        let maxVersion = options.allowsTLS13 ? TLS1_3_VERSION : TLS1_2_VERSION
        // Sessions with client certificates are resumed only if the context has an identifier.
        let identifier = Array("sluice".utf8)
        guard sluice_ssl_configure(pointer, minVersion, maxVersion) == 1,
            SSL_CTX_set_cipher_list(pointer, Self.ciphers) == 1, SSL_CTX_set_num_tickets(pointer, 1) == 1,
            SSL_CTX_set_session_id_context(pointer, identifier, UInt32(identifier.count)) == 1
        else { throw .fromLibrary("TLS cannot be set up") }
    }

    private func verifyClients(_ authorities: [Certificate], isRequired: Bool) throws(TLSError) {
        guard !authorities.isEmpty else { throw TLSError("verify_peer needs the authorities of a cacertfile") }
        SSL_CTX_set_verify(pointer, SSL_VERIFY_PEER | (isRequired ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0), nil)
        let store = SSL_CTX_get_cert_store(pointer)
        let isTrusted = authorities.allSatisfy { X509_STORE_add_cert(store, $0.pointer) == 1 }
        guard isTrusted else { throw .fromLibrary("the certificate authorities cannot be used") }
    }
}
