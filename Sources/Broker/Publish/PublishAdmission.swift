import Buffers
import DequeModule
import Dispatcher

/// The one test that paces all producers: clients, the API, sources, rule results, delayed messages and replays.
/// Confined to its shard. [ADR-0045]
///
/// A producer states the ``Demand`` of its next message, and waits while that meets an ``Obstacle``. The demand of the
/// messages that rules derive from it is known only afterwards, so their obstacle is charged to the producer.
final class PublishAdmission {
    /// The destinations that a message needs.
    struct Demand {
        var rules: RuleSetRunner?
        /// For a producer that feeds one rule's actions.
        var sinks: [SinkHandle] = []
        /// One bit for each, like the next.
        var shards: UInt64 = 0
        var nodes: UInt64 = 0
        /// It may be written to the WAL or the session log.
        var isStored = false
        /// See ``LargeMessageWindow``.
        var isLarge = false
        /// Its producer cannot be told of a refusal, so it waits until the storage accepts writes.
        var needsWritableStorage = false
        var isBroadcast = false
    }

    /// A destination that cannot keep up.
    enum Obstacle: Equatable {
        /// A sink of these rules is full. It ends with the rule set `installs`.
        case rules(RuleSetRunner, installs: Int)
        /// A queue of these rules is full, so producers are refused if they can be. It ends with the rule set `installs`.
        case fullQueue(RuleSetRunner, installs: Int)
        /// It is full, or must replicate its rows and cannot.
        case sink(SinkHandle)
        case unwritableStorage
        case log
        case largeMessages
        case link(slot: Int)
        case shard(Int)
        /// The session log is busy with earlier broadcasts. Producers take turns.
        case broadcasts

        static func == (a: Obstacle, b: Obstacle) -> Bool {
            switch (a, b) {
            case (.rules(let a, let first), .rules(let b, let second)),
                (.fullQueue(let a, let first), .fullQueue(let b, let second)):
                a === b && first == second
            case (.sink(let a), .sink(let b)): a === b
            case (.link(let a), .link(let b)), (.shard(let a), .shard(let b)): a == b
            case (.unwritableStorage, .unwritableStorage), (.log, .log), (.broadcasts, .broadcasts): true
            case (.largeMessages, .largeMessages): true
            default: false
            }
        }

        /// Of two obstacles, the one to wait for. A producer's next message may renew `broadcasts`, which would hide the other.
        static func longer(_ first: Obstacle?, _ second: Obstacle?) -> Obstacle? {
            if case .fullQueue = second { return second }
            return first == nil || first == .broadcasts ? second ?? first : first
        }
    }

    /// What an obstacle is charged to, so that later messages wait for it.
    enum Producer: Hashable {
        /// The messages that these rules take.
        case rules(ObjectIdentifier)
        /// The messages that these transformations may give another route.
        case transformations(ObjectIdentifier)
        case results(ruleID: String)
        /// Without an id, through all rules.
        case replay(ruleID: String?)

        init?(_ rules: RuleSetRunner?) {
            guard let rules else { return nil }
            self = .rules(ObjectIdentifier(rules))
        }
    }

    private struct Waiter {
        /// Monotonic milliseconds from which it runs although the obstacle persists.
        let deadline: Int64
        let task: () -> Void
    }

    private final class Waiters {
        let obstacle: Obstacle
        var tasks: Deque<Waiter> = []

        init(_ obstacle: Obstacle) { self.obstacle = obstacle }
    }

    /// About what a row has besides its payload.
    static let rowOverhead = 512

    private let context: ShardContext
    private let congestion: Congestion
    private let rules: RuleStage
    private let outboxes: Outboxes
    private let scheduler: TaskScheduler
    private let storage: (any StorageStatus)?
    private let forwarding: (any NodeForwarding)?
    /// A few tasks for each connection, and one for each other producer.
    private var waiting: [Waiters] = []
    /// A charge ends with its obstacle.
    private var charges: [Producer: Obstacle] = [:]
    /// Those that are charged with `broadcasts`, which neither replaces another charge nor is replaced by one.
    private var broadcasters: Set<Producer> = []

    init(
        rules: RuleStage, outboxes: Outboxes, scheduler: TaskScheduler, storage: (any StorageStatus)?,
        forwarding: (any NodeForwarding)?, context: ShardContext
    ) {
        self.context = context
        congestion = context.congestion
        self.rules = rules
        self.outboxes = outboxes
        self.scheduler = scheduler
        self.storage = storage
        self.forwarding = forwarding
    }

    // MARK: The test

