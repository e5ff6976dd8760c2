/// A reason why stored access rules restrict less than they seem to. The raw value is the code in `sluice doctor`.
package enum AccessGap: String, Codable, Sendable, CaseIterable {
    case allowsUnmatched = "no_match_not_set"
    case inactiveRules = "access_rules_inactive"

    package var problem: String {
        switch self {
        case .allowsUnmatched: "The stored authorizers allow whatever matches no rule"
        case .inactiveRules: "The built-in access rules have no effect, since they have no authorizer"
        }
    }

    package var remedy: String {
        switch self {
        case .allowsUnmatched: "set authorization.no_match to deny, or to allow if that is meant"
        case .inactiveRules: "add the source built_in_database, or delete the rules"
        }
    }

    static func all(in definitions: ChainDefinitions, _ configured: AuthorizationSettings, hasRules: Bool) -> [Self] {
        allCases.filter { gap in
            switch gap {
            case .allowsUnmatched: definitions.lacksNoMatch(configured)
            case .inactiveRules: hasRules && definitions.lacksBuiltInSource(configured)
            }
        }
    }
}
