import Access
import Buffers

/// What one node knows about the inputs that a rule could not use, although nothing has failed.
package struct InputFacts: ControlMessage {
    package struct Finding: ControlMessage {
        package var count: Int
        /// The latest example's time in milliseconds since 1970.
        package var at: Int
        /// It quotes no payload.
        package var cause: String
        /// It may quote a payload; nil for a caller who may not see these.
        package var detail: String?
        package var topic: String?

        /// A sentence after a space; empty if there is nothing to show.
        fileprivate var example: String {
            let parts = [detail, topic.map { "on the topic \($0.escaped)" }].compactMap { $0 }
            return parts.isEmpty ? "" : " The latest example: \(parts.joined(separator: ", "))."
        }
    }

    /// Nil unless the latest is recent, like the next.
    package var missingKeys: Finding?
    package var unusableValues: Finding?
    /// Of the inputs that were checked.
    package var skipped: Finding?
    /// Whether the rule has got all the values that it needs.
    package var hasUsableInput = false
}

/// Judges the ``InputFacts`` of all nodes.
struct InputVerdict {
    let nodes: [InputFacts]
    /// The command that shows the rule.
    let show: String

    var problem: Health? {
        if let found = sum(\.missingKeys) {
            return Health(
                .keysMissing,
                "The key's \(found.cause) had no value in \(found.count.counting("row")), which therefore share one "
                    + "state.\(found.example)",
                next: "Correct the field, or give the placeholder a default: \(show)")
        }
        return sum(\.unusableValues).map { found in
            Health(
                .valuesUnusable, "The rule could not use \(found.count.counting("value")).\(found.example)",
                next: "Correct the device or the rule; if such values are expected, test is_num(…) first: \(show)")
        }
    }

    /// For a rule that has no rows.
    var skips: Health? {
        guard !nodes.contains(where: \.hasUsableInput), let found = sum(\.skipped),
            found.count >= Outcomes.failingStreak
        else { return nil }
        return Health(
            .inputsSkipped, "The rule skips its inputs: \(found.cause).\(found.example)",
            next: "Compare the rule with its messages: \(show)")
    }

    /// The latest example with the count of all nodes.
    private func sum(_ part: (InputFacts) -> InputFacts.Finding?) -> InputFacts.Finding? {
        let all = nodes.compactMap(part)
        var latest = all.max { $0.at < $1.at }
        latest?.count = all.reduce(0) { $0 + $1.count }
        return latest
    }
}
