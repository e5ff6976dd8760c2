import TLS

/// The TLS contexts of links, for accepted and for dialed connections.
struct MeshTLS {
    let server: TLSContext
    let client: TLSContext
    let fingerprint: [UInt8]

    init(_ certificate: MeshCertificate) throws(TLSError) {
        server = try Self.context(.server, certificate)
        client = try Self.context(.client, certificate)
        fingerprint = certificate.fingerprint
    }

    private static func context(_ role: TLSSettings.Role, _ certificate: MeshCertificate) throws(TLSError) -> TLSContext
    {
        // Without authorities, the proof of the cookie covers the certificate that was seen.
        var settings = TLSSettings(
            role, identity: certificate.identity,
            trust: certificate.authorities.isEmpty ? .unverified : .roots(certificate.authorities))
        settings.versions = .v13 ... .v13
        settings.prefersOwnCipherOrder = false
        return try TLSContext(settings)
    }
}
