package import ConfigSchema

/// Who may connect, and what clients may do.
package struct AccessSettings: Sendable {
    /// Whether unauthenticated clients may connect from other machines.
    package var allowsAnonymous: Bool
    /// Whether new access rules may trust a client id or a user name that no login verifies.
    let allowsUnverifiedNames: Bool
    /// The enabled ones, in the order in which they are asked.
    package var authenticators: [AuthenticatorSettings]
    package var authorization: AuthorizationSettings
    package var listeners: [ListenerAccess] = []
    package var names = ClientNames()
    package var flapping: FlappingSettings
    package let seed: SeedFiles

    /// The types of the entries, also of those that the API adds.
    package let catalogue: AccessCatalogue

    /// Whether `authentication` has entries, enabled or not.
    private let listsAuthenticators: Bool

    /// By listener id: the authenticators that it asks instead.
    package var listenerAuthenticators: [String: [AuthenticatorSettings]] {
        Dictionary(listeners.map { ($0.id, $0.authenticators) }) { first, _ in first }
    }

    /// - Parameter chain: the enabled authenticators of the configuration and of `stored`; nil for one that cannot be
    ///   read or started.
    func logins(chain: [AuthenticatorSettings?], stored: ChainDefinitions) -> [ListenerLogin] {
        let hasEntries = listsAuthenticators || stored.entries[.authentication]?.isEmpty == false
        return listeners.map { ListenerLogin($0, chain: chain, hasEntries: hasEntries) }
    }

    /// Whether a client can get access rules from its authenticator.
    package var grantsRules: Bool {
        (authenticators + listenerAuthenticators.values.joined()).contains(where: \.grantsRules)
    }

    /// The defaults.
    package init() { self.init(root: KeySection(), catalogue: .builtIn) }

    package init(root: KeySection, catalogue: AccessCatalogue) {
        self.catalogue = catalogue
        allowsAnonymous = root.declare(
            "allow_anonymous", .bool, default: false, emqx: .absent,
            doc: "Whether listeners that other machines can reach may accept unauthenticated clients.")
        allowsUnverifiedNames = root.declare(
            "allow_unverified_names", .bool, default: false, emqx: .absent,
            doc: "Whether an access rule may grant access by a client id or user name that no login verifies.")
        authenticators = catalogue.authenticators.list(
            root, doc: "Authenticators, tried in this order. [EMQX authentication]")
        listsAuthenticators = root.values?.node["authentication"]?.items?.isEmpty == false
        authorization = AuthorizationSettings(
            root.group("authorization", doc: "Publish and subscribe permissions. [EMQX authorization]"),
            isConfigured: root.isSet("authorization"), types: catalogue.sources)
        flapping = FlappingSettings(root.group("flapping_detect", doc: "Bans clients that disconnect too often."))
        seed = SeedFiles(
            root.group(
                "seed", doc: "Initial data for a new data directory. Later changes to these files have no effect."))
    }
}

package struct FlappingSettings: Sendable {
    package var isEnabled: Bool
    package var maximumCount: Int
    package var window: Duration
    package var banTime: Duration

    package init(_ keys: KeySection) {
        isEnabled = keys.declare("enable", .bool, default: false, live: true, doc: "Enables flapping detection.")
        maximumCount = keys.declare(
            "max_count", .int(1...1_000_000), default: 15, live: true, doc: "Disconnections per window.")
        window = keys.declare("window_time", .duration, default: .seconds(60), live: true, doc: "The detection window.")
        banTime = keys.declare(
            "ban_time", .duration, default: .seconds(300), live: true, doc: "How long the client is banned.")
    }
}
