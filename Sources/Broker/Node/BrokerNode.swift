package import Access
package import Buffers
import Glibc
import Listeners
package import Logging
import MQTTCodec
package import Mesh
import NodeConfig
package import Replication
import RowQueue
package import Storage
import Synchronization

/// One broker: its shards, listeners, rules, and what they share.
///
/// `@unchecked Sendable`: the lists are complete before the first of its threads starts and do not change afterwards; what does
/// change has its own owner or lock. The cluster's threads run before: for them the shards are there once ``isBuilt`` says so.
package final class BrokerNode: @unchecked Sendable {
    package let name: String
    package let version: String
    package let clock: ClusterClock
    /// Its wall clock is the cluster time.
    package var runtime: any Runtime { clock }
    /// Has the data directory.
    package let files: any FileOperations
    /// False if an ``EmbeddedBroker`` runs it.
    package let hasThreads: Bool
    private let sourceStop = Mutex<(@Sendable () -> Void)?>(nil)
    private let packetSizeObserver = Mutex<(@Sendable () -> Void)?>(nil)
    let settings: MQTTZone
    let core: NodeCore
    let peaks = StatisticPeaks()
    package let startedAt: Int64
    /// Empty until each of them can be woken. From any thread.
    var shards: [Shard] { isBuilt.load(ordering: .acquiring) ? builtShards : [] }
    private var builtShards: [Shard] = []
    private let isBuilt = Atomic<Bool>(false)
    private let hasClosedClients = Atomic<Bool>(false)
    private var loops: [ShardLoop] = []
    private(set) var acceptor: Acceptor?
    private var certificates: CertificateWatcher?
    private var certificateMonitor: CertificateMonitor?
    private var boundListeners: [Listener] = []
    private var threads: [NamedThread] = []
    private(set) var listenerContexts: [(context: ListenerContext, address: String)] = []
    private var housekeeper: Housekeeper?
    /// Settings that were changed since the start.
    let adoptedZone = Mutex<MQTTZone?>(nil)
    let closures = Mutex<Set<Closure>>([])

    package init(
        _ options: NodeOptions, access: AccessControl? = nil, runtime: any Runtime = SystemRuntime(),
        hasThreads: Bool = true, logger: Logger
    ) {
        var options = options
        if !hasThreads { options.storage?.hasThreads = false }
        name = options.name
        version = options.version
        clock = ClusterClock(runtime)
        files = options.storage?.files ?? SystemFiles()
        self.hasThreads = hasThreads
        settings = options.mqtt
        core = NodeCore(options, access: access, runtime: clock, logger: logger)
        startedAt = runtime.now
    }

    package var alarms: AlarmTable { core.alarms }
    package var certificateAlarms: CertificateAlarms { core.certificateAlarms }
    /// What the broker itself knows of the node's state.
    package var conditions: NodeConditions { services.conditions }
    package var topicMetrics: TopicMetrics { services.topicMetrics }
    var services: NodeServices { core.services }
    var persistence: PersistentNode { core.persistence }
    /// Nil allows every client everything.
    package var access: AccessControl? { services.access }
    var logger: Logger { services.logger }
    var lines: LogThrottle { services.lines }
    var router: Router { services.router }
    var registry: ClientRegistry { services.registry }
    var retained: RetainedStore { services.retained }
    var delayed: DelayedStore { services.delayed }
    /// Nil for a node without a mesh.
    var links: NodeLinks? { core.links }
    /// Nil for a node that stores no sessions.
    package var sessionLog: SessionService? { persistence.service }

    /// Serves the subscriptions to streams; nil refuses them. Any thread.
    package func setStreams(_ streams: (any StreamService)?) { services.streams.withLock { $0 = streams } }

    /// Whether the disk has failed, so that only a restart helps. Any thread, between start and stop.
    package var hasStorageFailed: Bool { persistence.hasFailed }

    /// Applies a zone that differs from the active one only in `live` keys. Values announced to a connected client stay
    /// valid for it. Any thread.
    package func adopt(_ zone: MQTTZone) {
        topicMetrics.adopt(zone.topics.counted.values, wall: runtime.read().wall)
        if services.maxPacketSize.exchange(zone.maxPacketSize, ordering: .relaxed) != zone.maxPacketSize {
            packetSizeObserver.withLock { $0 }?()
        }
        // For shards that are being built.
        adoptedZone.withLock { $0 = zone }
        for shard in shards { shard.execute { $0.adopt(zone) } }
    }

    /// Waits until the shards have applied the zone. Not for a shard's thread.
    package func awaitZone() throws(ShardTimeout) { _ = try collect { _ in [Int]() } }

    /// - Parameter changed: called on any thread when `mqtt.max_packet_size` has changed.
    package func observePacketSize(_ changed: @escaping @Sendable () -> Void) {
        packetSizeObserver.withLock { $0 = changed }
    }

    // MARK: Start

    /// Makes the shards and binds the listeners; returns when all are bound.
    /// - Parameter accepts: false leaves clients waiting in the listeners' backlogs until ``accept()``.
    /// - Throws: the first listener that could not be bound, with its address and the system's reason; nothing runs then.
    package func start(_ options: NodeOptions, accepts: Bool = true) throws {
        do {
            try begin(options)
            if accepts {
                awaitSessions(milliseconds: 60_000)
                try accept()
            }
        } catch {
            endThreads()
            // Nobody runs them: who stops the node must not wait for their answer.
            isBuilt.store(false, ordering: .releasing)
            core.rules.begin([])
            throw error
        }
    }

    private func begin(_ options: NodeOptions) throws {
        let shards = try core.makeShards(options)
        loops = try shards.map { try ShardLoop(shard: $0, wakeupWindow: options.wakeupWindow) }
        build(shards)
        try core.openStorage(options)
        try listen(options.listeners)
        for (index, loop) in loops.enumerated() {
            threads.append(try NamedThread("shard-\(index)", orThrow: TransportError.noThread) { loop.run() })
        }
        try services.wakeTimer.start()
        try certificates?.start()
        let publishes = options.alarm.publishes
        if let first = shards.first {
            alarms.open { alarm in
                first.execute { AlarmAnnouncer(alarm: alarm, shard: $0).announce(publishes: publishes) }
            }
        }
        try core.connect(options)
        housekeeper = Housekeeper(node: self, options: options)
        try housekeeper?.start()
        certificateMonitor = CertificateMonitor(certificateAlarms, listeners: boundListeners, access: access)
        try certificateMonitor?.start()
    }

    /// Waits until the session log serves this node and has granted it its sessions, and for as long as sessions of an earlier
    /// version are imported. Blocks.
    /// - Parameter milliseconds: how long to wait for a leader.
    package func awaitSessions(milliseconds: Int64) {
        sessionLog?.awaitSessions(milliseconds: milliseconds)
        forEachShard { _ in }
    }

    /// Shows the shards to other threads, whose errands wait for the loops from here on, and takes in what was changed before.
    func build(_ shards: [Shard]) {
        builtShards = shards
        isBuilt.store(true, ordering: .sequentiallyConsistent)
        core.rules.begin(shards)
        let zone = adoptedZone.withLock { $0 }
        if let zone { for shard in shards { shard.adopt(zone) } }
    }

    /// Lets clients in. Once, unless ``start(_:accepts:)`` has done it.
    package func accept() throws {
        conditions.set([.starting: false])
        if let acceptor {
            threads.append(try NamedThread("acceptor", orThrow: TransportError.noThread) { acceptor.run() })
        }
    }

    private func listen(_ listeners: [ListenerOptions]) throws {
        guard !listeners.isEmpty else { return }
        let acceptor = try Acceptor(lines: lines)
        self.acceptor = acceptor
        let targets: [Acceptor.Adopt] = loops.map { loop in { loop.adopt($0) } }
        for options in listeners {
            let listener: Listener
            do {
                listener = try Listener(
                    options, logger: logger,
                    isLocalOnly: { [access, id = options.id] in access?.login(on: id)?.isLocalOnly == true },
                    maxPacketSize: { [services] in services.maxPacketSize.load(ordering: .relaxed) })
            } catch {
                throw ListenerError(id: options.id, problem: "\(error)")
            }
            do {
                listenerContexts.append((listener.context, try acceptor.listen(listener, targets: targets)))
            } catch {
                throw ListenerError(id: options.id, address: options.address(port: options.port), error)
            }
            boundListeners.append(listener)
        }
        certificates = CertificateWatcher(boundListeners, logger: logger)
    }

    /// Reads the certificates of the TLS listeners again; connections that there are keep theirs. Blocks on the files.
    /// - Returns: what went wrong, a sentence for each listener.
    @discardableResult
    package func reloadCertificates() -> [String] { certificates?.check(force: true) ?? [] }

    // MARK: Stop

    /// - Parameter stop: disconnects the sources, before the clients are closed. It may block for some seconds.
    package func onClosingClients(_ stop: @escaping @Sendable () -> Void) { sourceStop.withLock { $0 = stop } }

    /// Takes no more connections, says goodbye to the clients there are, and publishes their wills. With a mesh it comes before the mesh's
    /// end, so that other nodes get these; ``stop()`` does it where it was not done. Blocks for at most some seconds.
    package func closeClients() {
        acceptor?.stop()
        certificates?.stop()
        sourceStop.withLock { $0 }?()
        core.links?.recordLastRetainedSync()
        forEachShard { shard in
            shard.context.beginDraining()
            shard.persistence?.flushQueuedBroadcasts()
            for connection in shard.connections {
                connection.close(reason: "server_shutdown", code: .serverShuttingDown)
            }
        }
        if !hasClosedClients.exchange(true, ordering: .relaxed) {
            awaitWills()
            awaitPresenceEvents()
        }
        // Once the shards have received each other's wills.
        forEachShard { shard in
            shard.sessions.dropQueuesInMemory()
            shard.rules.handOver()
        }
        core.queues.beginHandOver()
        core.queues.awaitHandOver(milliseconds: 3000)
        if let sessionLog, sessionLog.client.state.isReplicated {
            sessionLog.client.flush(milliseconds: 2000)
            if case let voters = sessionLog.status().voters, voters.contains(name) {
                core.queues.endQuorum(of: voters.count)
            }
        }
        sessionLog?.handOver()
    }

    /// Waits for an election, since the next holders would report the closed connections as `node_down`.
    private func awaitPresenceEvents() {
        guard let client = sessionLog?.client else { return }
        _ = runtime.wait(until: runtime.now + 2000, every: 10) {
            persistence.presence.isEmpty || client.state.isUnavailable
        }
    }

    /// Waits for the authorizers' decisions on wills: for 30 seconds, or until none has come for 10.
    private func awaitWills() {
        guard access?.authorizes == true else { return }
        func total(_ count: @escaping @Sendable (WillPublisher) -> Int) -> Int {
            let sum = Atomic(0)
            forEachShard { sum.add(count($0.wills), ordering: .relaxed) }
            return sum.load(ordering: .relaxed)
        }
        var progress = (decided: 0, at: runtime.now)
        _ = runtime.wait(until: runtime.now + 30_000, every: 10) {
            if case let decided = total({ $0.questions.decidedCount }), decided > progress.decided {
                progress = (decided, runtime.now)
            }
            return total { $0.questions.waitingCount } == 0 || runtime.now - progress.at >= 10_000
        }
        guard case let count = total({ $0.questions.waitingCount + $0.undecided.count }), count > 0 else { return }
        logger.warning(
            "Wills were not published, because their authorization failed or timed out. Persistent sessions keep theirs.",
            metadata: ["count": "\(count)"])
    }

    private func forEachShard(_ body: @escaping @Sendable (Shard) -> Void) {
        for shard in shards {
            let done = runtime.makeSemaphore()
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
        closeClients()
        access?.stop()
        endThreads(drainSinks: drainSinks)
    }

    /// Ends what runs, also of a start that did not come to its end.
    private func endThreads(drainSinks: () -> Void = {}) {
        acceptor?.stop()
        certificates?.stop()
        certificateMonitor?.stop()
        housekeeper?.stop()
        sessionLog?.stop()
        for loop in loops { loop.stop() }
        services.wakeTimer.stop()
        for thread in threads { thread.join() }
        threads = []
        acceptor?.closeListeners()
        for shard in shards { shard.end() }
        drainSinks()
        core.close()
    }

    // MARK: Shards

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

    var activeRules: RuleSnapshot { core.rules.active }

    // MARK: Figures

    package var listeners: [ListenerStatus] {
        zip(listenerContexts, boundListeners).map {
            ListenerStatus(
                $0.context, address: $0.address, isRunning: acceptor?.isListening($0.context) ?? false,
                login: access?.login(on: $0.context.id),
                validities: $1.validities
                    + certificateAlarms.validities(inFile: $1.options.publicEndpoint.certificateFile),
                denials: services.denials.tally(ofListener: $0.context.id))
        }
    }

    /// Counters by EMQX's names, summed over the shards, sorted.
    package var metrics: [(name: String, value: Int)] {
        var sums: [String: Int] = [:]
        for shard in shards { for (name, value) in shard.counters.metrics { sums[name, default: 0] += value } }
        return sums.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    }

    var connectionCount: Int { listenerContexts.reduce(0) { $0 + $1.context.current } }

    package var uptimeMilliseconds: Int64 { runtime.now - startedAt }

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
            case EACCES where address.hasPrefix("unix:"):
                "let this user write to the socket's directory, or change \(key)."
            case ENOENT: "create the socket's directory, or change \(key)."
            case EACCES: "ports below 1024 need root or CAP_NET_BIND_SERVICE. Change \(key), or grant the capability."
            case EADDRNOTAVAIL: "this machine has no such address. Change \(key)."
            case EADDRINUSE: "is another broker running there? Change \(key) or stop it."
            default: "change \(key)."
            }
        description = "listener \(id) cannot listen on \(address): \(error); \(next)"
    }
}
