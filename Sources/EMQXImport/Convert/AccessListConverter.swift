import Access
import EMQXSyntax

/// Converts the rules of an `acl.conf`. Of the rules that Sluice cannot express, one that allows is left out, and one
/// that denies is widened until it can. [EMQX acl.conf]
struct AccessListConverter {
    let draft: Draft

    func convert(_ terms: [(term: ErlangTerm, place: Place)]) -> [Setting] {
        var rules: [Setting] = []
        for (index, (term, place)) in terms.enumerated() {
            let object = "\(draft.object).rules.\(index + 1)"
            guard case .tuple(let parts) = term, case .atom(let permission)? = parts.first,
                permission == "allow" || permission == "deny"
            else {
                draft.blockers.append("\(place): a rule is {allow | deny, Who, Action, Topics} or {allow | deny, all}.")
                continue
            }
            // A rule without topics matches nothing.
            if parts.count == 4, parts[3] == .list([]) { continue }
            if let rule = Self.rule(permission, parts, widens: false) {
                rules.append(rule)
            } else if permission == "deny" {
                rules.append(Self.rule(permission, parts, widens: true) ?? .map(["permission": .text("deny")]))
                draft.context.report.add(
                    object, .changed, "\(Self.unsupported) It denies more than in EMQX.", at: place)
            } else {
                draft.omit(
                    "rules.\(index + 1)", "\(Self.unsupported) Match by user name, client id or address.", at: place)
            }
        }
        return rules
    }

    private static let unsupported = "Sluice lacks one of its conditions or placeholders, such as client attributes."

    /// - Parameter widens: whether a part that cannot be converted matches everything.
    private static func rule(_ permission: String, _ parts: [ErlangTerm], widens: Bool) -> Setting? {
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
        guard case .tuple(let parts) = term, parts.count == 2, case .atom(let name) = parts[0] else { return nil }
        let key = ["user": "username", "client": "clientid", "ipaddrs": "ipaddr"][name] ?? name
        switch (key, parts[1]) {
        case ("username", .string(let text)), ("clientid", .string(let text)), ("ipaddr", .string(let text)):
            return .map([key: .text(text)])
        case ("username", .tuple(let pair)), ("clientid", .tuple(let pair)):
            guard pair.count == 2, pair[0] == .atom("re") else { return nil }
            return string(pair[1]).map { .map([key + "_re": $0]) }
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
        for option in options {
            guard case .tuple(let pair) = option, pair.count == 2 else { return nil }
            switch (pair[0], pair[1]) {
            case (.atom("qos"), .list(let items)) where !items.isEmpty: levels += items
            case (.atom("qos"), .atom): levels.append(pair[1])
            case (.atom("retain"), .atom("all")): break
            case (.atom("retain"), .atom(let flag)) where Bool(flag) != nil: keys["retain"] = .flag(flag == "true")
            default: return nil
            }
        }
        guard let qos = list(levels, number) else { return nil }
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
            guard widens, let filter = string(item), !isValid(.map(["topics": .list([filter])])) else {
                return string(item)
            }
            // A value may have slashes, so everything from the first placeholder on is denied.
            let levels = filter.text.split(separator: "/", omittingEmptySubsequences: false)
            return .text((levels.prefix { !$0.contains("${") } + ["#"]).joined(separator: "/"))
        }
        return filters.map { .map(["topics": $0]) }
    }

    private static func string(_ term: ErlangTerm) -> Setting? {
        if case .string(let text) = term { .text(text) } else { nil }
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
