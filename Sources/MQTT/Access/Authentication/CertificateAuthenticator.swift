import ConfigSchema

/// Accepts a client whose certificate TLS has verified, under one of the certificate's names: the common name if the
/// client sends no user name. A client with another user name needs another authenticator.
struct CertificateAuthenticator: Authenticator {
    struct Options: AuthenticatorType {
        static let mechanism = "client_certificate"

        init(_ keys: KeySection) {}

        func make(_ resources: AccessResources) -> any Authenticator { CertificateAuthenticator() }
    }

    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void) {
        guard let names = request.certificate?.names, let first = names.first else {
            done(.ignore(sawCredentials: request.certificate != nil))
            return
        }
        guard let username = request.username else {
            done(.allow(Grant(owner: first, replacesUsername: true)))
            return
        }
        // Byte for byte: names that look the same may be two users'.
        let isItsOwn = request.isUsernameCertified || names.contains { $0.utf8.elementsEqual(username.utf8) }
        done(isItsOwn ? .allow(Grant()) : .ignore(sawCredentials: true))
    }
}
