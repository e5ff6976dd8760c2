/// Whether a listener requires a login, and why. Admission, the configuration check, alarms and the API all read this.
package struct ListenerLogin: Sendable {
    package enum State: String, Codable, Sendable, CaseIterable {
        case required
        /// It accepts clients without a login.
        case open
        /// It refuses every client: it has no usable authenticator, and must not be open.
        case closed
    }

    package enum Reason: String, Codable, Sendable, CaseIterable {
        case nodeAuthenticators = "node_authenticators"
        case ownAuthenticators = "own_authenticators"
        case noAuthenticator = "no_authenticator"
        case disabled = "authenticators_disabled"
        case unreadable = "authenticators_unreadable"
        case notAsked = "enable_authn_false"

        package var text: String {
            switch self {
            case .nodeAuthenticators: "it asks the node's authenticators"
            case .ownAuthenticators: "it asks its own authenticators"
            case .noAuthenticator: "there is no authenticator"
            case .disabled: "all authenticators are disabled"
            case .unreadable: "the stored authenticators cannot be read"
            case .notAsked: "it has enable_authn: false"
            }
        }
    }

    package let listener: ListenerAccess
    package let state: State
    package let reason: Reason
    /// Those that can accept a client, in order.
    package let authenticators: [AuthenticatorSettings]

    /// - Parameters:
    ///   - chain: the node's enabled authenticators; nil for one that cannot be read or started.
    ///   - hasEntries: whether the node has any authenticator, enabled or not.
    init(_ listener: ListenerAccess, chain: [AuthenticatorSettings?], hasEntries: Bool) {
        self.listener = listener
        let asked = listener.authenticators.isEmpty ? chain.compactMap { $0 } : listener.authenticators
        authenticators = listener.asksAuthenticators ? asked : []
        reason =
            if !listener.asksAuthenticators {
                .notAsked
            } else if !asked.isEmpty {
                listener.authenticators.isEmpty ? .nodeAuthenticators : .ownAuthenticators
            } else if !chain.isEmpty {
                .unreadable
            } else {
                hasEntries || listener.listsAuthenticators ? .disabled : .noAuthenticator
            }
        state = !authenticators.isEmpty ? .required : listener.mayBeOpen && reason != .unreadable ? .open : .closed
    }

    /// Whether it is open only because it is bound to loopback, so that proxies and web pages must not widen its reach.
    package var isLocalOnly: Bool { state == .open && !listener.allowsAnonymous }

    /// Whether a client certificate is required because nothing else authenticates.
    package var reliesOnCertificate: Bool { state == .open && listener.expectsCertificate }

    /// Why a client is refused although no authenticator is asked; nil if it is accepted.
    package func refusalWithoutLogin(isRemote: Bool, hasCertificate: Bool) -> AuthenticationRefusal? {
        if state == .closed { return .noAuthenticator }
        if isLocalOnly, isRemote { return .remoteWithoutLogin }
        return reliesOnCertificate && !hasCertificate ? .noCertificate : nil
    }

    /// Whether a client's user name may be a secret.
    package var takesTokenAsUsername: Bool {
        authenticators.contains { $0.options.takesTokenAsUsername }
    }
}
