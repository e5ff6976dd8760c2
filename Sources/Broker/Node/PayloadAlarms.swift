import Access
import Problems

/// Raises an alarm for each declaration or validation that keeps finding invalid messages. Confined to the housekeeper's
/// thread.
struct PayloadAlarms {
    /// The invalid messages since there last was none for ``quietPeriod``.
    private struct Streak {
        let statistics: CheckStatistics
        var counted = 0
        var length = 0
        var lastFailure: Int64 = 0
    }

    private static let minStreak = 10
    private static let quietPeriod: Int64 = 300_000

    /// By the id of the check.
    private var streaks: [String: Streak] = [:]

    /// - Parameter now: monotonic milliseconds.
    mutating func update(_ checks: [InstalledCheck], in table: AlarmTable, now: Int64) {
        let known = exchange(&streaks, with: [:])
        for check in checks {
            let running = known[check.id].flatMap { $0.statistics === check.statistics ? $0 : nil }
            var streak = running ?? Streak(statistics: check.statistics)
            if now - streak.lastFailure >= Self.quietPeriod { streak.length = 0 }
            if case let invalid = check.statistics.invalid, invalid > streak.counted {
                streak.length += invalid - streak.counted
                streak.counted = invalid
                streak.lastFailure = now
                if streak.length >= Self.minStreak { raise(for: check, in: table) }
            }
            streaks[check.id] = streak
        }
        let ended = known.filter { $1.length >= Self.minStreak && streaks[$0]?.length ?? 0 < Self.minStreak }
        for id in ended.keys.sorted() { table.deactivate(Alarms.rules.payloadsInvalid.id(of: id)) }
    }

    private func raise(for check: InstalledCheck, in table: AlarmTable) {
        let totals = check.statistics.totals
        guard let last = totals.latestErrors.first else { return }
        let payloads: InvalidPayloads = (
            check: check.id, title: check.title, invalid: totals.invalid, checked: totals.checked,
            clientID: last.clientID, topic: last.topic, shownTopic: last.topic.bounded
        )
        table.activate(Alarms.rules.payloadsInvalid(payloads))
    }
}
