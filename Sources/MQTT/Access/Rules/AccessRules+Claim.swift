package import JSONTree

extension AccessRules {
    /// The `acl` of a token or of an HTTP authenticator's answer: a list of rules, or `{pub: […], sub: […], all: […]}`,
    /// which denies what it does not name. [EMQX jwt: acl]
    package init(claim json: JSONValue) throws(AccessRuleError) {
        if let members = json.members {
            self.init(try Self.rules(byAction: members))
        } else {
            try self.init(json, reading: AccessRule.init(claimed:))
        }
        claim = String(decoding: json.encoded(), as: UTF8.self)
    }

    /// The claim `{}`.
    package static let denyingAll = {
        var rules = AccessRules([.denyingAll])
        rules.claim = "{}"
        return rules
    }()

    private static func rules(byAction members: [String: JSONValue]) throws(AccessRuleError) -> [AccessRule] {
        var rules: [AccessRule] = []
        for (action, topics) in members.sorted(by: { $0.key < $1.key }) {
            guard ["pub", "sub", "all"].contains(action) else { throw AccessRuleError("unknown key \"\(action)\"") }
            guard topics != .array([]) else { continue }
            let rule: JSONValue = .object(["permission": .string("allow"), "action": .string(action), "topics": topics])
            rules.append(try AccessRule(claimed: rule))
        }
        return rules + [.denyingAll]
    }
}

extension AccessRule {
    fileprivate init(claimed json: JSONValue) throws(AccessRuleError) {
        try self.init(SubmittedRule(json).stored)
    }
}
