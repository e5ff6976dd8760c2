import Buffers
import CSSL

/// An `SSL_CTX`: the identity, the trusted authorities and the options that its sessions share.
///
/// `@unchecked Sendable`: it owns the `SSL_CTX`, which is configured before it is shared. OpenSSL then synchronizes it.
package final class TLSContext: @unchecked Sendable {
    /// Fixed, so that the distribution's default does not decide which devices can connect.
    private static let securityLevel: Int32 = 1
    /// The strength that this level demands of keys and signatures. SHA-1 has less.
    static let minBits: Int32 = 80
    /// For TLS 1.2, best first. CBC and RSA key exchange serve small devices that have nothing else.
    private static let ciphers = "ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES:RSA+AESGCM:RSA+AES:!aNULL:!PSK:!AESCCM"
    /// What a client offers in TLS 1.3, fastest first.
    private static let clientSuites = "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256"
    /// Small devices accept no handshake message beyond one record, so a longer list of authorities is not sent.
    private static let maxAuthorityNamesSize = 15_000

    let pointer: OpaquePointer
    let role: TLSSettings.Role
    let verifiesPeer: Bool
    private let serverNames: [String: TLSContext]
    /// A `STACK_OF(X509)` with one reference to each certificate; nil without intermediates.
    private var intermediates: OpaquePointer?

    package init(_ settings: TLSSettings) throws(TLSError) {
        TLSFile.startLibrary()
        defer { ERR_clear_error() }
        guard let pointer = SSL_CTX_new(settings.role == .server ? TLS_server_method() : TLS_client_method()) else {
            throw .fromLibrary("TLS cannot be set up")
        }
        self.pointer = pointer
        role = settings.role
        serverNames = settings.serverNames
        if case .unverified = settings.trust { verifiesPeer = false } else { verifiesPeer = true }
        try configure(settings)
        if let identity = settings.identity { try use(identity) }
        try verifyPeers(settings)
        if !settings.applicationProtocols.isEmpty { try offer(settings.applicationProtocols) }
        if !serverNames.isEmpty { selectContextByServerName() }
    }

    deinit {
        SSL_CTX_free(pointer)
        OPENSSL_sk_pop_free(intermediates) { X509_free(OpaquePointer($0)) }
    }

    private func configure(_ settings: TLSSettings) throws(TLSError) {
        SSL_CTX_set_security_level(pointer, Self.securityLevel)
        let minVersion = settings.versions.lowerBound == .v12 ? TLS1_2_VERSION : TLS1_3_VERSION
        let maxVersion = settings.versions.upperBound == .v12 ? TLS1_2_VERSION : TLS1_3_VERSION
        // Sessions with client certificates are resumed only if the context has an identifier.
        let identifier = Array("sluice".utf8)
        guard sluice_ssl_configure(pointer, minVersion, maxVersion) == 1,
            SSL_CTX_set_cipher_list(pointer, Self.ciphers) == 1,
            role == .server || SSL_CTX_set_ciphersuites(pointer, Self.clientSuites) == 1,
            SSL_CTX_set_num_tickets(pointer, settings.resumesSessions ? 1 : 0) == 1,
            SSL_CTX_set_session_id_context(pointer, identifier, UInt32(identifier.count)) == 1
        else { throw .fromLibrary("TLS cannot be set up") }
        if !settings.resumesSessions { sluice_ssl_disable_resumption(pointer) }
        if role == .server, settings.prefersOwnCipherOrder { sluice_ssl_prefer_server_ciphers(pointer) }
    }

    /// [RFC 7301 §3.1]
    private func offer(_ protocols: [String]) throws(TLSError) {
        let list = protocols.flatMap { [UInt8(clamping: $0.utf8.count)] + $0.utf8 }
        // Unlike its neighbours, it returns 0 for success.
        guard SSL_CTX_set_alpn_protos(pointer, list, UInt32(list.count)) == 0 else {
            throw .fromLibrary("the ALPN protocol names cannot be used")
        }
    }

    private func use(_ identity: TLSIdentity) throws(TLSError) {
        guard SSL_CTX_use_certificate(pointer, identity.certificate.pointer) == 1,
            identity.chain.allSatisfy({ sluice_ssl_add_chain_certificate(pointer, $0.pointer) == 1 }),
            SSL_CTX_use_PrivateKey(pointer, identity.key.pointer) == 1
        else {
            let advice = "SHA-1 signatures and RSA keys below 1,024 bits are refused"
            throw .fromLibrary("\(identity.origin): the certificate cannot be used (\(advice))")
        }
    }

    // MARK: The peer's certificate

    private func verifyPeers(_ settings: TLSSettings) throws(TLSError) {
        switch settings.trust {
        case .unverified: return
        case .system:
            let file: String
            do { file = try SystemAuthorities.file() } catch { throw TLSError(error.description) }
            guard SSL_CTX_load_verify_file(pointer, file) == 1 else {
                throw .fromLibrary("the system's certificate authorities cannot be used")
            }
        case .roots(let authorities):
            try trust(authorities)
            try name(authorities)
        case .anchors(let anchors, let intermediates):
            try trust(anchors)
            try name(anchors + intermediates)
            if !intermediates.isEmpty { try completeChains(with: intermediates) }
            X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(pointer), UInt(X509_V_FLAG_PARTIAL_CHAIN))
        }
        let mode = SSL_VERIFY_PEER | (settings.requiresClientCertificate ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0)
        SSL_CTX_set_verify(pointer, mode) { isValid, verification in
            if isValid == 0 { TLSSession.noteRefusal(in: verification) }
            return isValid
        }
    }

    private func trust(_ authorities: [Certificate]) throws(TLSError) {
        guard !authorities.isEmpty else { throw TLSError("there is no certificate authority to trust") }
        let store = SSL_CTX_get_cert_store(pointer)
        guard authorities.allSatisfy({ X509_STORE_add_cert(store, $0.pointer) == 1 }) else {
            throw .fromLibrary("the certificate authorities cannot be used")
        }
    }

    /// A client with several certificates chooses by the names that the server sends.
    private func name(_ authorities: [Certificate]) throws(TLSError) {
        guard role == .server, authorities.reduce(0, { $0 + $1.subjectSize + 2 }) <= Self.maxAuthorityNamesSize else {
            return
        }
        guard authorities.allSatisfy({ SSL_CTX_add_client_CA(pointer, $0.pointer) == 1 }) else {
            throw .fromLibrary("the certificate authorities cannot be used")
        }
    }

    /// In the store, an intermediate would end a partial chain, and the constraints of the anchor above it would not apply.
    private func completeChains(with certificates: [Certificate]) throws(TLSError) {
        intermediates = OPENSSL_sk_new_null()
        guard certificates.allSatisfy({ X509_add_cert(intermediates, $0.pointer, X509_ADD_FLAG_UP_REF) == 1 }) else {
            throw .fromLibrary("the certificate authorities cannot be used")
        }
        SSL_CTX_set_cert_verify_callback(
            pointer, sluice_verify_with_intermediates, UnsafeMutableRawPointer(intermediates))
    }

    // MARK: Server names

    private func selectContextByServerName() {
        // Unretained: each `TLSSession` retains its context.
        sluice_ssl_on_server_name(
            pointer,
            { ssl, _, argument in
                guard let argument, let name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name) else {
                    return SSL_TLSEXT_ERR_NOACK
                }
                let context = Unmanaged<TLSContext>.fromOpaque(argument).takeUnretainedValue()
                guard let selected = context.context(for: String(cString: name).lowercased()) else {
                    return SSL_TLSEXT_ERR_NOACK
                }
                return SSL_set_SSL_CTX(ssl, selected.pointer) == nil ? SSL_TLSEXT_ERR_ALERT_FATAL : SSL_TLSEXT_ERR_OK
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    /// An exact match, or else a wildcard for the first label.
    private func context(for host: String) -> TLSContext? {
        serverNames[host] ?? host.firstIndex(of: ".").flatMap { serverNames["*\(host[$0...])"] }
    }
}
