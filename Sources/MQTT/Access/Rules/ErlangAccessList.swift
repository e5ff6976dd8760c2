import ConfigSchema
package import EMQXSyntax

/// Reads the rules of EMQX's `acl.conf`.
package enum ErlangAccessList {
    package static let syntax = "a rule must be {allow | deny, Who, Action, Topics} or {allow | deny, all}"

    /// - Throws: for a rule that Sluice cannot express, since skipping it could allow more.
    static func rules(in source: SourceFile) throws(AccessFailure) -> AccessRules {
        let terms: [(term: ErlangTerm, place: Place)]
        do { terms = try ErlangTerm.parse(source) } catch {
            throw AccessFailure("the access list: \((error as? ImportFailure)?.problem.headline ?? "\(error)")")
        }
        var rules: [Setting] = []
        for (term, place) in terms where !matchesNothing(term) {
            guard let rule = rule(term) else {
                let reason =
                    "the rule has an unsupported condition or placeholder; sluice import emqx converts the other rules"
                throw AccessFailure("\(place): \(permission(of: term) == nil ? syntax : reason)")
            }
            rules.append(rule)
        }
        var list = try AccessFile.rules(Setting.list(rules).node, name: source.name).rules
        for index in list.indices { list[index].inheritsDollar = true }
        return AccessRules(list)
    }

    /// `allow` or `deny`; nil for a term that is not a rule.
    package static func permission(of term: ErlangTerm) -> String? {
        guard case .tuple(let parts) = term, case .atom(let name)? = parts.first else { return nil }
        return AccessRule.Permission(rawValue: name)?.rawValue
    }

    /// Whether it is a rule without topics.
    package static func matchesNothing(_ term: ErlangTerm) -> Bool {
        if case .tuple(let parts) = term, permission(of: term) != nil {
            parts.count == 4 && parts[3] == .list([])
        } else {
            false
        }
    }

    /// - Parameter widens: whether a part that cannot be converted matches everything.
    /// - Returns: the rule in the syntax of YAML access lists; nil if it cannot be converted.
    package static func rule(_ term: ErlangTerm, widens: Bool = false) -> Setting? {
        guard let permission = permission(of: term), case .tuple(let parts) = term else { return nil }
        var rule = Setting.map(["permission": .text(permission)])
        if parts.count == 2, parts[1] == .atom("all") { return rule }
        guard parts.count == 4 else { return nil }
        for keys in [who(parts[1]), action(parts[2]), topics(parts[3], widens: widens)] {
            if let keys, isValid(keys) {
                rule.merge(keys)
            } else if !widens {
                return nil
            }
        }
        // In a rule that denies, a placeholder's value may be a wildcard.
        let wildcards = permission == "deny" ? ["#", "+", "${"] : ["#", "+"]
        if rule["topics"]?.items.contains(where: { wildcards.contains(where: $0.text.hasPrefix) }) == true {
            rule["match_dollar"] = .flag(true)
        }
        return rule
    }

    private static func isValid(_ keys: Setting) -> Bool {
        var rule = keys
        rule["permission"] = .text("deny")
        return (try? AccessFile.rules(Setting.list([rule]).node, name: "acl.yaml")) != nil
    }

    private static func who(_ term: ErlangTerm) -> Setting? {
        term == .atom("all") ? .map() : condition(term).map { .map(["who": $0]) }
    }

    private static func condition(_ term: ErlangTerm) -> Setting? {
        if term == .atom("all") { return .text("all") }
        if case .tuple(let parts) = term, parts.count == 3, parts[0] == .atom("client_attr"),
            let name = string(parts[1])?.text
        {
            let value = string(parts[2]) ?? pattern(parts[2]).map { .map(["re": $0]) }
            return value.map { .nested(["client_attr", name], $0) }
        }
        guard case .tuple(let parts) = term, parts.count == 2, case .atom(let name) = parts[0] else { return nil }
        let key = ["user": "username", "client": "clientid", "ipaddrs": "ipaddr"][name] ?? name
        switch (key, parts[1]) {
        case ("username", .string(let text)), ("clientid", .string(let text)), ("ipaddr", .string(let text)):
            return .map([key: .text(text)])
        case ("username", .tuple), ("clientid", .tuple): return pattern(parts[1]).map { .map([key + "_re": $0]) }
        case ("ipaddr", .list(let items)): return list(items, string).map { .map([key: $0]) }
        case ("and", .list(let items)), ("or", .list(let items)): return list(items, condition).map { .map([key: $0]) }
        default: return nil
        }
    }

    private static func action(_ term: ErlangTerm) -> Setting? {
        if case .atom(let name) = term { return name == "all" ? .map() : .map(["action": .text(name)]) }
        guard case .tuple(let parts) = term, parts.count == 2, case .atom = parts[0], var keys = action(parts[0]),
            case .list(let options) = parts[1]
        else { return nil }
        var levels: [ErlangTerm] = []
        var retain: String?
        for option in options {
            guard case .tuple(let pair) = option, pair.count == 2 else { return nil }
            switch (pair[0], pair[1]) {
            case (.atom("qos"), .list(let items)) where !items.isEmpty: levels += items
            // Erlang stores a list of small numbers like a text.
            case (.atom("qos"), .string(let bytes)) where !bytes.isEmpty: levels += bytes.utf8.map { .atom("\($0)") }
            case (.atom("qos"), .atom): levels.append(pair[1])
            // EMQX reads the first.
            case (.atom("retain"), .atom(let flag)) where flag == "all" || Bool(flag) != nil: retain = retain ?? flag
            default: return nil
            }
        }
        guard let qos = list(levels, number) else { return nil }
        if let flag = retain.flatMap({ Bool($0) }) { keys["retain"] = .flag(flag) }
        keys["qos"] = qos.unlessBlank
        return keys
    }

    private static func topics(_ term: ErlangTerm, widens: Bool) -> Setting? {
        if term == .atom("all") { return .map() }
        guard case .list(let items) = term else { return topics(.list([term]), widens: widens) }
        let filters = list(items) { item in
            if case .tuple(let pair) = item, pair.count == 2, pair[0] == .atom("eq") {
                return string(pair[1]).map { .map(["eq": $0]) }
            }
            guard let filter = string(item).map(escapingPlaceholders) else { return nil }
            guard widens, !isValid(.map(["topics": .list([filter])])) else { return filter }
            // A value may have slashes, so everything from the first placeholder on is denied.
            let levels = filter.text.split(separator: "/", omittingEmptySubsequences: false)
            return .text((levels.prefix { !$0.contains("${") } + ["#"]).joined(separator: "/"))
        }
        return filters.map { .map(["topics": $0]) }
    }

    /// In a topic, EMQX fills in only these; any other placeholder is text.
    private static func escapingPlaceholders(_ filter: Setting) -> Setting {
        .text(
            filter.text.replacing(/\$\{(\.?([A-Za-z0-9_]+)[A-Za-z0-9_.]*)\}/) { match in
                ["username", "clientid", "cert_common_name", "zone", "client_attrs"].contains(match.2)
                    ? String(match.0) : "${$}{\(match.1)}"
            })
    }

    private static func string(_ term: ErlangTerm) -> Setting? {
        if case .string(let text) = term { .text(text) } else { nil }
    }

    private static func pattern(_ term: ErlangTerm) -> Setting? {
        if case .tuple(let pair) = term, pair.count == 2, pair[0] == .atom("re") { string(pair[1]) } else { nil }
    }

    private static func number(_ term: ErlangTerm) -> Setting? {
        if case .atom(let text) = term, let number = Int(text) { Setting(.word, text: "\(number)") } else { nil }
    }

    /// Nil unless every item converts.
    private static func list(_ items: [ErlangTerm], _ convert: (ErlangTerm) -> Setting?) -> Setting? {
        let converted = items.compactMap(convert)
        return converted.count == items.count ? .list(converted) : nil
    }
}
