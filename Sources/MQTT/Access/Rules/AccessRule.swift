import ConfigSchema

/// One line of an access list: who may or may not do what with which topics. [EMQX acl.conf]
package struct AccessRule: Sendable {
    package enum Permission: String, Sendable { case allow, deny }

    indirect enum Who: Sendable {
        case all
        case username(String)
        case usernameMatches(AccessPattern)
        case clientID(String)
        case clientIDMatches(AccessPattern)
        case attribute(name: String, value: String)
        case attributeMatches(name: String, AccessPattern)
        case addresses([AddressRange])
        case and([Who])
        case or([Who])

        /// - Parameter unclear: what counts where a regular expression gives up.
        func matches(_ client: ClientAccess, unclear: Bool) -> Bool {
            switch self {
            case .all: true
            case .username(let name): client.username.map { $0.utf8.elementsEqual(name.utf8) } ?? false
            case .usernameMatches(let pattern): client.username.map { client.matches(pattern, $0) ?? unclear } ?? false
            case .clientID(let name): client.clientID.utf8.elementsEqual(name.utf8)
            case .clientIDMatches(let pattern): client.matches(pattern, client.clientID) ?? unclear
            case .attribute(let name, let value): client.attributes[name]?.utf8.elementsEqual(value.utf8) ?? false
            case .attributeMatches(let name, let pattern):
                client.attributes[name].map { client.matches(pattern, $0) ?? unclear } ?? false
            case .addresses(let ranges): ranges.contains { $0.contains(host: client.peerHost) }
            case .and(let parts): parts.allSatisfy { $0.matches(client, unclear: unclear) }
            case .or(let parts): parts.contains { $0.matches(client, unclear: unclear) }
            }
        }
    }

    package let permission: Permission
    let who: Who
    /// Nil: both.
    let action: AccessAction?
    /// A bit for each QoS.
    let qos: UInt8
    /// Nil: whether or not. Of PUBLISH only: what it says does not matter to a SUBSCRIBE. [EMQX authz rule: retain]
    let retain: Bool?
    /// Empty: all topics.
    let topics: [TopicPattern]
    /// Whether its syntax has no `match_dollar`, so that ``AuthorizationSettings/matchesDollar`` decides what it allows.
    package var inheritsDollar = false

    static let denyingAll = AccessRule(
        permission: .deny, who: .all, action: nil, qos: 7, retain: nil, topics: [])

    package func applies(_ client: ClientAccess, _ request: AccessRequest) -> Bool {
        guard action == nil || action == request.action, qos >> request.qos & 1 == 1,
            retain == nil || request.action == .subscribe || retain == request.isRetained,
            who.matches(client, unclear: permission == .deny)
        else { return false }
        if topics.isEmpty { return true }
        let mayMatchDollar = request.mayMatchDollar ?? !inheritsDollar
        return permission == .allow
            ? topics.contains { $0.covers(request.topic, for: client, mayMatchDollar: mayMatchDollar) }
            : topics.contains { $0.overlaps(request.topic, for: client) }
    }
}

/// Rules in their order: the first that applies decides.
package struct AccessRules: Sendable {
    package let rules: [AccessRule]
    /// The JSON that they were read from, when they came with a client; else empty.
    package internal(set) var claim = ""

    package init(_ rules: [AccessRule]) { self.rules = rules }

    /// Whether it is allowed; nil when no rule applies.
    package func decide(_ client: ClientAccess, _ request: AccessRequest) -> Bool? {
        firstMatch(client, request).map { rules[$0].permission == .allow }
    }

    func firstMatch(_ client: ClientAccess, _ request: AccessRequest) -> Int? {
        rules.firstIndex { $0.applies(client, request) }
    }
}
