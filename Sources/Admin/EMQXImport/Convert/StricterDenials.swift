import Access
import EMQXSyntax

/// Finds the subscriptions that EMQX grants and Sluice refuses. EMQX checks only the filter's text against a rule that
/// denies, so `site/#` receives the messages of a denied `site/lab/#`. Sluice refuses a filter that overlaps a denial.
struct StricterDenials {
    private struct Rule {
        let number: Int
        let setting: Setting
        let place: Place

        var allows: Bool { setting["permission"]?.text == "allow" }
        /// Without the `eq` ones.
        var filters: [String] { setting["topics"]?.items.filter(\.isScalar).map(\.text) ?? [] }
    }

    /// Each pair of rules is compared, so only the first are.
    private static let maxRules = 300

    private var rules: [Rule] = []

    mutating func add(_ rule: Setting, number: Int, at place: Place) {
        guard rules.count < Self.maxRules, rule["action"]?.text != "publish" else { return }
        rules.append(Rule(number: number, setting: rule, place: place))
    }

    /// One note for each rule that denies more.
    var notes: [(number: Int, note: String, place: Place)] {
        rules.indices.filter { !rules[$0].allows }.compactMap { index in
            let denial = rules[index]
            for (wide, source) in grants(after: index) {
                guard let denied = denial.filters.first(where: { TopicPattern.refusesMore(denying: $0, than: wide) })
                else { continue }
                let note =
                    "A subscription to \(wide) is refused, because it would receive \(denied), which this rule denies. "
                    + "EMQX grants it \(source). Subscribe to narrower filters, or allow \(wide) before this rule."
                return (denial.number, note, denial.place)
            }
            return nil
        }
    }

    /// The filters that the denial's clients may be granted by what follows it.
    private func grants(after index: Int) -> [(filter: String, source: String)] {
        let who = rules[index].setting["who"]
        var grants: [(String, String)] = []
        for rule in rules[(index + 1)...] where !Self.excludes(rule.setting["who"], who) {
            let isForAllTopics = rule.setting["topics"] == nil
            if rule.allows {
                grants += (isForAllTopics ? Self.parents(of: rules[index]) : rule.filters).map {
                    ($0, "by rule \(rule.number)")
                }
            } else if isForAllTopics || rule.filters.contains("#"), rule.setting["who"] == nil,
                rule.setting["qos"] == nil
            {
                return grants
            }
        }
        return grants + Self.parents(of: rules[index]).map { ($0, "if no_match is allow") }
    }

    /// For each filter, the narrowest `…/#` that is wider.
    private static func parents(of rule: Rule) -> [String] {
        rule.filters.filter { !$0.hasPrefix("$") }.map { filter in
            let levels = filter.split(separator: "/", omittingEmptySubsequences: false)
            return (levels.dropLast(levels.last == "#" ? 2 : 1) + ["#"]).joined(separator: "/")
        }
    }

    /// Whether two conditions name different users, or different clients.
    private static func excludes(_ one: Setting?, _ other: Setting?) -> Bool {
        ["username", "clientid"].contains { key in
            guard let one = one?[key], let other = other?[key] else { return false }
            return one.text != other.text
        }
    }
}
