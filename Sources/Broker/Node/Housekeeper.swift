import Access
import Buffers
import Listeners
import Logging
import Problems
import Synchronization

/// The node's periodic work, on a thread of its own: peaks, reports, alarms and the links' timers. What has to publish or
/// to write to the WAL is posted to the first shard.
///
/// `@unchecked Sendable`: the state belongs to its thread, and `thread` to the caller of `start` and `stop`.
final class Housekeeper: @unchecked Sendable {
    /// Milliseconds.
    private static let interval = 500

    /// The owner, which stops the thread before it goes.
    private unowned let node: BrokerNode
    private let systemTopics: SystemTopics
    private let boundsReport = BoundsReport()
    private let stopSignal = MonotonicSemaphore()
    /// A task has been posted and has not run, so a blocked shard gets no more.
    private let isTaskPending = Atomic<Bool>(false)
    private var thread: NamedThread?
    private var ruleAlarms = RuleAlarms()
    private var payloadAlarms = PayloadAlarms()
    /// The system clock minus the monotonic clock at the last tick, in milliseconds.
    private var clockOffset: Int64

    init(node: BrokerNode, options: NodeOptions) {
        self.node = node
        systemTopics = SystemTopics(
            node: node.name, version: node.version, heartbeatInterval: options.heartbeatInterval,
            messageInterval: options.systemMessageInterval, startedAt: node.startedAt)
        let time = node.clock.system.read()
        clockOffset = time.wall - time.now
    }

    func start() throws(TransportError) {
        thread = try NamedThread("housekeeper", orThrow: TransportError.noThread) { [self] in
            while !stopSignal.wait(milliseconds: Self.interval) { tick() }
        }
    }

    func stop() {
        stopSignal.signal()
        thread?.join()
        thread = nil
    }

    private func tick() {
        let time = node.services.runtime.read()
        reportClockStep(node.clock.system.read())
        node.peaks.note(node.gauges)
        node.topicMetrics.sample(now: time.now)
        boundsReport.report(node.shards.map(\.counters), now: time.now, to: node.logger)
        flushThrottledLines(now: time.now)
        updateAccessAlarms()
        updateListenerAlarms()
        ruleAlarms.update(node.core.rules.active.rules, in: node.alarms, now: time.now)
        payloadAlarms.update(node.core.rules.active.checks, in: node.alarms, now: time.now)
        node.services.losses.update(node.alarms, now: time.now)
        node.services.denials.publishers.update(node.alarms, access: node.access, now: time.now)
        node.core.timerTick(now: time.now)
        guard let shard = node.shards.first, !isTaskPending.exchange(true, ordering: .acquiringAndReleasing) else {
            return
        }
        let values = systemTopics.due(at: time, of: node)
        shard.execute { [self] shard in
            isTaskPending.store(false, ordering: .releasing)
            NodeCore.timerTick(on: shard)
            for value in values {
                let message = withBytes(value.text) {
                    shard.context.makeMessage(topic: value.topic, payload: $0, isRetained: value.isRetained)
                }
                shard.pipeline.publish(message)
            }
        }
    }

    private func reportClockStep(_ time: ClockReading) {
        let step = time.wall - time.now - clockOffset
        clockOffset += step
        guard abs(step) > SessionTable.clockStep else { return }
        node.logger.notice("The system clock was changed.", metadata: ["clock.seconds": "\(step / 1000)"])
    }

    /// Logs how many lines were suppressed.
    private func flushThrottledLines(now: Int64) {
        node.services.refusals.flush(now: now)
        node.lines.flush()
        for listener in node.listenerContexts { listener.context.flushLines() }
        node.access?.flushLines()
    }

    /// One alarm for each service or file that access control cannot reach, and for each database with a malformed row.
    private func updateAccessAlarms() {
        let types = Alarms.clients
        var problems: [Problem] = []
        for entry in node.access?.statuses ?? [] {
            if let reason = entry.problem {
                let outage = entry.kind == .authentication ? types.authentication : types.authorization
                problems.append(
                    outage(
                        (
                            resource: entry.name, listener: entry.listener, entry: "\(entry.number):\(entry.id)",
                            reason: reason
                        )))
            }
            if let cause = entry.rowProblem { problems.append(types.malformedRow((entry: entry.name, cause: cause))) }
        }
        node.alarms.replace(
            types.authentication.kind, types.authorization.kind, types.malformedRow.kind, with: problems)
    }

    /// One alarm for each listener that refuses all clients because it has no usable authenticator.
    private func updateListenerAlarms() {
        let closed = Alarms.clients.listenerClosed
        let problems = (node.access?.logins ?? []).filter { $0.state == .closed }.map {
            closed((listener: $0.listener.id, reason: $0.reason.rawValue, explanation: $0.reason.text))
        }
        node.alarms.replace(closed.kind, with: problems)
    }
}
