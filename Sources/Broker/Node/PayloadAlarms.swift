import Access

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

    /// By alarm name.
    private var streaks: [String: Streak] = [:]

    /// - Parameter now: monotonic milliseconds.
    mutating func update(_ checks: [InstalledCheck], in table: AlarmTable, now: Int64) {
        let known = exchange(&streaks, with: [:])
        for check in checks {
            let name = "payloads_invalid/\(check.id)"
            let running = known[name].flatMap { $0.statistics === check.statistics ? $0 : nil }
            var streak = running ?? Streak(statistics: check.statistics)
            if now - streak.lastFailure >= Self.quietPeriod { streak.length = 0 }
            if case let invalid = check.statistics.invalid, invalid > streak.counted {
                streak.length += invalid - streak.counted
                streak.counted = invalid
                streak.lastFailure = now
                if streak.length >= Self.minStreak { raise(name, for: check, in: table) }
            }
            streaks[name] = streak
        }
        let ended = known.filter { $1.length >= Self.minStreak && streaks[$0]?.length ?? 0 < Self.minStreak }
        for name in ended.keys.sorted() { table.deactivate(name) }
    }

    /// The fault has member names of a payload, which not everybody who sees alarms may read.
    private func raise(_ name: String, for check: InstalledCheck, in table: AlarmTable) {
        let totals = check.statistics.totals
        guard let last = totals.latestErrors.first else { return }
        table.activate(
            name,
            details: [
                "id": .text(check.id), "invalid": .integer(totals.invalid), "clientid": .text(last.clientID),
                "topic": .text(last.topic),
            ],
            message: "\(totals.invalid) of \(totals.checked) messages were invalid under \(check.title), "
                + "most recently on \(last.topic.bounded). Next: sluice ctl payloads show \(check.id)")
    }
}
