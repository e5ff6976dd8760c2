import Replication
import Synchronization

/// Raises an alarm while the session log's state calls for an operator.
final class SessionLogAlarms: Sendable {
    private struct Condition {
        let name: String
        let flag: SessionLogState
        /// Milliseconds for which the flag must be set.
        let delay: Int64
        let message: String
        var since: Int64?
        var isActive = false
    }

    private let alarms: AlarmTable
    private let node: String
    private let conditions = Mutex([
        Condition(
            name: "sessions_unavailable", flag: .unavailable, delay: 0,
            message: "the session log is unavailable: persistent sessions and the messages for them are refused."
                + " Next: check the cores, their disks and their links; sluice ctl cluster status shows what is wrong"
        ),
        // Every cluster begins this way, until its second core has copied the store.
        Condition(
            name: "sessions_not_replicated", flag: .singleCopy, delay: 10_000,
            message: "only one core votes in the session log, so acknowledged messages are only on its disk."
                + " Next: keep that core running; sluice ctl cluster status shows whether the others are copying or have failed"
        ),
    ])

    init(_ alarms: AlarmTable, node: String) { (self.alarms, self.node) = (alarms, node) }

    /// - Parameter now: monotonic milliseconds.
    func update(_ state: SessionLogState, now: Int64) {
        let changed = conditions.withLock { conditions in
            conditions.indices.compactMap { index -> Condition? in
                var condition = conditions[index]
                defer { conditions[index] = condition }
                condition.since = state.contains(condition.flag) ? condition.since ?? now : nil
                let isDue = condition.since.map { now - $0 >= condition.delay } ?? false
                return exchange(&condition.isActive, with: isDue) == isDue ? nil : condition
            }
        }
        for condition in changed {
            if condition.isActive {
                alarms.activate(condition.name, details: ["node": .text(node)], message: condition.message)
            } else {
                alarms.deactivate(condition.name)
            }
        }
    }
}
