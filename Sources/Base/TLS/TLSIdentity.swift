import CSSL

/// A certificate with its chain and its private key.
package struct TLSIdentity: Sendable {
    package let certificate: Certificate
    /// The authorities that are sent after the certificate, its issuer first.
    package private(set) var chain: [Certificate]
    let key: PrivateKey
    /// Names the certificate's file in errors.
    package let origin: String

    /// Blocks on the files, which are PEM.
    package init(certificateFile: String, keyFile: String, password: String? = nil) throws(TLSError) {
        try self.init(certificates: try TLSFile(certificateFile), key: try TLSFile(keyFile), password: password)
    }

    package init(certificates file: TLSFile, key keyFile: TLSFile, password: String? = nil) throws(TLSError) {
        let all = try file.certificates()
        certificate = all[0]
        chain = Array(all.dropFirst())
        key = try keyFile.privateKey(password: password)
        origin = file.path
        defer { ERR_clear_error() }
        guard X509_check_private_key(certificate.pointer, key.pointer) == 1 else {
            let pointer = key.pointer
            guard let index = all.firstIndex(where: { X509_check_private_key($0.pointer, pointer) == 1 }) else {
                throw file.problem("\(keyFile.path) is not the key of this certificate")
            }
            throw file.problem(
                "its certificates are in the wrong order: number \(index + 1) belongs to \(keyFile.path), so put it first, and its issuers after it"
            )
        }
    }

    /// Adds the intermediate authorities that the chain lacks. A root is not sent, since a peer must have it already.
    /// Nor is a certificate that OpenSSL would refuse to send for its weak signature.
    package mutating func completeChain(from authorities: [Certificate]) {
        let known = chain
        chain += certificate.issuers(among: known + authorities).filter {
            !known.contains($0) && !$0.isRoot && Self.hasStrongSignature($0)
        }
    }

    private static func hasStrongSignature(_ certificate: Certificate) -> Bool {
        var bits: Int32 = 0
        return X509_get_signature_info(certificate.pointer, nil, nil, &bits, nil) == 1 && bits >= TLSContext.minBits
    }
}

/// `@unchecked Sendable`: it owns one reference to an `EVP_PKEY`, which is never modified.
final class PrivateKey: @unchecked Sendable {
    let pointer: OpaquePointer

    init(owning pointer: OpaquePointer) { self.pointer = pointer }

    deinit { EVP_PKEY_free(pointer) }
}
