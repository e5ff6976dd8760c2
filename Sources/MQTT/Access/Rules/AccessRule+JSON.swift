import ConfigSchema
package import JSONTree

extension AccessRule {
    private static let keys: Set<String> = [
        "permission", "who", "action", "topic", "topics", "qos", "retain", "match_dollar", "username", "username_re",
        "clientid",
        "clientid_re", "client_attr", "ipaddr", "ipaddrs", "and", "or",
    ]

    /// A rule as YAML and JSON write it:
    ///
    /// ```
    /// {permission: allow, who: {username: app}, action: publish, qos: [0, 1], retain: false, topics: ["a/${clientid}/#"]}
    /// ```
    ///
    /// `username`, `clientid`, `ipaddr` and their like may also stand in the rule itself. [EMQX authz rule]
    /// - Throws: what is wrong with it; a key that is not known might have been a condition.
    package init(_ json: JSONValue) throws(AccessRuleError) {
        guard let members = json.members else { throw AccessRuleError("a rule must be a mapping with \"permission\"") }
        if let unknown = members.keys.sorted().first(where: { !Self.keys.contains($0) && !$0.hasPrefix("x-") }) {
            throw AccessRuleError("unknown key \"\(unknown)\"")
        }
        guard let permission = members["permission"]?.string.flatMap(Permission.init) else {
            throw AccessRuleError("\"permission\" must be allow or deny")
        }
        self.permission = permission
        action = try Self.action(members["action"])
        qos = try Self.qos(members["qos"])
        retain = try Self.retain(members["retain"])
        guard let matchesDollar = (members["match_dollar"] ?? false).boolean else {
            throw AccessRuleError("\"match_dollar\" must be true or false")
        }
        topics = try Self.topics(members["topics"], members["topic"], matchesDollar: matchesDollar)
        var conditions = try Self.conditions(members.filter { $0.key != "who" })
        if let who = members["who"] { conditions.append(try Self.who(who)) }
        who = conditions.isEmpty ? .all : conditions.count == 1 ? conditions[0] : .and(conditions)
    }

    private static func action(_ json: JSONValue?) throws(AccessRuleError) -> AccessAction? {
        switch json?.string {
        case nil where json == nil: return nil
        case "all", "pubsub": return nil
        case "pub": return .publish
        case "sub": return .subscribe
        case let text?:
            if let action = AccessAction(rawValue: text) { return action }
        case nil: break
        }
        throw AccessRuleError("\"action\" must be publish, subscribe or all")
    }

    private static func qos(_ json: JSONValue?) throws(AccessRuleError) -> UInt8 {
        guard let json, json != .null else { return 7 }
        var levels: [JSONValue] = json.items ?? [json]
        if let text = json.string { levels = text.split(separator: ",").map { .string(String($0)) } }
        var mask: UInt8 = 0
        for level in levels {
            let trimmed = level.string.flatMap { Int64($0.filter { $0 != " " }) }
            guard let number = level.seconds ?? trimmed, (0...2).contains(number) else {
                throw AccessRuleError("\"qos\" must be 0, 1, 2 or a list of them")
            }
            mask |= 1 << UInt8(number)
        }
        guard mask != 0 else { throw AccessRuleError("\"qos\" is an empty list") }
        return mask
    }

    private static func retain(_ json: JSONValue?) throws(AccessRuleError) -> Bool? {
        switch json {
        case nil, .null, .string("all"): return nil
        case .boolean(let value): return value
        case .string("true"), .string("1"), .integer(1): return true
        case .string("false"), .string("0"), .integer(0): return false
        default: throw AccessRuleError("\"retain\" must be true, false or all")
        }
    }

    private static func topics(_ many: JSONValue?, _ one: JSONValue?, matchesDollar: Bool) throws(AccessRuleError)
        -> [TopicPattern]
    {
        guard many == nil || one == nil else { throw AccessRuleError("use either \"topic\" or \"topics\"") }
        guard let json = many ?? one else { return [] }
        if json == .string("all") { return [] }
        let items = json.items ?? [json]
        guard !items.isEmpty else { throw AccessRuleError("\"topics\" is an empty list; omit it for all topics") }
        var patterns: [TopicPattern] = []
        for item in items {
            if let text = item.string {
                patterns.append(try TopicPattern(text, matchesDollar: matchesDollar))
            } else if let text = item["eq"]?.string {
                patterns.append(try TopicPattern("eq \(text)"))
            } else {
                throw AccessRuleError("a topic must be a string or {eq: text}")
            }
        }
        return patterns
    }

