import Access
import Buffers
import Logging
import Mesh
import RowQueue
import RuleState
import Storage

/// A node without its threads and sockets. A ``BrokerNode`` adds those, and an ``EmbeddedBroker`` runs it in one thread.
///
/// `@unchecked Sendable`: the variables are set before the shards run, and the members are thread-safe.
final class NodeCore: @unchecked Sendable {
    let services: NodeServices
    let alarms: AlarmTable
    let certificateAlarms: CertificateAlarms
    let persistence: PersistentNode
    let queues: RowQueues
    let rules: RuleDistributor
    let results: ResultRouter
    let state: StateService
    /// Its leader subscribes for the sources. Nil for a node without a session log.
    let sourceLog: SharedRowLog?
    /// Has the rules' state if the node has no session log.
    let temporaryLog: TemporaryLog?
    /// What the rules' `getenv` sees.
    let ruleEnvironment: [String: String]
    /// Nil for a node without a mesh.
    private(set) var links: NodeLinks?
    private var persistentShards: [PersistentShard] = []
    private var linkedShards: [ShardLinks] = []

    init(_ options: NodeOptions, access: AccessControl?, runtime: any Runtime, logger: Logger) {
        services = NodeServices(options, access: access, runtime: runtime, logger: logger)
        alarms = AlarmTable(options.alarm, logger: logger)
        certificateAlarms = CertificateAlarms(alarms)
        let timeouts = QueueTimeouts(sender: options.timeouts.sender, commit: options.timeouts.commit)
        let limits = BudgetLimits(diskBytes: options.queues.diskBytes, memoryBytes: options.queues.memoryBytes)
        queues = RowQueues(node: options.name, timeouts: timeouts, limits: limits, runtime: runtime)
        queues.observeDraining { [redirector = services.redirector] in redirector.current != nil }
        rules = RuleDistributor(router: services.router, runtime: runtime)
        results = ResultRouter(rules, alarms: alarms)
        temporaryLog = options.temporaryDirectory.map(TemporaryLog.init)
        state = StateService(
            node: options.name, log: temporaryLog?.log ?? queues.shared, host: results, runtime: runtime, logger: logger
        )
        sourceLog = options.sessionDirectory == nil ? nil : queues.shared
        ruleEnvironment = options.ruleEnvironment
        persistence = PersistentNode(services, options: options, rows: queues.shared, alarms: alarms)
    }

    deinit { links?.end() }

    /// Exchanges routes, messages and retained topics with the nodes that the mesh reaches. Before ``makeShards(_:)``.
    /// - Parameters:
    ///   - highWaterMark: bytes towards one node at which publishers are paused.
    ///   - comparisonInterval: milliseconds between comparisons of the routes' hashes.
    func attach(mesh: any MeshLinks, highWaterMark: Int? = nil, comparisonInterval: Int64 = 30_000) {
        let links = NodeLinks(
            mesh: mesh, services: services, node: persistence,
            highWaterMark: highWaterMark ?? type(of: mesh).highWaterMark, comparisonInterval: comparisonInterval)
        self.links = links
        (persistence.links, persistence.retainedSync) = (links, links.retainedSync)
        services.conditions.set([.starting: true])
        services.router.links = links.routes
        services.router.exclusive.links = links.exclusives
        services.retained.replicate(origin: withBytes(services.name) { topicHash($0) })
        links.handleRouteHash()
    }

    func makeShards(_ options: NodeOptions) throws(RewriteError) -> [Shard] {
        // Routes, outboxes and congestion name shards by the bits of one word.
        let mailboxes = (0..<min(options.shards, 64)).map { _ in Mailbox() }
        var shards: [Shard] = []
        for index in mailboxes.indices {
            let context = services.makeContext(index: index, of: mailboxes.count, settings: options.mqtt)
            shards.append(
                try Shard(
                    context: context, node: services, options: options, mailboxes: mailboxes, store: persistence,
                    links: links))
        }
        Shard.connect(shards)
        (persistentShards, linkedShards) = (shards.compactMap(\.persistence), shards.compactMap(\.forwarding))
        return shards
    }

    /// Opens the node's own WAL. Once the shards can be woken, and before they run. Blocks.
    func openStorage(_ options: NodeOptions, hasThreads: Bool = true) throws(StorageError) {
        links?.begin(linkedShards)
        try persistence.open(persistentShards, storage: options.storage)
        queues.shared.connect(to: persistence.service)
        try queues.open(persistence.store, hasThread: hasThreads)
        if hasThreads { try state.startThread() }
    }

    /// Starts to take part in the links and the session log, once the shards run. Blocks.
    func connect(_ options: NodeOptions) throws(StorageError) {
        links?.open()
        try persistence.startSessionLog(options)
    }

    /// Closes the stores, once the shards and the sinks have ended.
    func close() {
        state.close()
        temporaryLog?.close()
        queues.close()
        persistence.close()
    }

    /// Call it twice a second, and ``timerTick(on:)`` after it.
    func timerTick(now: Int64) {
        persistence.timerTick(now: now)
        temporaryLog?.checkDisk()
        links?.timerTick(now: now)
    }

    /// The periodic work that publishes or writes to the WAL. In a tick of the first shard.
    static func timerTick(on shard: Shard) {
        shard.retained.removeExpired()
        shard.delayed.publishDue()
        shard.retained.sweepTombstones()
    }
}
