import RuleEngine

/// How far outside a window the messages that decide its row can arrive, in milliseconds.
package struct WindowReach: Sendable {
    /// Before its start: from a device whose clock is ahead, or in a session that has begun earlier.
    package let before: Int64
    /// After its end.
    package let after: Int64
    /// After its end, it has given its last row.
    package let closing: Int64

    /// Nil for a rule without a window.
    package init?(_ rule: StatefulRule) {
        guard let shape = rule.compiled.state?.window?.shape else { return nil }
        let ahead = shape.hasTime ? WindowInput.maxAhead : 0
        switch shape.kind {
        case .aligned, .sliding: before = ahead
        case .session(_, let timeout): before = ahead + timeout
        // It begins with any message.
        case .count: before = 0
        }
        let revisions = rule.settings.revisionPeriod.map { $0 + RevisedWindows.revisionDelay } ?? 0
        closing = rule.settings.grace + revisions
        after = shape.hasTime ? closing : 0
    }
}
