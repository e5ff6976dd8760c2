import Control

/// What has come of a replay into a stateful rule.
package struct BackfillCounts: ControlMessage {
    /// Results that were given to the rule's actions, or would be.
    package var results = 0
    /// By `sample`, `on_change`, `suppress` or `throttle`.
    package var heldBack = 0
    /// Messages that arrived after their window had closed.
    package var late = 0
    /// Messages and results that the rule has failed on or rejected otherwise.
    package var failed = 0
    /// Those among them that a bound of `state` has rejected, so that results are wrong or missing.
    package var overLimit: Int?
    /// The cause of the first failure.
    package var firstError: String?
    /// Windows that were left out. Each key counts.
    package var cutAtStart = 0
    package var cutAtEnd = 0
    package var incomplete = 0
    /// Incomplete windows that `allow_partial` has let through.
    package var partial = 0
    /// Periods of which the archive lacks rows, unless `allow_partial` accepts them.
    package var gaps: Int?
    /// Times without any message in which alarms gave rows.
    package var pauses = 0
    /// Alarms that were firing at the end.
    package var firing = 0

    /// Whether the results are those that the live rule would have given. A message that fails does so there too.
    package var isComplete: Bool {
        incomplete == 0 && gaps ?? 0 == 0 && overLimit ?? 0 == 0 && (failed == 0 || results > 0)
    }

    var sentences: [String] {
        let parts: [(count: Int, noun: String, rest: String)] = [
            (cutAtStart, "window", "left out: begun before the period or the archive"),
            (cutAtEnd, "window", "left out: still open at the end of the period"),
            (incomplete, "window", "left out: the archive lacks rows of that time; --allow-partial sends them"),
            (partial, "window", "may be wrong: the archive lacks rows of that time"),
            (pauses, "pause", "of all messages made alarms fire; the broker may have been down"),
            (late, "message", "late; see window.grace and window.revise"),
            (failed, "input", "failed, the first with \(firstError ?? "an error")"),
            (heldBack, "row", "held back by the rule's filters"),
            (firing, "alarm", "still firing at the end of the period"),
        ]
        return parts.filter { $0.count > 0 }.map { "\($0.count) \($0.noun)\($0.count == 1 ? "" : "s") \($0.rest)" }
    }
}
