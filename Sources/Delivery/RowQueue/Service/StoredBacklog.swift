/// The queued rows and dead letters in one log. Unlike the workers' counters, it does not depend on who sends them.
package struct StoredBacklog: Sendable {
    package let rows: Int
    package let deadLetters: Int
}

extension StoredBacklog {
    /// Nil unless this node leads for the whole time of the count.
    init?(where isCounted: (ActionIdentity) -> Bool, in log: SharedRowLog, contents: () -> LogContents?) {
        guard let period = log.leadership, let contents = contents() else { return nil }
        let entries = contents.catalog.entries.filter { $0.removedAt == nil && isCounted($0.action) }
        rows = entries.flatMap { contents.streams[$0.key] ?? [] }.size(in: log).rows
        deadLetters = DeadLetterSource(log, contents).sizes.reduce(0) { $0 + $1.count }
        guard log.leadership == period else { return nil }
    }
}
