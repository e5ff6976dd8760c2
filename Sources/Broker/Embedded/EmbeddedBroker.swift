import Buffers
package import Listeners
package import Logging
package import Replication
import RowQueue
import RuleState
import Storage
import Synchronization

/// Runs a ``BrokerNode`` without threads or sockets, for deterministic tests. [ADR-0035]
///
/// Nothing happens until the caller runs a tick. Not thread-safe.
package final class EmbeddedBroker {
    private final class WakeFlag: Sendable {
        let isSet = Atomic<Bool>(false)
    }

    /// Milliseconds between timer ticks, as in a running node.
    private static let timerInterval: Int64 = 500

    /// Shards that ``run()`` and ``advance(milliseconds:)`` skip, as if their threads were busy.
    package var suspendedShards: Set<Int> = []
    package let node: BrokerNode
    private let pollSinks: () -> Bool
    private let wakeFlag = WakeFlag()
    private let shards: [Shard]
    private var connectionCount: UInt64 = 0
    private var nextTimer: Int64
    private var isClosed = false

    var core: NodeCore { node.core }
    private var runtime: any Runtime { node.runtime }

    /// A standalone node on a ``ManualRuntime``.
    package convenience init(_ options: NodeOptions, seed: UInt64, logger: Logger) throws {
        let node = BrokerNode(options, runtime: ManualRuntime(seed: seed), hasThreads: false, logger: logger)
        try self.init(starting: node, options) { false }
    }

    /// Takes the place of ``BrokerNode/start(_:accepts:)``.
    /// - Parameter pollSinks: runs the sinks, and returns whether they have more to do at once.
    package init(starting node: BrokerNode, _ options: NodeOptions, pollSinks: @escaping () -> Bool) throws {
        assert(!node.hasThreads, "The node was created to run without threads.")
        var options = options
        options.storage?.hasThreads = false
        self.node = node
        self.pollSinks = pollSinks
        nextTimer = node.runtime.now + Self.timerInterval
        shards = try node.core.makeShards(options)
        for shard in shards { shard.mailbox.wake = { [wakeFlag] in wakeFlag.isSet.store(true, ordering: .relaxed) } }
        node.build(shards)
        try core.openStorage(options, hasThreads: false)
        try core.connect(options)
    }

    deinit { close() }

    /// Ends the node without a word to its clients or to other nodes.
    package func close() {
        guard !exchange(&isClosed, with: true) else { return }
        sessionLog?.stop()
        for shard in shards { shard.end() }
        core.rules.begin([])
        core.close()
    }

    // MARK: What an operator sees and does

    package var sessionCount: Int { core.services.registry.count }
    package var sessionLog: SessionService? { core.persistence.service }
    package var state: NodeState { core.services.conditions.state }
    package var alarms: AlarmTable { core.alarms }
    /// Whether listeners would be closed.
    package var refusesConnections: Bool { node.closures.withLock { !$0.isEmpty } }

    /// A counter by its metric name, summed over the shards.
    package func metric(_ name: String) -> Int {
        shards.flatMap(\.counters.metrics).reduce(0) { $0 + ($1.name == name ? $1.value : 0) }
    }

    // MARK: Running

    /// Serves a transport on a shard.
    /// - Returns: the receiver of its bytes and events, to be called within ``tick(_:_:)``.
    package func accept(_ transport: Transport, listener: ListenerContext, on index: Int) -> any TransportDelegate {
        connectionCount += 1
        let endpoints = Endpoints(
            number: connectionCount, peerHost: "127.0.0.1", peerPort: Int(connectionCount), localName: "embedded")
        return tick(index) { shards[index].accept(transport, endpoints: endpoints, listener: listener) }
    }

    /// Runs one tick of a shard, with `events` in the place of its sockets' events.
    package func tick<Result>(_ index: Int, _ events: () -> Result) -> Result {
        let shard = shards[index]
        shard.beginTick()
        shard.drainMailbox()
        defer { shard.endTick() }
        return events()
    }

    /// Runs the shards, the session log and the disk until none wakes another.
    package func run() {
        wakeFlag.isSet.store(true, ordering: .relaxed)
        runWoken()
    }

    /// Does what is due at the runtime's time.
    package func poll() {
        core.services.wakeTimer.wakeWaiting()
        if runtime.now >= nextTimer {
            nextTimer = runtime.now + Self.timerInterval
            for index in runningShards { tick(index, shards[index].timerTick) }
            core.timerTick(now: runtime.now)
            if let first = runningShards.first { tick(first) { NodeCore.timerTick(on: shards[first]) } }
        }
        runWoken()
    }

    /// Moves the clock, with a timer tick at each interval.
    package func advance(milliseconds: Int64) {
        guard let runtime = node.clock.system as? ManualRuntime else {
            preconditionFailure("Only a manual clock can be moved.")
        }
        let end = runtime.now + milliseconds
        while runtime.now < end {
            runtime.elapsed += min(end, nextTimer) - runtime.now
            poll()
            runtime.runTasks()
            run()
        }
    }

    private func runWoken() {
        var hasMore: Bool
        repeat {
            if wakeFlag.isSet.exchange(false, ordering: .relaxed) { for index in runningShards { tick(index) {} } }
            core.persistence.store?.log.runWriter()
            sessionLog?.runTurns()
            hasMore = pollSinks()
            if core.queues.poll() { hasMore = true }
            if core.state.poll() { hasMore = true }
        } while hasMore || wakeFlag.isSet.load(ordering: .relaxed)
    }

    private var runningShards: [Int] { shards.indices.filter { !suspendedShards.contains($0) } }
}
