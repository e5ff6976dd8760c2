import Problems
import Replication
import Synchronization

/// Raises an alarm while the session log's state calls for an operator.
final class SessionLogAlarms: Sendable {
    private struct Condition {
        let alarm: AlarmType<String>
        /// The condition must hold for this many milliseconds.
        let delay: Int64
        let holds: @Sendable (SessionLogState) -> Bool
        var since: Int64?
        var isActive = false
    }

    private let alarms: AlarmTable
    private let node: String
    private let conditions = Mutex([
        Condition(alarm: Alarms.cluster.sessionsUnavailable, delay: 0) { $0.isUnavailable },
        // Every cluster begins this way, until its second core has copied the store.
        Condition(alarm: Alarms.cluster.sessionsNotReplicated, delay: 10_000) { $0.cores == .oneVoter },
    ])

    init(_ alarms: AlarmTable, node: String) { (self.alarms, self.node) = (alarms, node) }

    /// - Parameter now: monotonic milliseconds.
    func update(_ state: SessionLogState, now: Int64) {
        let changed = conditions.withLock { conditions in
            conditions.indices.compactMap { index -> Condition? in
                var condition = conditions[index]
                defer { conditions[index] = condition }
                condition.since = condition.holds(state) ? condition.since ?? now : nil
                let isDue = condition.since.map { now - $0 >= condition.delay } ?? false
                return exchange(&condition.isActive, with: isDue) == isDue ? nil : condition
            }
        }
        for condition in changed {
            alarms.set(condition.alarm.id, to: condition.isActive ? condition.alarm(node) : nil)
        }
    }
}
