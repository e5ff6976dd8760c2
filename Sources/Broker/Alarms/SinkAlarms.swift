package import RowQueue
import Synchronization

/// Keeps the node's alarms in step with those of its row queues. Any thread.
package final class SinkAlarms: Sendable {
    private let table: AlarmTable
    private let active = Mutex<Set<QueueAlarm>>([])

    package init(_ table: AlarmTable) { self.table = table }

    /// - Parameter alarms: all that are active.
    package func update(to alarms: Set<QueueAlarm>) {
        active.withLock { active in
            for name in Set(active.map(\.name)).subtracting(alarms.map(\.name)).sorted() { table.deactivate(name) }
            for alarm in alarms.subtracting(active).sorted(by: { $0.name < $1.name }) {
                let reason = alarm.kind == QueueAlarm.downKind ? "resource_down" : alarm.kind
                table.activate(
                    alarm.name,
                    details: alarm.sink.map {
                        ["resource_id": .text("\(QueueAlarm.downKind):\($0)"), "reason": .text(reason)]
                    } ?? [:],
                    message: alarm.message)
            }
            active = alarms
        }
    }
}
