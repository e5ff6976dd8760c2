import Broker
import Buffers
import Replication
import RowQueue
import Synchronization

/// Measures the node's own queues, and on the session log's leader the replicated ones and the sessions. Any thread.
///
/// `@unchecked Sendable`: `nextMeasurement`, `trends` and `sessions` belong to `tasks`, and `latest` has its own lock.
final class QueueMonitor: @unchecked Sendable {
    private struct Key: Hashable {
        let kind: QueueRecord.Kind
        let id: String
        let node: String?
    }

    private struct Sample {
        var record: QueueRecord
        let size: Room
        /// The room that it shares with other actions and rules; nil for sessions.
        var free: Room?

        var key: Key { Key(kind: record.kind, id: record.id, node: record.node) }
    }

    /// Callers share a measurement for this many milliseconds, or for twenty times as long as it took.
    private static let reuse: Int64 = 100
    /// A caller waits this many milliseconds for a new measurement, and then takes one that is at most ``maxAge`` old.
    private static let wait = 700
    private static let maxAge: Int64 = 10_000

    private let node: BrokerNode
    private let queues: RowQueues
    private let tasks: any TaskQueue
    private let latest = Mutex<(list: Result<QueueList, ControlError>, at: Int64)?>(nil)
    private var nextMeasurement = Int64.min
    private var trends: [Key: QueueTrend] = [:]
    private var sessions: (backlog: SessionBacklog, at: Int64)?

    init(node: BrokerNode, queues: RowQueues) {
        self.node = node
        self.queues = queues
        tasks = node.runtime.makeQueue("queue-monitor")
    }

    /// Blocks for less than a second, even if the disk does not answer.
    func list() throws(ControlError) -> QueueList {
        let done = node.runtime.makeSemaphore()
        tasks.async { [self] in
            defer { done.signal() }
            let start = node.runtime.now
            guard start >= nextMeasurement else { return }
            let list = Result { () throws(SinkFailure) in try measure() }.mapError { ControlError(.failed, $0.reason) }
            let end = node.runtime.now
            nextMeasurement = end + min(max(Self.reuse, 20 * (end - start)), Self.maxAge / 2)
            latest.withLock { $0 = (list, end) }
        }
        done.wait(milliseconds: Self.wait)
        guard let known = latest.withLock({ $0 }), node.runtime.now - known.at <= Self.maxAge else {
            throw ControlError(.unavailable, "\(node.name) cannot measure its queues in time")
        }
        return try known.list.get()
    }

    private func measure() throws(SinkFailure) -> QueueList {
        let isLeading = queues.deadLetters.hasShared || node.sessionLog == nil
        var samples = try rowSamples()
        let clock = node.runtime.read()
        // A count of 100,000 sessions is repeated every ten seconds.
        let isDue = sessions.map { clock.now - $0.at >= $0.backlog.visited / 10 } ?? true
        if !isLeading { sessions = nil }
        // The last count applies while the log's thread is too busy to answer, so that no alarm ends for that reason.
        if isLeading, isDue, let backlog = node.sessionBacklog() { sessions = (backlog, clock.now) }
        samples += sessions?.backlog.queues.map { Self.sample($0, wall: clock.wall) } ?? []

        let known = exchange(&trends, with: [:])
        var growth = QueueTrend.Growth()
        for sample in samples {
            var trend = known[sample.key] ?? QueueTrend()
            let time = sample.free == nil ? sessions?.at ?? clock.now : clock.now
            trend.note(sample.size, fill: sample.record.fill, isRefusing: sample.record.isRefusing, now: time)
            trends[sample.key] = trend
            if sample.free != nil, let own = trend.growth { growth.add(own) }
        }
        let room = queues.budget.localRoom
        return QueueList(
            queues: samples.map { forecast($0, growth) }.filter(\.isLarge).sorted { $0.fill > $1.fill },
            sessions: sessions.map { .init(count: $0.backlog.sessions, messages: $0.backlog.messages) },
            budgets: [.init(node: node.name, freeBytes: Self.finite(room.bytes), freeRows: Self.finite(room.entries))])
    }

    private func forecast(_ sample: Sample, _ growth: QueueTrend.Growth) -> QueueRecord {
        var record = sample.record
        guard let trend = trends[sample.key] else { return record }
        record.isHalfFull = trend.isHalfFull
        record.isRefusing = trend.hasRecentlyRefused
        record.growthBytesPerSecond = trend.growth.map { ($0.bytes * 1000).rounded() / 1000 }
        record.fullInMs = record.capacityBytes.flatMap {
            record.isFull ? 0 : trend.timeToFull(sample.size, capacity: $0, budget: sample.free.map { ($0, growth) })
        }
        return record
    }

    private func rowSamples() throws(SinkFailure) -> [Sample] {
        let budget = queues.budget
        let usage = Dictionary(budget.usage.map { ($0.kind == .rule ? DeadLetter.sink(ofRule: $0.id) : $0.id, $0) }) {
            $1
        }
        return try queues.parts().map { part in
            let free = part.isShared ? budget.sharedRoom : budget.localRoom
            let rule = DeadLetter.rule(ofSink: part.sink)
            // The budget does not list an action that has only a few dead letters, or was removed.
            let capacity = usage[part.sink]?.capacity ?? free.capacity(of: part.size)
            let record = QueueRecord(
                kind: rule == nil ? .action : .rule, id: rule ?? part.sink, node: part.isShared ? nil : node.name,
                rows: part.rows, deadLetters: part.deadLetters, bytes: part.bytes, capacityBytes: Self.finite(capacity),
                isRefusing: usage[part.sink]?.isFull == true,
                oldestAgeMs: Self.age(part.oldest, at: node.runtime.read().wall))
            return Sample(record: record, size: part.size, free: free)
        }
    }

    private static func sample(_ queue: SessionBacklog.Queue, wall: Int64) -> Sample {
        let record = QueueRecord(
            kind: queue.isBroadcast ? .broadcast : .session, id: queue.name, rows: queue.size.entries,
            bytes: queue.size.bytes, capacityBytes: finite(queue.capacity), oldestAgeMs: age(queue.oldest, at: wall))
        return Sample(record: record, size: queue.size)
    }

    private static func age(_ time: Int64?, at wall: Int64) -> Int? { time.map { Int(wall - min(max(0, $0), wall)) } }

    /// Returns nil for an amount that follows from ``Room/unlimited``.
    private static func finite(_ amount: Int) -> Int? { amount < Room.unlimited.bytes >> 8 ? amount : nil }
}
