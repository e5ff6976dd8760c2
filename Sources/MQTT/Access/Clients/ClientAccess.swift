import Synchronization

/// Who a client is, as authentication left it: what rules compare with. Immutable; shared by a connection, its session
/// and its messages.
package final class ClientAccess: Sendable {
    package let clientID: String
    package let username: String?
    /// The numeric address.
    package let peerHost: String
    /// Whether a proxy has said that the client is on another machine, whatever ``peerHost`` is. It is not stored.
    let isProxiedFromRemote: Bool
    package let listenerID: String
    package let certificate: PeerCertificate?
    package let isSuperuser: Bool
    /// Nobody asked who the client is.
    package let isAnonymous: Bool
    /// Whether it has logged in as the built-in user or the user of a password file that ``owner`` names.
    package let isLocalUser: Bool
    /// Rules that came with the client: a token's claim, an HTTP service's answer. Nil for none.
    package let ownRules: AccessRules?
    /// Nil for credentials that do not expire.
    package let expiry: Expiry?
    /// Who the client's session belongs to; nil for nobody in particular.
    package let owner: String?
    package let attributes: ClientAttributes
    /// The prefix of its topics; empty for none.
    package let mountpoint: String
    /// What regular expressions say of the client's names, by the patterns' numbers. A name that is made for them takes milliseconds, and
    /// one SUBSCRIBE may ask for a hundred thousand decisions.
    private let outcomes = Mutex<[UInt64: Bool?]>([:])
    private static let mostOutcomes = 1024

    package init(
        clientID: String, username: String? = nil, peerHost: String = "", listenerID: String = "",
        certificate: PeerCertificate? = nil, isSuperuser: Bool = false, isAnonymous: Bool = false,
        isLocalUser: Bool = false, ownRules: AccessRules? = nil, expiry: Expiry? = nil, owner: String? = nil,
        attributes: ClientAttributes = ClientAttributes(), mountpoint: String = "", isProxiedFromRemote: Bool = false
    ) {
        self.clientID = clientID
        self.username = username
        self.peerHost = peerHost
        self.isProxiedFromRemote = isProxiedFromRemote
        self.listenerID = listenerID
        self.certificate = certificate
        self.isSuperuser = isSuperuser
        self.isAnonymous = isAnonymous
        self.isLocalUser = isLocalUser
        self.ownRules = ownRules
        self.expiry = expiry
        self.owner = owner
        self.attributes = attributes
        self.mountpoint = mountpoint
    }

    /// The same client with the given values replaced.
    package func with(
        clientID: String? = nil, isSuperuser: Bool? = nil, mountpoint: String? = nil,
        attributes: ClientAttributes? = nil, expiry: Expiry? = nil, isProxiedFromRemote: Bool? = nil
    ) -> ClientAccess {
        ClientAccess(
            clientID: clientID ?? self.clientID, username: username, peerHost: peerHost, listenerID: listenerID,
            certificate: certificate, isSuperuser: isSuperuser ?? self.isSuperuser, isAnonymous: isAnonymous,
            isLocalUser: isLocalUser, ownRules: ownRules, expiry: expiry ?? self.expiry, owner: owner,
            attributes: attributes ?? self.attributes,
            mountpoint: mountpoint ?? self.mountpoint,
            isProxiedFromRemote: isProxiedFromRemote ?? self.isProxiedFromRemote)
    }

    /// The same client after its credentials have expired: it is no superuser, and if it brought rules it is denied
    /// everything. Dropping the rules instead would lift their restrictions. [EMQX authz: client_info]
    package var expired: ClientAccess {
        ClientAccess(
            clientID: clientID, username: username, peerHost: peerHost, listenerID: listenerID,
            certificate: certificate, isAnonymous: isAnonymous, ownRules: ownRules == nil ? nil : .denyingAll,
            owner: owner, attributes: attributes, mountpoint: mountpoint, isProxiedFromRemote: isProxiedFromRemote)
    }

    /// - Parameter name: the client's that the pattern is for, always the same.
    /// - Returns: nil where the pattern gives up.
    func matches(_ pattern: AccessPattern, _ name: String) -> Bool? {
        if let known = outcomes.withLock({ $0[pattern.number] }) { return known }
        let found = pattern.matches(name)
        outcomes.withLock { outcomes in
            // Of rules that are in force no more.
            if outcomes.count >= Self.mostOutcomes { outcomes = [:] }
            outcomes.updateValue(found, forKey: pattern.number)
        }
        return found
    }

    package func value(of placeholder: AccessTemplate.Placeholder) -> String? {
        switch placeholder {
        case .clientID: clientID
        case .username: username
        case .peerHost: peerHost
        case .commonName: certificate?.commonName
        case .subject: certificate?.subject
        case .listener: listenerID
        case .mountpoint: mountpoint
        case .attribute(let name): attributes[name]
        case .password, .peerPort, .action, .access, .topic, .qos, .retain, .protocolName: nil
        }
    }
}
