package import Archive
package import Broker
package import Dispatcher
package import Logging
package import NodeConfig
package import RowQueue
package import RuleFiles
package import RuleState
package import Sinks
import Synchronization
package import Windows

/// The rules that a node runs, and their sinks. Installing a rule set keeps whatever it does not change.
///
/// Thread-safe. The lock is never held while a message is processed.
package final class ActiveRules: Sendable {
    package struct Options: Sendable {
        /// Absolute. Relative paths of file sinks are below it.
        package var dataDirectory: String
        /// Whether the node has a WAL for buffered rows.
        package var storesRows = true
        package var deadLetters = DeadLetterSettings()
        /// Changes each sink before it starts. A simulation replaces its I/O here.
        package var adapt: @Sendable (SinkDefinition) -> SinkDefinition = { $0 }

        package init(dataDirectory: String) { self.dataDirectory = dataDirectory }
    }

    /// What an installation changed, by rule id.
    package struct Changes: Sendable {
        package var added: [String] = []
        package var changed: [String] = []
        package var removed: [String] = []
        /// Why sinks could not start, by sink id.
        package var failures: [String: String] = [:]
        package var backlog: [BacklogChange] = []

        package init() {}
    }

    /// Rows that sinks have not delivered yet, and that no other node would.
    package struct Undelivered: Sendable {
        /// A stop loses those that take too long.
        package var inMemory = 0
        /// In the node's own WAL.
        package var onDisk = 0
        /// In a session log that has no other core.
        var inSessionLog = 0

        /// These are delivered after a restart.
        package var stored: Int { onDisk + inSessionLog }
    }

    /// Which of its cluster's rule sets it is.
    package struct Generation: Sendable {
        let clusterID: UInt64
        let number: UInt64
        /// By `rule:<id>` or `action:<id>`, the generation that has last changed it.
        let objects: [String: UInt64]

        package init(clusterID: UInt64, number: UInt64, objects: [String: UInt64] = [:]) {
            self.clusterID = clusterID
            self.number = number
            self.objects = objects
        }
    }

    /// For a node without threads, whose owner polls the sinks.
    private final class NoPoller: Poller {
        func wakeUp() {}
        func run(until deadline: Int64) {}
        func shutDown() {}
    }

    private struct State {
        var installs = 0
        var rules: [InstalledRule] = []
        var plan: SinkPlan?
        /// By action id and content hash, the running sinks.
        var prepared: [String: PreparedSink] = [:]
        var descriptions: [SinkDescription] = []
        var backlogChanges: [BacklogChange] = []
    }

    package let runtime: SinkRuntime
    private let host: RuleHost
    private let sources: SourceService
    package let environment: SinkEnvironment
    private let adapt: @Sendable (SinkDefinition) -> SinkDefinition
    private let logger: Logger
    private let state = Mutex(State())
    /// Not in `state`, which is locked while an installation waits for the shards.
    private let activeStreams = Mutex<[StreamDefinition]>([])

    package init(node broker: BrokerNode, options: Options, logger: Logger) {
        host = RuleHost(broker)
        host.queues.deadLetters.rules.maxBytes = options.deadLetters.maxBytesPerRule ?? .max
        let followPacketSize: @Sendable () -> Void = { [host, limits = options.deadLetters] in
            RowSizeCheck(maxPacketSize: host.maxPacketSize, logger: logger).check(limits)
        }
        broker.observePacketSize(followPacketSize)
        followPacketSize()
        host.supervise(deadLetters: options.deadLetters)
        adapt = options.adapt
        self.logger = logger
        sources = SourceService(host, runtime: broker.runtime, logger: logger)
        broker.onClosingClients { [sources] in sources.stop() }
        runtime = SinkRuntime(
            queues: host.queues, publish: host.publisher,
            poller: broker.hasThreads ? nil : NoPoller(),
            logger: logger)
        var environment = SinkEnvironment(dataDirectory: options.dataDirectory, hasStore: options.storesRows)
        environment.nodeName = broker.name
        environment.runtime = broker.runtime
        environment.largestRowBytes = RowSizeCheck(maxPacketSize: host.maxPacketSize, logger: logger).largestRowBytes
        environment.setAlarm = { [alarms = broker.alarms] in alarms.set($0, to: $1) }
        environment.mqttSessions = sources.sessions
        self.environment = environment
    }

    /// The archives that clients may subscribe to. Shards may ask.
    package var streams: [StreamDefinition] { activeStreams.withLock { $0 } }

    /// How many rule sets have been installed.
    package var installCount: Int { state.withLock { $0.installs } }

    /// What the last installation did to queued rows, if there has been one since ``installCount`` had that value.
    package func backlogChanges(since installs: Int) -> [BacklogChange] {
        state.withLock { $0.installs > installs ? $0.backlogChanges : [] }
    }

    /// Activates a rule set on all shards. Blocks while sinks start, and while a removed rule gives its last rows.
    /// - Parameters:
    ///   - generation: nil outside a cluster.
    ///   - mayFail: whether the rules may run without this action's sink.
    /// - Throws: if another sink cannot start; nothing has changed then.
    package func install(_ loaded: LoadedRules, as generation: Generation? = nil, mayFail: (ActionDefinition) -> Bool)
        throws(SinkFailure) -> Changes
    {
        try state.withLock { state in
            Result { () throws(SinkFailure) in
                var changes = Changes()
                if loaded.definition.rules.contains(where: { $0.state != nil }) { try host.activator.prepareState() }
                var plan = plan(loaded, generation, reusing: state.plan)
                let sinks = try prepare(&plan, &state.prepared, mayFail, &changes.failures)
                var manifest = plan.manifest
                let version = RuleSetVersion(clusterID: manifest.clusterID, generation: manifest.generation)
                let outline = Self.outline(of: loaded)
                host.activator.drainRemovedRules(before: outline, version)
                manifest.time = runtime.queues.runtime.read().wall
                changes.backlog = runtime.queues.preview(manifest)
                let bridges = BridgePlan(loaded.definition).sessions
                sources.sessions.reserve(bridges)
                let installation = runtime.install(manifest, sinks: sinks, payloads: loaded.definition.payloads)
                let senders = Dictionary(bridges.flatMap { plan in plan.actions.map { ($0, plan.senders) } }) { $1 }
                for queue in runtime.queues.queues { queue.senders = senders[queue.action.id] ?? .all }
                changes.failures.merge(installation.failures) { $1 }
                let handles = zip(plan.entries, installation.handles).compactMap { entry, handle in
                    handle.map { (entry.key, $0) }
                }
                state.installs += 1
                activeStreams.withLock { $0 = loaded.definition.streams }
                RowSizeCheck(maxPacketSize: host.maxPacketSize, logger: logger).check(plan, after: state.plan)
                state.plan = plan
                state.backlogChanges = changes.backlog
                state.descriptions = SinkDescription.all(in: loaded)
                state.rules = RuleBuilder(
                    loaded, plan: plan, sinks: Dictionary(handles) { $1 }, generation: state.installs,
                    letters: runtime.queues.deadLetters.rules
                ) { [log = host.state.log] in StateChannel($0, version: version, log: log) }
                .rules(replacing: state.rules, &changes)
                host.activator.activate(
                    state.rules, validations: loaded.definition.validations,
                    transformations: loaded.definition.transformations,
                    generation: generation.map { Int($0.number) } ?? state.installs, of: outline, version,
                    installed: { installation.confirmEdits() }, drained: { installation.confirm() })
                sources.install(
                    loaded, bridges, sinks: runtime, dataDirectory: environment.dataDirectory)
                host.certificateAlarms.setUsers(plan.certificateUsers + sources.certificateUsers, of: .rules)
                for change in changes.backlog {
                    logger.notice(
                        "A rule change affects queued rows.", metadata: ["sink.change": "\(change.description)"]
                    )
                }
                return changes
            }
        }.get()
    }

    /// What installing the rules would do to the queued rows.
    /// - Parameter load: called only if there are any.
    package func preview(_ load: () -> LoadedRules) -> [BacklogChange] {
        guard runtime.queues.hasRows else { return [] }
        return runtime.queues.preview(plan(load(), nil, reusing: state.withLock { $0.plan }).manifest)
    }

    private static func outline(of loaded: LoadedRules) -> RuleSetOutline {
        RuleSetOutline(
            rules: Set(loaded.definition.rules.map(\.id)),
            brokenRules: Set(loaded.broken.keys.filter { $0.hasPrefix("rule:") }.map { String($0.dropFirst(5)) }),
            actions: Set(loaded.definition.actions.map(\.id)), resources: loaded.definition.resources)
    }

    /// Without a cluster, the clock orders the rule sets across restarts.
    private func plan(_ loaded: LoadedRules, _ generation: Generation?, reusing earlier: SinkPlan?) -> SinkPlan {
        let own = Generation(clusterID: 0, number: UInt64(clamping: runtime.queues.runtime.read().wall))
        return SinkPlan(loaded, generation: generation ?? own, environment: environment, reusing: earlier)
    }

    private func prepare(
        _ plan: inout SinkPlan, _ running: inout [String: PreparedSink], _ mayFail: (ActionDefinition) -> Bool,
        _ failures: inout [String: String]
    ) throws(SinkFailure) -> [PreparedSink?] {
        var prepared: [String: PreparedSink] = [:]
        func sink(for entry: SinkPlan.Entry) throws(SinkFailure) -> PreparedSink {
            let key = "\(entry.identity.id) \(entry.identity.content)"
            let definition = try entry.definition.get()
            let sink =
                if let known = running[key] { known } else {
                    try runtime.prepare(entry.identity.isUnavailable ? definition : adapt(definition))
                }
            prepared[key] = sink
            return sink
        }
        var sinks = [PreparedSink?](repeating: nil, count: plan.entries.count)
        for (index, entry) in plan.entries.enumerated() where entry.identity.isEnabled {
            do throws(SinkFailure) { sinks[index] = try sink(for: entry) } catch {
                guard entry.action.map(mayFail) ?? entry.identity.isUnavailable else {
                    throw SinkFailure("\(entry.identity.id): \(error.reason)")
                }
                failures[entry.identity.id] = error.reason
                guard let action = entry.action else { continue }
                plan.markUnavailable(action, at: index, because: error.reason)
                // Without a thread for this either, the rows fail in their rules. `failures` has the action already.
                sinks[index] = try? sink(for: plan.entries[index])
            }
        }
        running = prepared
        return sinks
    }

    /// Delivers what the sinks have until the deadline, once the shards have stopped. Rows on disk stay for the next start.
    /// - Returns: the number of lost rows by sink.
    package func drain(until deadline: ContinuousClock.Instant) -> [(name: String, lost: Int)] {
        runtime.stop(within: ContinuousClock.now.duration(to: deadline))
    }

    // MARK: Status

    /// Makes the counters include every message that was acknowledged before the call. Blocks for a tick of each shard.
    package func settle() { host.settle() }

    package var undelivered: Undelivered {
        settle()
        return Undelivered(
            inMemory: runtime.sinks.reduce(0) { $0 + $1.status().counters.inMemory },
            onDisk: runtime.queues.queues.reduce(0) { $0 + $1.localSize.rows },
            inSessionLog: runtime.queues.queues.reduce(0) { $0 + ($1.isReplicated ? 0 : $1.view.sharedRows ?? 0) })
    }

    /// The running sinks, then the removed ones that are still draining.
    package var sinkStatuses: [SinkStatus] {
        runtime.sinks.map { $0.status() }.sorted {
            ($0.isDraining ? 1 : 0, $0.type, $0.name) < ($1.isDraining ? 1 : 0, $1.type, $1.name)
        }
    }

    package var sourceStatuses: [SourceStatus] { sources.statuses }

    /// Sorted by id; also of the actions that are disabled or could not start.
    package var sinkDescriptions: [SinkDescription] { state.withLock { $0.descriptions } }

    /// By rule, what a trace record has for its SQL.
    package var sqlVersions: [String: String] { host.sqlVersions }

    /// Blocks.
    /// - Returns: nil unless this node leads the session log.
    package func stateStatus(of ruleID: String, key: String?, limit: Int) -> StateStatus? {
        host.state.status(of: ruleID, key: key, limit: limit)
    }

    /// Blocks. See ``StateService/place(of:isMessage:in:)``.
    package func statePlace(of id: StateTraceID, isMessage: Bool, in ruleID: String) -> StatePlace? {
        host.state.place(of: id, isMessage: isMessage, in: ruleID)
    }

    /// Blocks. See ``StateService/forget(_:of:)``.
    package func forget(_ key: String, of ruleID: String) -> ForgetOutcome { host.state.forget(key, of: ruleID) }

    /// In the order of the files.
    package var ruleStatuses: [RuleStatus] { host.ruleStatuses }

    /// The declarations, the validations and the transformations, in this order.
    package var checkStatuses: [CheckStatus] { host.checkStatuses }
}
