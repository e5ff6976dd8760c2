package import Buffers

package enum AccessAction: String, Sendable, CaseIterable { case publish, subscribe }

/// What a client wants to do; the topic is a topic, or a filter without `$share/…`.
package struct AccessRequest {
    package var action: AccessAction
    package var qos: UInt8
    package var isRetained: Bool
    package var topic: Bytes
    /// See ``AuthorizationSettings/matchesDollar``.
    private(set) var mayMatchDollar: Bool?

    package init(_ action: AccessAction, topic: Bytes, qos: UInt8 = 0, isRetained: Bool = false) {
        self.action = action
        self.topic = topic
        self.qos = qos
        self.isRetained = isRetained
    }

    /// Whether it subscribes to the broker's own topics. No filter that begins with a wildcard does. [MQTT-4.7.2-1]
    package var readsSystem: Bool { topic.starts(with: "$SYS/".utf8) && action == .subscribe }

    func matchingDollar(_ mayMatch: Bool?) -> AccessRequest {
        var request = self
        request.mayMatchDollar = mayMatch
        return request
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
    case postgresql
    case cache
    case mysql
    case redis
}

/// What authorization decided, and who did. [EMQX: client.check_authz_complete]
package struct AccessDecision: Sendable {
    package var isAllowed: Bool
    package var source: AccessSource
    /// Nobody has decided: who had to was not there. Holds for this one request, not for the next.
    package var isFailure: Bool
    /// The source that has decided, also if the decision comes from the cache.
    package let origin: AccessSource
    /// The index of that source in its chain; nil if it is not in one.
    let link: UInt16?

    package init(isAllowed: Bool, source: AccessSource, isFailure: Bool = false, link: Int? = nil) {
        origin = source
        self.link = link.flatMap { UInt16(exactly: $0) }
        self.isAllowed = isAllowed
        self.source = source
        self.isFailure = isFailure
    }

    /// Where no source has an opinion and none is configured.
    package static let byDefault = AccessDecision(isAllowed: true, source: .byDefault)

    package var text: StaticString { isAllowed ? "allow" : "deny" }

    /// Why a denied request was denied, for operators.
    package var denialReason: String {
        guard !isFailure else { return "an authorizer gave no decision" }
        return switch origin {
        case .byDefault: "no access rule allows it"
        case .clientInfo: "the rules of the client's login deny it"
        default: "the authorizer \(origin.rawValue) denies it"
        }
    }
}
