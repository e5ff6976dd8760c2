import Access
import Broker
import Buffers
import DequeModule
import Dispatch
import Dispatcher
import RuleSets
import Synchronization

/// Events per second.
package struct Rates: ControlMessage {
    /// Over the last five seconds.
    package var current: Double = 0
    package var max: Double = 0
    /// A moving average over five minutes.
    package var average: Double = 0

    package static let zero = Rates()

    package static func + (a: Rates, b: Rates) -> Rates {
        Rates(current: a.current + b.current, max: a.max + b.max, average: a.average + b.average)
    }
}

/// Ten seconds of one node: `received`, `sent`, `dropped`, `no_subscribers` and `lost` count messages, the others are
/// gauges. [EMQX: monitor]
package struct MonitorSample: ControlMessage {
    /// The end of the interval, in milliseconds since 1970.
    package var time: Int
    package var values: [String: Int]
}

/// Reads the counters every five seconds, for rates and for a day of history in memory.
final class MetricSampler: Sendable {
    private struct Counter {
        var total: Int
        var rates = Rates()
    }

    private struct State {
        var counters: [String: Counter] = [:]
        var lastRead = MonotonicClock.milliseconds
        var samples = Deque<MonitorSample>()
        /// The totals at the last sample.
        var sampled: [String: Int] = [:]
        var cpuSeconds = HostStatus.withoutOpenFiles.cpuSeconds
        var cpuPercent: Double?
        var isStopped = false
    }

    private static let interval: Int64 = 5000
    private static let maxSamples = 8640
    static let messageKeys = ["received", "sent", "dropped", "no_subscribers", "lost"]
    private static let gauges = ["connections", "live_connections", "subscriptions", "topics"]

    private let node: BrokerNode
    private let rules: ActiveRules
    private let access: AccessControl
    private let outcomes: OutcomeHistory
    private let queue = DispatchQueue(label: "metric-sampler")
    private let state = Mutex(State())

    init(node: BrokerNode, rules: ActiveRules, access: AccessControl, outcomes: OutcomeHistory) {
        self.node = node
        self.rules = rules
        self.access = access
        self.outcomes = outcomes
    }

    func start() { scheduleRead() }

    func stop() { queue.sync { state.withLock { $0.isStopped = true } } }

    /// - Parameter key: one of ``messageKeys``, `rule:<id>`, `sink:<id>`, `delivered:<sink id>`, `source:<id>`,
    ///   `authentication:<index>` or `authorization:<index>`.
    func rates(_ key: String) -> Rates { state.withLock { $0.counters[key]?.rates ?? Rates() } }

    /// Of one core, between the last two readings; nil before the first.
    var cpuPercent: Double? { state.withLock { $0.cpuPercent } }

    func samples(since milliseconds: Int) -> [MonitorSample] {
        state.withLock { $0.samples.filter { $0.time >= milliseconds } }
    }

    /// At multiples of the interval on the cluster time, so that the samples of all nodes have the same times.
    private func scheduleRead() {
        let now = node.runtime.read().wall
        let due = (now + 1000) / Self.interval * Self.interval + Self.interval
        queue.asyncAfter(deadline: .now() + .milliseconds(Int(due - now))) { [weak self] in
            guard let self, !state.withLock({ $0.isStopped }) else { return }
            read(at: Int(due))
            outcomes.read()
            scheduleRead()
        }
    }

    private func read(at time: Int) {
        let sinks = rules.sinkStatuses
        let (totals, gauges) = (totals(sinks), Dictionary(uniqueKeysWithValues: node.statistics))
        let (deadLetters, cpuSeconds) = (
            rules.runtime.queues.deadLetters.size.count, HostStatus.withoutOpenFiles.cpuSeconds
        )
        let isBacklogKnown = SinkBacklog.reporters(node, sinks) != nil
        state.withLock { state in
            let now = MonotonicClock.milliseconds
            let seconds = max(1, Double(now - state.lastRead) / 1000)
            state.lastRead = now
            if let cpuSeconds, let previous = state.cpuSeconds {
                state.cpuPercent = ((cpuSeconds - previous) / seconds * 1000).rounded() / 10
            }
            state.cpuSeconds = cpuSeconds
            state.counters = Dictionary(
                uniqueKeysWithValues: totals.map { key, total in
                    (key, Self.advanced(state.counters[key], to: total, seconds))
                })
            guard time % (2 * Int(Self.interval)) == 0 else { return }
            var values = Dictionary(uniqueKeysWithValues: Self.gauges.map { ($0, gauges[$0 + ".count"] ?? 0) })
            values["queued"] = SinkBacklog(deliveriesOf: sinks).rows
            values["dead_letters"] = deadLetters
            values["backlog_unknown"] = isBacklogKnown ? 0 : 1
            for key in Self.messageKeys {
                values[key] = totals[key, default: 0] - state.sampled[key, default: 0]
                state.sampled[key] = totals[key]
            }
            state.samples.append(MonitorSample(time: time, values: values))
            if state.samples.count > Self.maxSamples { state.samples.removeFirst() }
        }
    }

    private func totals(_ sinks: [SinkStatus]) -> [String: Int] {
        let metrics = Dictionary(uniqueKeysWithValues: node.metrics)
        func count(_ name: String) -> Int { metrics[name] ?? 0 }
        let unwanted = count("messages.dropped.no_subscribers") + count("delivery.dropped.no_local")
        var totals = [
            "received": count("messages.received"), "sent": count("messages.sent"),
            "dropped": count("messages.dropped"),
            "no_subscribers": count("messages.dropped.no_subscribers"),
            "lost": count("messages.dropped") + count("delivery.dropped") - unwanted,
        ]
        for rule in rules.ruleStatuses { totals["rule:\(rule.id)"] = rule.totals.matched }
        for sink in sinks where !sink.isDraining {
            totals["sink:\(sink.id)"] = sink.counters.received
            totals["delivered:\(sink.id)"] = sink.counters.success
        }
        for check in rules.checkStatuses { totals[check.id] = check.totals.checked }
        for source in rules.sourceStatuses { totals["source:\(source.id)"] = source.received }
        for entry in access.statuses {
            let counts = entry.counts.totals
            totals[entry.name] = counts.allowed + counts.denied + counts.unmatched
        }
        return totals
    }

    private static func advanced(_ counter: Counter?, to total: Int, _ seconds: Double) -> Counter {
        var counter = counter ?? Counter(total: 0)
        // The counter of a changed rule starts again at zero.
        let rate = Double(total >= counter.total ? total - counter.total : total) / seconds
        counter.total = total
        counter.rates.current = rate
        counter.rates.max = max(counter.rates.max, rate)
        counter.rates.average += (rate - counter.rates.average) * min(1, seconds / 300)
        return counter
    }
}
