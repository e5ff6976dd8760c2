import Cryptography
package import TLS

/// A node's identity in TLS. Without an authority it may be self-signed, because the proof of the cookie covers it.
package struct MeshCertificate: Sendable {
    package let identity: TLSIdentity
    /// If there are any, both ends need a certificate that these have signed, besides the cookie.
    package var authorities: [Certificate] = []
    /// SHA-256 of the certificate.
    package let fingerprint: [UInt8]

    private init(_ read: () throws -> TLSIdentity) throws(MeshFileError) {
        do {
            identity = try read()
            fingerprint = Self.fingerprint(try identity.certificate.der())
        } catch { throw MeshFileError("\(error)") }
    }

    /// Changes with the certificate, its chain or the authorities.
    package func digest() throws -> [UInt8] {
        Self.fingerprint(try ([identity.certificate] + identity.chain + authorities).flatMap { try $0.der() })
    }

    static func fingerprint(_ der: [UInt8]) -> [UInt8] { HashFunction.sha256.hash(der) }

    /// The operator's own files. Blocks.
    package static func load(certificateFile: String, keyFile: String) throws(MeshFileError) -> Self {
        try Self { try TLSIdentity(certificateFile: certificateFile, keyFile: keyFile) }
    }

    package mutating func trust(authorityFile: String) throws(MeshFileError) {
        do { authorities = try TLSFile(authorityFile).certificates() } catch { throw MeshFileError(error.description) }
    }

    /// The node's own certificate in that file, readable by the owner alone; made when there is none. Blocks.
    package static func readOrMake(_ path: String, name: NodeName) throws(MeshFileError) -> Self {
        if try PrivateFile.read(path) == nil { _ = try PrivateFile.create(make(name), at: path) }
        guard let bytes = try PrivateFile.read(path) else { throw MeshFileError("\(path) disappeared during startup") }
        return try parse(bytes, path)
    }

    /// One that is kept nowhere.
    package static func temporary(name: NodeName) throws(MeshFileError) -> Self {
        try parse(make(name), "the generated certificate")
    }

    private static func parse(_ bytes: [UInt8], _ origin: String) throws(MeshFileError) -> Self {
        let file = TLSFile(bytes: bytes, path: origin)
        return try Self { try TLSIdentity(certificates: file, key: file) }
    }

    /// Certificate and key, PEM: P-256, signed with itself. Valid for long: nobody looks at its dates unless an authority is
    /// configured, and then it is of no use anyway.
    private static func make(_ name: NodeName) throws(MeshFileError) -> [UInt8] {
        let commonName = "sluice " + name.text.prefix(50)
        guard let pem = SelfSignedCertificate.make(commonName: commonName, validity: 1_700_000_000...4_000_000_000)
        else { throw MeshFileError("cannot create a certificate for \(name.text)") }
        return pem
    }
}