    /// - Returns: nil if the producer may go on.
    func obstacle(to demand: Demand, of producer: Producer? = nil) -> Obstacle? {
        if let set = demand.rules, rules.isCongested(set) { return .rules(set, installs: rules.sets.installs) }
        if let sink = demand.sinks.first(where: { persists(.sink($0)) }) { return .sink(sink) }
        if demand.needsWritableStorage, persists(.unwritableStorage) { return .unwritableStorage }
        if demand.needsWritableStorage, let sink = demand.rules?.refusingSink { return .sink(sink) }
        if demand.needsWritableStorage, let obstacle = fullQueue(of: demand.rules) { return obstacle }
        if demand.isStored, congestion.isLogBehind { return .log }
        if demand.isStored, demand.isLarge, congestion.largeMessages.isFull { return .largeMessages }
        if case let nodes = demand.nodes & congestion.nodes, nodes != 0 {
            return .link(slot: nodes.trailingZeroBitCount)
        }
        if case let shards = demand.shards & congestion.shards, shards != 0 {
            return .shard(shards.trailingZeroBitCount)
        }
        if let charged = charge(of: producer) { return charged }
        return isChargedForBroadcasts(producer) || demand.isBroadcast && congestion.isBroadcastBehind
            ? .broadcasts : nil
    }

    /// An overfull sink of these rules, or of those that take their derived messages. It drops no acknowledged row, so its bound
    /// holds only if new connections cannot add a message each.
    func overfullSink(of set: RuleSetRunner?) -> Obstacle? {
        guard congestion.hasOverfullSink, let set else { return nil }
        if set.isOverfull, rules.isCongested(set) { return .rules(set, installs: rules.sets.installs) }
        let charged = charge(of: Producer(set))
        if case .rules(let derived, _) = charged, derived.isOverfull { return charged }
        return nil
    }

    @inline(__always)
    func fullQueue(of set: RuleSetRunner?) -> Obstacle? {
        guard congestion.hasFullQueue, let set, set.isFull else { return nil }
        return .fullQueue(set, installs: rules.sets.installs)
    }

    /// Whether the rules on a route have a full queue, or republish to rules that have one.
    func meetsFullQueue(on route: Route?) -> Bool {
        guard congestion.hasFullQueue, let set = route?.rules else { return false }
        if case .fullQueue = charge(of: Producer(set)) { return true }
        return set.isFull
    }

    /// Whether a message would have to be queued or stored, and cannot be.
    /// - Parameter route: nil for a delayed message.
    func refuses(on route: Route?, qos: UInt8, isRetained: Bool, hasPayload: Bool, beginsFlow: Bool = false) -> Bool {
        qos > 0 && meetsFullQueue(on: route)
            || storage?.refuses(
                on: route, qos: qos, isRetained: isRetained, hasPayload: hasPayload, beginsFlow: beginsFlow) == true
    }

    func refuses(_ message: MessageView, on route: Route?, beginsFlow: Bool = false) -> Bool {
        refuses(
            on: route, qos: message.traits.qos, isRetained: message.traits.isRetained,
            hasPayload: !message.payload.isEmpty, beginsFlow: beginsFlow)
    }

    private func persists(_ obstacle: Obstacle) -> Bool {
        switch obstacle {
        case .rules(let set, let installs): installs == rules.sets.installs && rules.isCongested(set)
        case .fullQueue(let set, let installs): installs == rules.sets.installs && set.isFull
        case .sink(let sink): sink.isCongested || sink.isFull || sink.refusesRows
        case .unwritableStorage: storage?.isWritable == false
        case .log: congestion.isLogBehind
        case .largeMessages: congestion.largeMessages.isFull
        case .link(let slot): congestion.nodes & 1 << UInt64(slot) != 0
        case .shard(let shard): congestion.shards & 1 << UInt64(shard) != 0
        case .broadcasts: congestion.isBroadcastBehind
        }
    }

    // MARK: Demands

    /// The shards, links and sinks on a route. A shared group may choose any shard or node, and a retained message goes to
    /// all nodes.
    func demand(of route: Route, isRetained: Bool) -> Demand {
        let isForGroup = !route.groups.isEmpty
        return Demand(
            rules: route.rules, shards: isForGroup ? .max : route.remoteShards,
            nodes: isForGroup || isRetained ? .max : route.remoteNodes)
    }

    /// Whether ``demand(of:isRetained:)`` meets an obstacle, for the message path.
    @inline(__always)
    func isCongested(_ route: Route, _ message: MessageView) -> Bool {
        congestion.shards != 0 && (congestion.shards & route.remoteShards != 0 || !route.groups.isEmpty)
            || rules.isCongested(route.rules)
            || congestion.nodes != 0
                && (congestion.nodes & route.remoteNodes != 0 || !route.groups.isEmpty || message.traits.isRetained)
    }

    /// All that a message may need, before it is published.
    /// - Parameter route: nil for a message that is to be delayed.
    func demand(of route: Route?, topic: Bytes, qos: UInt8, isRetained: Bool) -> Demand {
        guard let route else { return Demand(isStored: true) }
        var demand = demand(of: route, isRetained: isRetained)
        // A republished or transformed message may go anywhere, and may be stored at any QoS. An overfull link would drop it.
        let mayRepublish = route.rules?.mayWait == false || route.checks?.changesRouting == true
        if mayRepublish { demand.nodes |= congestion.overfullNodes }
        let hasStoredTargets =
            route.storedQoS != nil || congestion.lacksFilters || route.rules?.isStored == true || !route.groups.isEmpty
        demand.isStored = mayRepublish || isRetained || qos > 0 && hasStoredTargets
        demand.isBroadcast =
            congestion.isBroadcastBehind && route.hasStoredSubscribers(qos: qos, context.settings)
            && congestion.broadcastSessions(on: topic) > 0
        return demand
    }

