package import Buffers
import Synchronization

/// Who a client is, as authentication left it: what rules compare with. Immutable; shared by a connection, its session
/// and its messages.
package final class ClientAccess: Sendable {
    package let clientID: String
    package let username: String?
    /// The numeric address.
    package let peerHost: String
    package let listenerID: String
    package let certificate: PeerCertificate?
    package let isSuperuser: Bool
    /// Nobody asked who the client is.
    package let isAnonymous: Bool
    /// Rules that came with the client: a token's claim, an HTTP service's answer. Nil for none.
    package let ownRules: AccessRules?
    /// Nil for credentials that do not expire.
    package let expiry: Expiry?
    /// Who the client's session belongs to; nil for nobody in particular.
    package let owner: String?
    /// What regular expressions say of the client's names, by the patterns' numbers. A name that is made for them takes milliseconds, and
    /// one SUBSCRIBE may ask for a hundred thousand decisions.
    private let outcomes = Mutex<[UInt64: Bool?]>([:])
    private static let mostOutcomes = 1024

    package init(
        clientID: String, username: String? = nil, peerHost: String = "", listenerID: String = "",
        certificate: PeerCertificate? = nil, isSuperuser: Bool = false, isAnonymous: Bool = false,
        ownRules: AccessRules? = nil, expiry: Expiry? = nil, owner: String? = nil
    ) {
        self.clientID = clientID
        self.username = username
        self.peerHost = peerHost
        self.listenerID = listenerID
        self.certificate = certificate
        self.isSuperuser = isSuperuser
        self.isAnonymous = isAnonymous
        self.ownRules = ownRules
        self.expiry = expiry
        self.owner = owner
    }

    /// The same client under another client identifier.
    package func called(_ clientID: String) -> ClientAccess {
        ClientAccess(
            clientID: clientID, username: username, peerHost: peerHost, listenerID: listenerID,
            certificate: certificate, isSuperuser: isSuperuser, isAnonymous: isAnonymous, ownRules: ownRules,
            expiry: expiry, owner: owner)
    }

    /// The same client after its credentials have expired: it is no superuser, and if it brought rules it is denied
    /// everything. Dropping the rules instead would lift their restrictions. [EMQX authz: client_info]
    package var expired: ClientAccess {
        ClientAccess(
            clientID: clientID, username: username, peerHost: peerHost, listenerID: listenerID,
            certificate: certificate, isAnonymous: isAnonymous, ownRules: ownRules == nil ? nil : .denyingAll,
            owner: owner)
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

    func value(of placeholder: Template.Placeholder) -> String? {
        switch placeholder {
        case .clientID: clientID
        case .username: username
        case .peerHost: peerHost
        case .commonName: certificate?.commonName
        case .subject: certificate?.subject
        case .listener: listenerID
        case .password, .peerPort, .action, .topic, .qos, .retain, .protocolName: nil
        }
    }
}

package enum AccessAction: String, Sendable, CaseIterable { case publish, subscribe }

/// What a client wants to do; the topic is a topic, or a filter without `$share/…`.
package struct AccessRequest {
    package var action: AccessAction
    package var qos: UInt8
    package var isRetained: Bool
    package var topic: Bytes

    package init(_ action: AccessAction, topic: Bytes, qos: UInt8 = 0, isRetained: Bool = false) {
        self.action = action
        self.topic = topic
        self.qos = qos
        self.isRetained = isRetained
    }
}

/// Who decided, as EMQX names it.
package enum AccessSource: String, Sendable {
    case byDefault = "default"
    case superuser
    case clientInfo = "client_info"
    case file
    case builtIn = "built_in_database"
    case http
    case cache
}

/// What authorization decided, and who did. [EMQX: client.check_authz_complete]
package struct AccessDecision: Sendable {
    package var isAllowed: Bool
    package var source: AccessSource
    /// Nobody has decided: who had to was not there. Holds for this one request, not for the next.
    package var isFailure: Bool

    package init(isAllowed: Bool, source: AccessSource, isFailure: Bool = false) {
        self.isAllowed = isAllowed
        self.source = source
        self.isFailure = isFailure
    }

    /// Where no source has an opinion and none is configured.
    package static let byDefault = AccessDecision(isAllowed: true, source: .byDefault)

    package var text: StaticString { isAllowed ? "allow" : "deny" }
}
