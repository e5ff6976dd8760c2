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
    /// The cause of the first of them.
    package var firstError: String?
    /// Windows that were left out. Each key counts.
    package var cutAtStart = 0
    package var cutAtEnd = 0
    package var incomplete = 0
    /// Incomplete windows that `allow_partial` has let through.
    package var partial = 0
    /// Times without any message in which alarms gave rows.
    package var pauses = 0
    /// Alarms that were firing at the end.
    package var firing = 0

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
