/// A root `webhooks` or `archive` entry becomes a rule and an action with generated ids. People are shown the entry's name,
/// which all commands accept; JSON, metrics and alarm names have the ids.
package enum ShortForm: String, CaseIterable {
    case webhook, archive

    /// What the rule's id has after the name.
    package var suffix: String { self == .webhook ? "_WH_D" : "_AR_D" }

    /// Replaces the generated ids in an id or a message: `http:orders_WH_D~1` and `orders_WH_D` with `orders`, and
    /// `rule:orders_WH_D` with `webhook:orders`.
    package static func naming(_ text: String) -> String {
        guard allCases.contains(where: { text.utf8.firstRange(of: $0.suffix.utf8) != nil }) else { return text }
        return text.replacing(#/(?:(\w+):)?([\w-]+)(_WH_D|_AR_D)(?:~1)?(?![\w~@-])/#) { match in
            guard match.1 == "rule", let form = allCases.first(where: { $0.suffix == match.3 }) else {
                return "\(match.2)"
            }
            return "\(form.rawValue):\(match.2)"
        }
    }
}
