import Problems
import Replication
import Synchronization

/// Raises an alarm while the session log's state calls for an operator.
final class SessionLogAlarms: Sendable {
    private struct Condition {
        let alarm: AlarmType<String>
        let flag: SessionLogState
        /// Milliseconds for which the flag must be set.
        let delay: Int64
        var since: Int64?
        var isActive = false
    }

    private let alarms: AlarmTable
    private let node: String
    private let conditions = Mutex([
        Condition(alarm: Alarms.cluster.sessionsUnavailable, flag: .unavailable, delay: 0),
        // Every cluster begins this way, until its second core has copied the store.
        Condition(alarm: Alarms.cluster.sessionsNotReplicated, flag: .singleCopy, delay: 10_000),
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
            alarms.set(condition.alarm.id, to: condition.isActive ? condition.alarm(node) : nil)
        }
    }
}
