import Access
import JSONTree
import Topics

/// Finds the built-in rules that may decide a request before a new rule is asked, and the other way.
/// It compares actions and topics. A placeholder counts as any level, and conditions such as `who` as met.
struct RuleOverlap {
    private static let maxNamed = 5

    private let permission: String?
    /// `pub` or `sub`; nil for both.
    private let action: Substring?
    /// Nil for all topics.
    private let filters: [String]?

    /// - Parameter rule: valid, in the form of ``SubmittedRule``.
    init(_ rule: JSONValue) {
        permission = rule["permission"]?.string
        action = rule["action"]?.string.flatMap { ["all", "pubsub"].contains($0) ? nil : $0.prefix(3) }
        guard let topics = rule["topics"] ?? rule["topic"], topics != .string("all") || permission != "deny" else {
            filters = nil
            return
        }
        filters = (topics.items ?? [topics]).compactMap { $0.string ?? $0["eq"]?.string }.map { text in
            text.trimmingPrefix("eq ").split(separator: "/", omittingEmptySubsequences: false)
                .map { $0.contains("${") ? "+" : $0 }.joined(separator: "/")
        }
    }

    /// - Parameter index: of the new rule in its subject's list.
    func warnings(at index: Int, of subject: BuiltInRules.Subject, in rules: BuiltInRules) -> [String] {
        // The lists of clients and users are asked before the one for all.
        let lists = rules.list.filter { $0.subject == subject || subject == .all }
        let found = lists.flatMap { list in
            list.rules.prefix(list.subject == subject ? index : .max).enumerated()
                .filter { contradicts(RuleOverlap($0.element)) }
                .map { (subject: list.subject, number: $0.offset + 1, rule: $0.element) }
        }
        let named = found.prefix(Self.maxNamed).map { earlier in
            let next =
                earlier.subject == subject
                ? "run `acl del \(subject.name) --rule \(index + 1)`, and add it again with --first"
                : "also add it with `acl add \(earlier.subject.name) --first`"
            return "rule \(earlier.number) for \(earlier.subject.name) comes first, and decides where both match: "
                + "\(earlier.rule.text). If the new rule should decide there, \(next)"
        }
        return named
            + (found.count > named.count ? ["further rules that come first: \(found.count - named.count)"] : [])
    }

    private func contradicts(_ other: RuleOverlap) -> Bool {
        guard permission != other.permission, action == nil || other.action == nil || action == other.action else {
            return false
        }
        guard let filters, let others = other.filters else { return true }
        return filters.contains { filter in others.contains { FilterRelation.overlap(filter, $0) } }
    }
}
