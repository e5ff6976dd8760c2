/// What a ``TLSContext`` is made from.
package struct TLSSettings: Sendable {
    package enum Role: Sendable { case server, client }

    package enum Version: Comparable, Sendable { case v12, v13 }

    /// Who may sign the peer's certificate.
    package enum Trust: Sendable {
        /// A server asks for no certificate, and a client accepts any.
        case unverified
        /// The system's root authorities.
        case system
        /// A chain must end in a root among these.
        case roots([Certificate])
        /// A chain may end in any of the anchors, root or not. The peer need not send the `intermediates` below them.
        case anchors([Certificate], intermediates: [Certificate] = [])
    }

    package let role: Role
    /// A server needs one.
    package var identity: TLSIdentity?
    package var trust: Trust
    package var versions = Version.v12...Version.v13
    /// What a client offers with ALPN: names of 1 to 255 bytes.
    package var applicationProtocols: [String] = []

    // The rest concerns servers.

    /// Whether a server that verifies clients refuses one without a certificate.
    package var requiresClientCertificate = true
    package var prefersOwnCipherOrder = true
    package var resumesSessions = false
    /// The contexts for clients that ask for a name, by lower-case name or `*.domain`.
    package var serverNames: [String: TLSContext] = [:]

    package init(_ role: Role, identity: TLSIdentity?, trust: Trust) {
        self.role = role
        self.identity = identity
        self.trust = trust
    }
}
