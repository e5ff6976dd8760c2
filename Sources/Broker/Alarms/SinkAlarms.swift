package import Problems
import Synchronization

/// Keeps the node's alarms in step with those of its row queues. Any thread.
package final class SinkAlarms: Sendable {
    private let table: AlarmTable
    private let active = Mutex<Set<Problem>>([])

    package init(_ table: AlarmTable) { self.table = table }

    /// - Parameter alarms: all that are active.
    package func update(to alarms: Set<Problem>) {
        active.withLock { active in
            let ended = Set(active.map(\.id)).subtracting(alarms.map(\.id))
            for id in ended.sorted(by: { $0.name < $1.name }) { table.deactivate(id) }
            for problem in alarms.subtracting(active).sorted(by: { $0.id.name < $1.id.name }) {
                table.activate(problem)
            }
            active = alarms
        }
    }
}
