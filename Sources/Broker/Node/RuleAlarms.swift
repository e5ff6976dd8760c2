import Problems
import RuleEngine
import RuleState

/// Raises an alarm for each rule that keeps failing, or whose state takes no inputs. Confined to the housekeeper's thread.
struct RuleAlarms {
    /// A rule's failures since it last had none for ``quietPeriod``.
    private struct Streak {
        let rule: InstalledRule
        var counted = (all: 0, rejected: 0)
        var length = 0
        var lastFailure: Int64 = 0
    }

    private static let minStreak = 10
    private static let quietPeriod: Int64 = 300_000

    private var streaks: [String: Streak] = [:]
    private var active: Set<AlarmID> = []

    mutating func update(_ rules: [InstalledRule], in table: AlarmTable, now: Int64) {
        var raised: Set<AlarmID> = []
        let known = exchange(&streaks, with: [:])
        for rule in rules where rule.isEnabled {
            if let obstacle = rule.state?.obstacle {
                let problem = Alarms.rules.stateUnavailable((rule: rule.id, reason: obstacle.rawValue))
                raised.insert(problem.id)
                table.activate(problem)
            }
            let failures = rule.failures
            guard failures.all > 0 else { continue }
            var streak = known[rule.id].flatMap { $0.rule === rule ? $0 : nil } ?? Streak(rule: rule)
            if now - streak.lastFailure >= Self.quietPeriod { streak.length = 0 }
            if failures.all > streak.counted.all {
                // The state rejects an input that was acknowledged, so one is enough.
                streak.length +=
                    failures.rejected > streak.counted.rejected ? Self.minStreak : failures.all - streak.counted.all
                streak.counted = failures
                streak.lastFailure = now
                if streak.length >= Self.minStreak { raise(for: rule, count: failures.all, in: table) }
            }
            if streak.length >= Self.minStreak { raised.insert(Alarms.rules.failing.id(of: rule.id)) }
            streaks[rule.id] = streak
        }
        let ended = exchange(&active, with: raised).subtracting(raised)
        for id in ended.sorted(by: { $0.name < $1.name }) { table.deactivate(id) }
    }

    private func raise(for rule: InstalledRule, count: Int, in table: AlarmTable) {
        guard let last = rule.totals.lastFailure else { return }
        let clientID = String(last.clientID.prefix(256))
        let topic = String(last.topic.prefix(256))
        table.activate(
            Alarms.rules.failing(
                (rule: rule.id, count: count, error: last.error.name, clientID: clientID, topic: topic)))
    }
}
