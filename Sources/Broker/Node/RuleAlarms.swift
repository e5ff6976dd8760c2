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
    private var active: Set<String> = []

    mutating func update(_ rules: [InstalledRule], in table: AlarmTable, now: Int64) {
        var raised: Set<String> = []
        let known = exchange(&streaks, with: [:])
        for rule in rules where rule.isEnabled {
            if let obstacle = rule.state?.obstacle {
                let name = "rule_state_unavailable/\(rule.id)"
                raised.insert(name)
                table.activate(
                    name, details: ["rule_id": .text(rule.id)],
                    message: "the rule \(rule.id) is not accepting input: \(obstacle.rawValue)")
            }
            let failures = rule.failures
            guard failures.all > 0 else { continue }
            var streak = known[rule.id].flatMap { $0.rule === rule ? $0 : nil } ?? Streak(rule: rule)
            if now - streak.lastFailure >= Self.quietPeriod { streak.length = 0 }
            let name = "rule_failing/\(rule.id)"
            if failures.all > streak.counted.all {
                // The state rejects an input that was acknowledged, so one is enough.
                streak.length +=
                    failures.rejected > streak.counted.rejected ? Self.minStreak : failures.all - streak.counted.all
                streak.counted = failures
                streak.lastFailure = now
                if streak.length >= Self.minStreak { raise(name, for: rule, count: failures.all, in: table) }
            }
            if streak.length >= Self.minStreak { raised.insert(name) }
            streaks[rule.id] = streak
        }
        for name in exchange(&active, with: raised).subtracting(raised).sorted() { table.deactivate(name) }
    }

    /// The explanation may quote a payload, which not everybody who sees alarms may read.
    private func raise(_ name: String, for rule: InstalledRule, count: Int, in table: AlarmTable) {
        guard let last = rule.totals.lastFailure else { return }
        let place = [("client", last.clientID), ("topic", last.topic)].filter { !$0.1.isEmpty }
            .map { ", \($0) \($1.prefix(256))" }.joined()
        table.activate(
            name,
            details: [
                "rule_id": .text(rule.id), "error": .text(last.error.name),
                "clientid": .text(String(last.clientID.prefix(256))), "topic": .text(String(last.topic.prefix(256))),
            ],
            message:
                "the rule \(rule.id) has failed \(count == 1 ? "once" : "\(count) times"), most recently with \(last.error.name)\(place). "
                + "Next: sluice ctl rules show \(rule.id)")
    }
}