    private static func who(_ json: JSONValue) throws(AccessRuleError) -> Who {
        if json == .string("all") { return .all }
        guard let members = json.members, !members.isEmpty else {
            throw AccessRuleError("\"who\" must be all, or a mapping such as {username: app}")
        }
        let known: Set<String> = [
            "username", "user", "username_re", "clientid", "client", "clientid_re", "client_attr", "ipaddr", "ipaddrs",
            "and", "or",
        ]
        if let unknown = members.keys.sorted().first(where: { !known.contains($0) }) {
            throw AccessRuleError("unknown key \"\(unknown)\" in \"who\"")
        }
        let parts = try conditions(members)
        return parts.count == 1 ? parts[0] : .and(parts)
    }

    private static func conditions(_ members: [String: JSONValue]) throws(AccessRuleError) -> [Who] {
        var parts: [Who] = []
        for (key, value) in members.sorted(by: { $0.key < $1.key }) {
            switch key {
            case "username", "user": parts.append(try named(key, value, { .username($0) }, { .usernameMatches($0) }))
            case "clientid", "client": parts.append(try named(key, value, { .clientID($0) }, { .clientIDMatches($0) }))
            case "username_re": parts.append(.usernameMatches(try AccessPattern(try text(key, value))))
            case "clientid_re": parts.append(.clientIDMatches(try AccessPattern(try text(key, value))))
            case "client_attr":
                guard let attributes = value.members, !attributes.isEmpty else {
                    throw AccessRuleError("\"client_attr\" must be a mapping such as {group: sensors}")
                }
                for (name, value) in attributes.sorted(by: { $0.key < $1.key }) {
                    parts.append(
                        try named(
                            name, value, { .attribute(name: name, value: $0) }, { .attributeMatches(name: name, $0) }))
                }
            case "ipaddr", "ipaddrs":
                var ranges: [AddressRange] = []
                for item in value.items ?? [value] { ranges.append(try AddressRange(rule: try text(key, item))) }
                parts.append(.addresses(ranges))
            case "and", "or":
                guard let items = value.items, !items.isEmpty else {
                    throw AccessRuleError("\"\(key)\" must be a list")
                }
                var inner: [Who] = []
                for item in items { inner.append(try who(item)) }
                parts.append(key == "and" ? .and(inner) : .or(inner))
            default: continue
            }
        }
        return parts
    }

    /// `{username: x}`, or `{username: {re: ^x}}`.
    private static func named(
        _ key: String, _ value: JSONValue, _ equal: (String) -> Who, _ matches: (AccessPattern) -> Who
    ) throws(AccessRuleError) -> Who {
        if let pattern = value["re"] { return matches(try AccessPattern(try text(key, pattern))) }
        return equal(try text(key, value))
    }

    private static func text(_ key: String, _ value: JSONValue) throws(AccessRuleError) -> String {
        switch value {
        case .string(let text): return text
        case .integer(let number): return "\(number)"
        default: throw AccessRuleError("\"\(key)\" must be a string")
        }
    }
}

extension AccessRules {
    /// A list of rules; what is wrong names the rule by its number, from 1.
    package init(_ json: JSONValue) throws(AccessRuleError) {
        try self.init(json, reading: AccessRule.init(_:))
    }

    init(_ json: JSONValue, reading rule: (JSONValue) throws(AccessRuleError) -> AccessRule) throws(AccessRuleError) {
        guard let items = json.items else { throw AccessRuleError("rules must be a list") }
        var rules: [AccessRule] = []
        for (index, item) in items.enumerated() {
            do throws(AccessRuleError) { rules.append(try rule(item)) } catch {
                throw AccessRuleError("rule \(index + 1): \(error)")
            }
        }
        self.init(rules)
    }
}