    /// The demand of a source, a rule's results or a replay, whose topics are unknown until the rules have run.
    func demand(of rules: RuleSetRunner? = nil, sinks: [SinkHandle] = []) -> Demand {
        Demand(rules: rules, sinks: sinks, nodes: congestion.overfullNodes, isStored: true, needsWritableStorage: true)
    }

    // MARK: Charges

    /// Makes the producer wait for an obstacle that its derived messages have met.
    func charge(_ obstacle: Obstacle?, to producer: Producer?) {
        guard let obstacle, let producer else { return }
        if obstacle == .broadcasts { broadcasters.insert(producer) } else { charges[producer] = obstacle }
    }

    func isChargedForBroadcasts(_ producer: Producer?) -> Bool {
        guard !broadcasters.isEmpty, let producer else { return false }
        if !congestion.isBroadcastBehind { broadcasters.remove(producer) }
        return broadcasters.contains(producer)
    }

    private func charge(of producer: Producer?) -> Obstacle? {
        guard !charges.isEmpty, let producer, let obstacle = charges[producer] else { return nil }
        if persists(obstacle) { return obstacle }
        charges[producer] = nil
        return nil
    }

    // MARK: Steps

    /// The bytes that a producer of batches may publish before it calls ``endStep()`` and repeats the test. A buffer with
    /// `on_full: block` drops the QoS 0 messages that overshoot it by far.
    var maxStepBytes: Int { rules.sets.mayBlock ? 16 << 10 : .max }

    /// Hands the rows so far to their sinks, so that the next test sees them.
    func endStep() {
        guard rules.sets.mayBlock else { return }
        rules.handOver()
        rules.tick &+= 1
    }

    // MARK: Waiting

    /// Runs a task at the end of a tick in which the obstacle is gone. Tasks run in order for as long as it stays so.
    /// - Parameter deadline: monotonic milliseconds after which a timer tick runs the task regardless.
    func wait(for obstacle: Obstacle, until deadline: Int64 = .max, then task: @escaping () -> Void) {
        let waiter = Waiter(deadline: deadline, task: task)
        if let waiters = waiting.first(where: { $0.obstacle == obstacle }) { return waiters.tasks.append(waiter) }
        let waiters = Waiters(obstacle)
        waiters.tasks.append(waiter)
        waiting.append(waiters)
    }

    /// Answers a producer on another thread, which asks again if it is not admitted. If it asked again for its turn among
    /// broadcasters, clients would always take that turn first, so the answer waits for it.
    /// - Parameter deadline: monotonic milliseconds from which the answer is false. A caller that stops waiting must set it.
    func request(
        until deadline: Int64 = .max, _ test: @escaping () -> Obstacle?, answer: @escaping (_ isAdmitted: Bool) -> Void
    ) {
        refresh()
        let obstacle = test()
        guard obstacle == .broadcasts else { return answer(obstacle == nil) }
        wait(for: .broadcasts, until: deadline) { [unowned self] in
            if context.now < deadline { request(until: deadline, test, answer: answer) } else { answer(false) }
        }
    }

    /// Resumes the producers that may go on. The last step of a tick.
    @inline(__always)
    func endTick() { if !waiting.isEmpty { resumeWaiting() } }

    func timerTick() {
        runOverdue()
        if !congestion.isBroadcastBehind { broadcasters.removeAll() }
        guard !charges.isEmpty else { return }
        refresh()
        charges = charges.filter { persists($0.value) }
    }

    func removeAll() {
        waiting = []
        charges = [:]
        broadcasters = []
    }

    private func runOverdue() {
        let now = context.now
        for waiters in waiting {
            let overdue = waiters.tasks.filter { $0.deadline <= now }
            guard !overdue.isEmpty else { continue }
            waiters.tasks.removeAll { $0.deadline <= now }
            for waiter in overdue { waiter.task() }
        }
    }

    private func resumeWaiting() {
        refresh()
        var hasResumed = false
        for waiters in waiting {
            // A producer that waits again goes to the end, so they take turns.
            for _ in 0..<waiters.tasks.count {
                guard !persists(waiters.obstacle) else { break }
                hasResumed = true
                let waiter = waiters.tasks.removeFirst()
                waiter.task()
            }
        }
        waiting.removeAll { $0.tasks.isEmpty }
        // This tick has committed and flushed already, so what they have published needs another.
        if hasResumed { scheduler.wake() }
        // The session log's confirmation wakes the shard. Nothing does at the end of the other obstacles.
        if waiting.contains(where: { $0.obstacle != .broadcasts && $0.obstacle != .largeMessages }) {
            scheduler.wakeSoon()
        }
    }

    /// Clears the congestion of the shards and links that have caught up.
    private func refresh() {
        outboxes.updateCongestion()
        forwarding?.updateCongestion()
    }
}
