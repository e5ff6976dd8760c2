/// A root `webhooks` or `archive` entry becomes a rule and an action with generated ids. People are shown the entry's name,
/// which all commands accept; JSON, metrics and alarm names have the ids.
package enum ShortForm: String, CaseIterable {
    case webhook, archive

    /// What the rule's id has after the name.
    package var suffix: String { self == .webhook ? "_WH_D" : "_AR_D" }

    /// Replaces the generated ids in an id or a message: `http:orders_WH_D~1` and `orders_WH_D` with `orders`, and
    /// `rule:orders_WH_D` with `webhook:orders`. An id in single quotes is part of a command to copy, and stays, since
    /// a name may be ambiguous.
    package static func naming(_ text: String) -> String {
        guard allCases.contains(where: { text.utf8.firstRange(of: $0.suffix.utf8) != nil }) else { return text }
        return text.replacing(#/(?:(\w+):)?([\w-]+)(_WH_D|_AR_D)(?:~1)?(?![\w~@'-])/#) { match in
            guard match.1 == "rule", let form = allCases.first(where: { $0.suffix == match.3 }) else {
                return "\(match.2)"
            }
            return "\(form.rawValue):\(match.2)"
        }
    }

    /// How to list these rules or sinks: by their names, except where another one has that name too.
    package static func naming(among ids: [String]) -> (String) -> String {
        let names = Dictionary(grouping: Set(ids)) { naming($0).split(separator: ":").last?.prefix { $0 != "~" } }
        return { names[Substring(naming($0))]?.count == 1 ? naming($0) : $0 }
    }
}
