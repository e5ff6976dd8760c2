import Broker
import Buffers
import Problems
import Replication
import RowQueue
import Synchronization

/// Raises the alarms of the node's own queues and of the replicated ones, which it gets from the session log's leader.
/// Its polls also give the queues' growth its samples. Any thread.
final class QueueAlarms: Sendable {
    /// The polls are this many milliseconds apart.
    private static let interval = 1000

    private let isStopped = Atomic(false)

    /// Polls until ``stop()``.
    func start(_ plane: ControlPlane) {
        poll(plane, on: plane.node.runtime.makeQueue("queue-alarms"), own: [], replicated: nil)
    }

    func stop() { isStopped.store(true, ordering: .relaxed) }

    /// The last known queues apply while a node does not answer, so that an election ends no alarm.
    private func poll(_ plane: ControlPlane, on tasks: any TaskQueue, own: [QueueRecord], replicated: QueueList?) {
        tasks.async(afterMilliseconds: Self.interval) { [weak plane, self] in
            guard let plane, !isStopped.load(ordering: .relaxed) else { return }
            let nodes = Set([plane.nodeName, plane.node.sessionLog?.leaderName ?? plane.nodeName])
            let answers =
                (try? plane.gather(QueueOperations.here, Empty(), as: .local("queue alarms"), on: Array(nodes)))?
                .answers
                ?? []
            let own = answers.first { $0.node == plane.nodeName }?.value.queues.filter { $0.node != nil } ?? own
            let replicated = answers.map(\.value).first { $0.sessions != nil } ?? replicated
            Self.update(
                plane.node.alarms, own + (replicated?.queues.filter { $0.node == nil } ?? []),
                sessions: replicated?.sessions?.count ?? 0)
            poll(plane, on: tasks, own: own, replicated: replicated)
        }
    }

    private static func update(_ table: AlarmTable, _ queues: [QueueRecord], sessions: Int) {
        let (types, sessionType) = (Alarms.actions, Alarms.storage.sessionsHalfFull)
        let removed = Set(table.activated.filter { $0.id.kind == types.removed.kind }.map(\.id.subject))
        let sorted = queues.sorted { $0.fill > $1.fill }
        var problems: [Problem] = []
        let bySink = Dictionary(grouping: sorted.filter { !$0.isOfSessions }) {
            $0.kind == .rule ? DeadLetter.sink(ofRule: $0.id) : $0.id
        }
        for (id, parts) in bySink where !removed.contains(id) {
            if let full = parts.first(where: \.isRefusing) {
                problems.append(types.queueFull((id, full.bytes.asSize, hasDeadLetters: full.deadLetters > full.rows)))
            } else if let half = parts.first(where: \.isHalfFull) {
                problems.append(types.queueHalfFull((id, half.figures)))
            }
            if case let count = parts.reduce(0, { $0 + $1.deadLetters }), count > 0 {
                problems.append(types.deadLetters((id, count)))
            }
        }
        if let fullest = sorted.first(where: { $0.isOfSessions && $0.isHalfFull }) {
            problems.append(sessionType(("\(fullest.kind.rawValue) \(fullest.id): \(fullest.figures)", sessions)))
        }
        table.replace(
            types.queueFull.kind, types.queueHalfFull.kind, types.deadLetters.kind, sessionType.kind, with: problems)
    }
}
