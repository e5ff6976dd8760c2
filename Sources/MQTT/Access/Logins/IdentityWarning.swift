/// A rule or an authorization source that grants access by a client id or a user name that no login binds.
package struct IdentityWarning: Codable, Sendable, CustomStringConvertible {
    package enum Name: String, Codable, Sendable, CaseIterable {
        case clientID = "clientid"
        case username

        var other: Name { self == .clientID ? .username : .clientID }
        var placeholder: AccessTemplate.Placeholder { self == .clientID ? .clientID : .username }
    }

    /// The type of the authorization source, or `mountpoint`.
    package let source: String
    /// The rule or source in words: `rule 2 of acl.yaml`.
    package let place: String
    /// The rule's number in its list, from 1; nil for a query or a request.
    package let rule: Int?
    /// What it trusts.
    package let name: Name
    /// Where clients choose that name freely.
    package let listeners: [String]
    /// Whether one of those requires no login at all.
    package let needsLogin: Bool
    /// Whether the rule could use the client's other name instead.
    package let hasAlternative: Bool
    /// Each binds the name.
    package let settings: [String]
    package private(set) var message = ""
    /// It identifies the rule or source, wherever that stands in its list.
    private var identity = ""

    private enum CodingKeys: String, CodingKey {
        case source, place, rule, name, listeners, needsLogin, hasAlternative, settings, message
    }

    package var description: String { message }

    /// The message without the place, which may hold a user's text.
    package var advice: String {
        let noun = name == .clientID ? "client id" : "user name"
        return "trusts the \(noun), which clients choose freely on \(listeners.joined(separator: ", ")); "
            + (needsLogin ? "require a login, and " : "")
            + (hasAlternative ? "use ${\(name.other.rawValue)} instead, or " : "")
            + "bind the \(noun) to the login with \(settings.joined(separator: " or "))"
    }

    /// The next step for a user who cannot follow the ``advice``.
    package static let waiver = "to accept that risk, write \"allow_unverified_names: true\" in the configuration"

    /// Refuses a change that adds warnings. Those that were there before belong to stored rules, which keep working.
    static func refuse(_ warnings: [Self], beyond earlier: [Self]) throws(AccessFailure) {
        let known = Set(earlier.map(\.identity))
        guard let added = warnings.first(where: { !known.contains($0.identity) }) else { return }
        throw AccessFailure("\(added)\nNext: change the rule or the login; \(waiver)")
    }

    init(_ unbound: UnboundName, source: String, place: String, rule: Int? = nil, identity: String? = nil) {
        self.identity = identity ?? "\(place) \(unbound.name.rawValue)"
        self.source = source
        self.place = place
        self.rule = rule
        name = unbound.name
        listeners = unbound.listeners
        needsLogin = unbound.needsLogin
        hasAlternative = unbound.isOtherBound
        settings = unbound.settings
        message = "\(place) \(advice)"
    }
}
