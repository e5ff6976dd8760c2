import ConfigSchema
package import Access
import Buffers
import Glibc
import Listeners
package import Logging
import MQTTCodec
import RuleEngine
import Sinks
import Storage
import Synchronization

/// One broker: its shards, listeners, rules, and what they share.
///
/// `@unchecked Sendable`: the lists are complete before the first of its threads starts and do not change afterwards; what does
/// change has its own owner or lock. The cluster's threads run before: for them the shards are there once ``isBuilt`` says so.
package final class BrokerNode: @unchecked Sendable {
    package let name: String
    package let version: String
    let settings: MQTTZone
    let logger: Logger
    /// For lines that clients can cause.
    let lines: LogThrottle
    let router: Router
    let registry = ClientRegistry()
    let retained: RetainedStore
    let delayed: DelayedStore
    let peaks = StatisticPeaks()
    let identity: UInt64
    let systemTopics: SystemTopics
    /// Nil: everybody may do everything.
    package let access: AccessControl?
    /// What sinks have in the store.
    let records = RecordStore()
    package let alarms: AlarmTable
    /// Run by the first shard.
    let boundsReport = BoundsReport()
    /// Sources of access control that have an alarm. The first shard's.
    var accessAlarms: Set<String> = []
    package let startedAt: Int64
    /// Empty until each of them can be woken. From any thread.
    var shards: [Shard] { isBuilt.load(ordering: .acquiring) ? builtShards : [] }
    private var builtShards: [Shard] = []
    private let isBuilt = Atomic<Bool>(false)
    private var loops: [ShardLoop] = []
    private(set) var acceptor: Acceptor?
    private var certificates: CertificateWatcher?
    private var threads: [NamedThread] = []
    private(set) var listenerContexts: [(context: ListenerContext, address: String)] = []
    private var store: DurableStore?
    let recovered = RecoveredExchanges()
    let received = ReceivedExchanges()
    let redirectionInForce = Guarded<Redirection?>(nil)
    /// Clients that were sent elsewhere.
    let redirectionTurn = Atomic<UInt64>(0)
    /// Settings that were changed since the start.
    let adoptedZone = Mutex<MQTTZone?>(nil)
    private let ruleSnapshot = Mutex(RuleSnapshot.empty)
    private let clientNumber = Atomic<UInt64>(0)
    let wakeTimer = WakeTimer()
    /// Set before the start; nil for a node without a mesh.
    var links: NodeLinks?

    package init(_ options: NodeOptions, access: AccessControl? = nil, logger: Logger) {
        self.access = access
        name = options.name
        version = options.version
        settings = options.mqtt
        self.logger = logger
        lines = LogThrottle(logger)
        router = Router(strategy: options.mqtt.sharedStrategy)
        retained = RetainedStore(limit: options.mqtt.retainedLimit, byteLimit: options.mqtt.retainedByteLimit)
        let topics = options.mqtt.topics
        delayed = DelayedStore(limit: topics.delayedLimit, byteLimit: topics.delayedByteLimit)
        alarms = AlarmTable(options.alarm, logger: logger)
        identity = withBytes(options.name) { topicHash($0) } & 0xFFFF
        startedAt = MonotonicClock.milliseconds
        systemTopics = SystemTopics(
            node: options.name, version: options.version, heartbeatInterval: options.heartbeatInterval,
            messageInterval: options.systemMessageInterval, startedAt: startedAt)
    }

    /// Messages on this node's disk for persistent sessions of other nodes, by node: of those that are away, or have just come back. Any
    /// thread, between start and stop.
    package var keptForNodes: [String: Int] { store.map(Self.keptForNodes) ?? [:] }

    /// Whether the disk has failed, so that only a new start helps. Any thread, between start and stop.
    package var hasStorageFailed: Bool { store?.log.admission.contains(.failed) ?? false }

    /// Sessions that have ended and left messages to shared groups that no other member has yet.
    let leftovers = Atomic<Int>(0)
    package var hasLeftovers: Bool { leftovers.load(ordering: .relaxed) > 0 }

    // MARK: Start

    /// Makes the shards and binds the listeners; returns when all are bound.
    /// - Parameter accepts: false leaves clients waiting in the listeners' backlogs until ``accept()``.
    /// - Throws: the first listener that could not be bound, with its address and the system's reason; nothing runs then.
    package func start(_ options: NodeOptions, accepts: Bool = true) throws {
        do {
            try begin(options)
            if accepts { try accept() }
        } catch {
            endThreads()
            // Nobody runs them: who stops the node must not wait for their answer.
            isBuilt.store(false, ordering: .releasing)
            throw error
        }
    }

    private func begin(_ options: NodeOptions) throws {
        let store = KeyValueStore()
        // Routes, outboxes and congestion name shards by the bits of one word.
        let shards = try (0..<min(options.shards, 64)).map { try makeShard($0, store, options) }
        for shard in shards { shard.prepareOutboxes(count: shards.count) }
        links?.begin(shards)
        loops = try shards.map { try ShardLoop(shard: $0) }
        build(shards)
        if let storage = options.storage {
            let store = try openStore(storage)
            self.store = store
            for shard in shards { shard.durable = DurableStage(store: store, shard: shard) }
            router.keepsForAbsent = links != nil
            try restore(from: store)
            try records.open(store)
        }
        try listen(options.listeners)
        for (index, loop) in loops.enumerated() {
            threads.append(try NamedThread("shard-\(index)", orThrow: TransportError.noThread) { loop.run() })
        }
        try wakeTimer.start()
        try certificates?.start()
        let publishes = options.alarm.publishes
        if let first = shards.first {
            alarms.open { alarm in first.execute { $0.announce(alarm, publishes: publishes) } }
        }
        links?.open()
    }

    private func makeShard(_ index: Int, _ store: KeyValueStore, _ options: NodeOptions) throws -> Shard {
        let stage = RuleStage(
            context: EvaluationContext(node: name, store: store, environment: options.ruleEnvironment),
            ignoresSystemTopics: options.ignoresSystemTopics, logger: logger)
        let shard = Shard(index: index, node: self, router: router, settings: settings, rules: stage, logger: logger)
        stage.attach(to: shard)
        stage.authorizes = access?.authorizes ?? false
        if !settings.topics.rewrites.isEmpty { shard.rewriter = try TopicRewriter(settings.topics.rewrites) }
        return shard
    }

    /// Shows the shards to other threads, whose errands wait for the loops from here on, and takes in what was changed before.
    private func build(_ shards: [Shard]) {
        builtShards = shards
        isBuilt.store(true, ordering: .sequentiallyConsistent)
        let rules = activeRules
        let zone = adoptedZone.withLock { $0 }
        for shard in shards {
            shard.rules.install(rules)
            if let zone { shard.settings = zone }
        }
    }

    /// Lets clients in. Once, unless ``start(_:accepts:)`` has done it.
    package func accept() throws {
        links?.acceptsClients.store(true, ordering: .releasing)
        if let acceptor {
            threads.append(try NamedThread("acceptor", orThrow: TransportError.noThread) { acceptor.run() })
        }
    }

    private func listen(_ listeners: [ListenerOptions]) throws {
        guard !listeners.isEmpty else { return }
        let acceptor = try Acceptor(lines: lines)
        self.acceptor = acceptor
        let targets: [Acceptor.Adopt] = loops.map { loop in { loop.adopt($0) } }
        var bound: [Listener] = []
        for options in listeners {
            let listener: Listener
            do {
                listener = try Listener(options, maxPacketSize: settings.maxPacketSize, logger: logger)
            } catch {
                throw ListenerError(id: options.id, problem: "\(error)")
            }
            do {
                listenerContexts.append((listener.context, try acceptor.listen(listener, targets: targets)))
            } catch {
                throw ListenerError(id: options.id, address: options.address(port: options.port), error)
            }
            bound.append(listener)
        }
        certificates = CertificateWatcher(bound, logger: logger)
    }

    /// Reads the certificates of the TLS listeners again; connections that there are keep theirs. Blocks on the files.
    /// - Returns: what went wrong, a sentence for each listener.
    @discardableResult
    package func reloadCertificates() -> [String] { certificates?.check(force: true) ?? [] }

    // MARK: Stop

    /// Takes no more connections, says goodbye to the clients there are, and publishes their wills. With a mesh it comes before the mesh's
    /// end, so that other nodes get these; ``stop()`` does it where it was not done. Blocks for at most some seconds.
    package func closeClients() {
        acceptor?.stop()
        certificates?.stop()
        forEachShard { shard in
            shard.beginDraining()
            for connection in shard.connections {
                connection.close(reason: "server_shutdown", code: .serverShuttingDown)
            }
        }
        // What they have sent each other by that.
        forEachShard { $0.rules.handOver() }
    }

    private func forEachShard(_ body: @escaping @Sendable (Shard) -> Void) {
        for shard in shards {
            let done = DoneSignal()
            shard.execute { shard in
                body(shard)
                shard.endTick()
                done.signal()
            }
            done.wait(milliseconds: 5000)
        }
    }

    /// Ends the threads, and the clients before them. Blocks for at most some seconds, and for as long as the sinks take.
    /// - Parameter drainSinks: called when no shard hands over any more and the store is still open.
    package func stop(drainSinks: () -> Void = {}) {
        alarms.close()
        access?.stop()
        closeClients()
        endThreads(drainSinks: drainSinks)
    }

    /// Ends what runs, also of a start that did not come to its end.
    private func endThreads(drainSinks: () -> Void = {}) {
        acceptor?.stop()
        certificates?.stop()
        for loop in loops { loop.stop() }
        wakeTimer.stop()
        for thread in threads { thread.join() }
        threads = []
        acceptor?.closeListeners()
        for shard in shards { shard.end() }
        drainSinks()
        records.close()
        store?.close()
        store = nil
    }

    // MARK: Rules

    /// Has the shards evaluate what waits for its rules and hand over the rows. Blocks for a tick of each, at most a
    /// second; not to be called on a shard's thread.
    func settleRules() {
        for shard in shards {
            let done = DoneSignal()
            shard.execute { shard in
                shard.rules.handOver()
                done.signal()
            }
            done.wait(milliseconds: 1000)
        }
    }

    /// Puts a set of rules in force on all shards: at once for new look-ups, with no message in between that sees half.
    func install(_ snapshot: RuleSnapshot) {
        let old = ruleSnapshot.withLock { current in
            defer { current = snapshot }
            return current
        }
        let kept = Set(snapshot.rules.map { ObjectIdentifier($0) })
        let before = Set(old.rules.map { ObjectIdentifier($0) })
        router.replaceRules(
            removed: old.rules.filter { !kept.contains(ObjectIdentifier($0)) && $0.isEnabled },
            added: snapshot.rules.filter { !before.contains(ObjectIdentifier($0)) && $0.isEnabled })
        for shard in shards { shard.execute { $0.rules.install(snapshot) } }
    }

    /// Calls `body` once every shard works with the rules that were installed before. On a shard's thread; at once
    /// without shards.
    func whenInstalled(_ body: @escaping @Sendable () -> Void) {
        guard !shards.isEmpty else {
            body()
            return
        }
        let gate = Gate(count: shards.count, body)
        for shard in shards { shard.execute { _ in gate.pass() } }
    }

    /// Has every shard do something, and waits until the WAL has it. Not for a shard's thread.
    func changeStored(_ body: @escaping @Sendable (Shard) -> Void) throws(ShardTimeout) {
        for call in shards.map({ ShardCall(on: $0, storing: body) }) { try call.wait() }
    }

    /// Collects something from every shard, on its thread. Not for a shard's thread.
    func collect<T: Sendable>(_ body: @escaping @Sendable (Shard) -> [T]) throws(ShardTimeout) -> [T] {
        var results: [T] = []
        for call in shards.map({ ShardCall(on: $0, returning: body) }) { results += try call.wait() }
        return results
    }

    var activeRules: RuleSnapshot { ruleSnapshot.withLock { $0 } }

    // MARK: Figures

    package var listeners: [ListenerStatus] {
        listenerContexts.map {
            ListenerStatus(
                $0.context, address: $0.address, isRunning: acceptor?.isListening($0.context) ?? false)
        }
    }

    /// Counters by EMQX's names, summed over the shards, sorted.
    package var metrics: [(name: String, value: Int)] {
        var sums: [String: Int] = [:]
        for shard in shards { for (name, value) in shard.counters.metrics { sums[name, default: 0] += value } }
        return sums.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    var connectionCount: Int { listenerContexts.reduce(0) { $0 + $1.context.current } }

    package var uptimeMilliseconds: Int64 { MonotonicClock.milliseconds - startedAt }

    /// A client identifier for a client that brought none. [MQTT-3.1.3-6]
    func makeClientID() -> String {
        let number = clientNumber.wrappingAdd(1, ordering: .relaxed).newValue
        let random = UInt64.random(in: .min ... .max)
        return "sluice-" + String(random, radix: 36) + String(number, radix: 36)
    }

    /// Has a shard look again in a few milliseconds, when nothing else would wake it.
    func scheduleWake(of shard: Shard) { wakeTimer.wake(shard) }
}

/// A listener that could not be set up.
package struct ListenerError: Error, CustomStringConvertible {
    package let id: String
    package let description: String

    init(id: String, problem: String) {
        self.id = id
        description = "listener \(id): \(problem)"
    }

    /// It could not be bound.
    init(id: String, address: String, _ error: TransportError) {
        self.id = id
        let key = "listeners.\(id.replacing(":", with: ".")).bind"
        let next =
            switch error.code {
            case EACCES: "ports below 1024 are for root, or for CAP_NET_BIND_SERVICE. Change \(key), or grant that."
            case EADDRNOTAVAIL: "this machine has no such address now. Change \(key)."
            default: "is another broker running there? Change \(key) or stop it."
            }
        description = "listener \(id) can't listen on \(address): \(error); \(next)"
    }
}
