import Broker
import Dispatcher
import RowQueue
import RuleSets

/// The drops that the nodes have counted, summed over all their processes. It reads them only while drops are possible.
final class DropCounters {
    struct Counts {
        /// `delivery.dropped.queue_full`.
        var messages = 0
        /// The sinks' `dropped.queue_full`.
        var rows = 0
        /// Dead letters over `max_bytes`.
        var letters = 0
    }

    private final class Process {
        let broker: EmbeddedBroker
        var counts = Counts()
        var isAsked = false

        init(_ broker: EmbeddedBroker) { self.broker = broker }
    }

    private static let interval: Int64 = 250

    private(set) var total = Counts()
    /// For drops that a fault may delay beyond the time in which they are expected.
    var readsAlways = false
    private unowned let world: World
    private var processes: [String: Process] = [:]
    private var watchedUntil = Int64.min
    /// When a process ended with counts that may not have been read.
    private var gaps: [Int64] = []

    init(in world: World) {
        self.world = world
        world.every(Self.interval) { [unowned self] in for node in self.world.nodes { sample(node) } }
    }

    /// Reads the counters from here on.
    func watch(for milliseconds: Int64) { watchedUntil = max(watchedUntil, world.now + milliseconds) }

    /// Counters are in memory, and end with their process.
    func isComplete(during period: ClosedRange<Int64>) -> Bool { !gaps.contains(where: period.contains) }

    private func sample(_ node: SimulatedNode) {
        let isWatched = world.now <= watchedUntil
        if let known = processes[node.name], known.broker !== node.broker {
            if isWatched || known.isAsked { gaps.append(min(world.now, watchedUntil)) }
            processes[node.name] = nil
        }
        guard isWatched || readsAlways, let broker = node.broker else { return }
        let process = processes[node.name] ?? Process(broker)
        processes[node.name] = process
        guard !exchange(&process.isAsked, with: true) else { return }
        node.inspect { [self] _, rules in read(process, rules, on: node) }
    }

    private func read(_ process: Process, _ rules: ActiveRules, on node: SimulatedNode) {
        let sinks = rules.sinkStatuses
        for sink in sinks where !sink.counters.addsUp {
            world.report(.statusCounters, "the counters of \(sink.id) on \(node.name) are \(sink.counters.named)")
        }
        let counts = Counts(
            messages: process.broker.metric("delivery.dropped.queue_full"),
            rows: sinks.reduce(0) { $0 + $1.counters.droppedQueueFull },
            letters: rules.runtime.queues.deadLetters.losses.overLimit)
        total.messages += counts.messages - process.counts.messages
        total.rows += max(0, counts.rows - process.counts.rows)
        total.letters += counts.letters - process.counts.letters
        process.counts = counts
        process.isAsked = false
    }
}
