import ConfigSchema
import CSSL

/// A listener's certificates, authorities and revocation lists, as they were read at one time.
final class TLSContext: Sendable {
    let defaultIdentity: ServerIdentity
    /// By lower-case name or `*.domain`.
    private let identities: [String: ServerIdentity]
    /// Empty without `crlfile`.
    private let revocationLists: [RevocationList]

    /// Blocks on the files.
    init(_ options: TLSOptions) throws(TLSError) {
        // Other threads may still use the library when the process exits.
        OPENSSL_init_ssl(UInt64(OPENSSL_INIT_NO_ATEXIT), nil)
        defer { ERR_clear_error() }
        var authorities: [Certificate] = []
        if let path = options.authorityFile { authorities = try TLSFile(path).certificates() }
        defaultIdentity = try ServerIdentity(
            certificateFile: options.certificateFile, keyFile: options.keyFile, password: options.keyPassword?.revealed,
            authorities: authorities, options: options)
        var identities: [String: ServerIdentity] = [:]
        for name in options.serverNames.reversed() {
            identities[name.pattern] = try ServerIdentity(
                certificateFile: name.certificateFile, keyFile: name.keyFile, password: name.keyPassword?.revealed,
                authorities: authorities, options: options)
        }
        self.identities = identities
        revocationLists = try Self.readRevocationLists(options.revocationListFile, authorities: authorities)
        if !identities.isEmpty { selectIdentityByServerName() }
    }

    /// The files whose certificate has expired.
    var expiredFiles: [String] {
        ([defaultIdentity] + identities.values).filter(\.certificate.hasExpired).map(\.certificateFile)
    }

    /// Checks a client's own certificate after the handshake. OpenSSL's verification, and so its CRL check, is skipped when a
    /// session is resumed. Fails closed: the issuer must have a current list.
    func checkClient(_ certificate: Certificate) throws(TLSError) {
        guard !certificate.hasExpired else { throw TLSError("the client's certificate has expired") }
        guard !revocationLists.isEmpty else { return }
        let lists = revocationLists.reversed().filter { $0.covers(certificate) }
        guard let list = lists.max(by: { $0.isOlder(than: $1) }) else {
            throw TLSError("crlfile has no list of the authority that issued the client's certificate")
        }
        guard list.isCurrent else { throw TLSError("the list in crlfile is out of date") }
        guard !list.revokes(certificate) else { throw TLSError("the client's certificate has been revoked") }
    }

    private static func readRevocationLists(
        _ path: String?, authorities: [Certificate]
    ) throws(TLSError) -> [RevocationList] {
        guard let path else { return [] }
        let file = try TLSFile(path)
        let lists = try file.revocationLists()
        guard !lists.isEmpty else { throw file.problem("there is no revocation list in it") }
        for list in lists {
            do throws(TLSError) { try list.validate(authorities: authorities) } catch {
                throw file.problem(error.description)
            }
        }
        return lists
    }

    private func selectIdentityByServerName() {
        // Unretained: a `ConnectionSetup` retains the context during its handshake, and there is no renegotiation.
        sluice_ssl_on_server_name(
            defaultIdentity.pointer,
            { ssl, _, argument in
                guard let argument, let name = SSL_get_servername(ssl, TLSEXT_NAMETYPE_host_name) else {
                    return SSL_TLSEXT_ERR_NOACK
                }
                let context = Unmanaged<TLSContext>.fromOpaque(argument).takeUnretainedValue()
                guard let identity = context.identity(for: String(cString: name).lowercased()) else {
                    return SSL_TLSEXT_ERR_NOACK
                }
                return SSL_set_SSL_CTX(ssl, identity.pointer) == nil ? SSL_TLSEXT_ERR_ALERT_FATAL : SSL_TLSEXT_ERR_OK
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    /// An exact match, or else a wildcard for the first label.
    private func identity(for host: String) -> ServerIdentity? {
        identities[host] ?? host.firstIndex(of: ".").flatMap { identities["*\(host[$0...])"] }
    }
}
