import Broker
import Cluster
import ClusterSimulation
import ConfigSchema
import Dispatcher
import Logging
import Replication
import RowQueue
import Storage

/// A machine: its disk, and the process of the real broker that runs on it.
final class SimulatedNode {
    static let shards = 2

    let name: String
    let role: NodeRole
    unowned let world: World
    private(set) var disk = MemoryDisk()
    private(set) var membership: MembershipModel!
    var raftDisks: [String: RaftDisk] = [:]
    /// Whether a supervisor starts the process when it has ended.
    var isSupervised = false
    var isFrozen = false

    // The process.
    private(set) var broker: EmbeddedBroker?
    private(set) var rules: NodeRules?
    private(set) var mesh: SimulatedMesh?
    private(set) var cluster: SimulatedCluster?
    var raft: RaftMember?
    private(set) var isListening = false
    /// What clients did while the process could not run.
    var pendingEvents: [() -> Void] = []
    /// The broker's code is further up the stack, asleep.
    private(set) var isBusy = false
    private var files: ProcessFiles?
    private var startedAt: Int64 = 0
    private var restartAt: Int64 = 0

    /// When it last reached a quorum of the cores before it did not, and when it last did not.
    private var isolation: (since: Int64, until: Int64) = (0, .min)
    private var reachedQuorumAt: Int64 = 0

    init(_ name: String, role: NodeRole, in world: World) {
        self.name = name
        self.role = role
        self.world = world
        membership = MembershipModel(of: self, discoversAfter: nil)
    }

    var isRunning: Bool { broker != nil && !isFrozen }
    var isMember: Bool { membership.cluster === world.cluster && membership.target == nil }
    var isReady: Bool { isListening && broker?.state.isReady == true }

    /// The time up to which the node knows the persistent sessions' filters. A node that reaches no quorum cannot tell
    /// whether there is one, and goes on by the filters that it has.
    var knowsFiltersUntil: Int64 { world.now <= isolation.until ? isolation.since : .max }

    func wipe(discoversAfter delay: Int64?) {
        precondition(broker == nil, "Only a stopped node is wiped.")
        disk = MemoryDisk()
        raftDisks = [:]
        membership = MembershipModel(of: self, discoversAfter: delay)
    }

    private func start() {
        let files = ProcessFiles(disk)
        let mesh = world.network.node(name, role: role)
        let cluster = SimulatedCluster(of: self, mesh: mesh, files: files)
        self.files = files
        self.mesh = mesh
        self.cluster = cluster
        membership.processStarted()
        do {
            let (options, logger) = (options(files), world.logger(for: name))
            let node = BrokerNode(options, runtime: world.runtime, hasThreads: false, logger: logger)
            node.attach(mesh: cluster.links)
            node.sessionLog?.join(cluster)
            var sinks = ActiveRules.Options(dataDirectory: "/")
            sinks.adapt = SimulatedSink.adapter(on: self)
            let active = ActiveRules(node: node, options: sinks, logger: logger)
            rules = NodeRules(active)
            rules?.follow(membership, in: world)
            broker = try EmbeddedBroker(starting: node, options, pollSinks: active.runtime.poll)
        } catch {
            world.trace(name, "does not start: \(error)")
            return kill(for: 1000)
        }
        world.trace(name, "starts")
        startedAt = world.now
        mesh.start()
    }

    private func options(_ files: ProcessFiles) -> NodeOptions {
        var options = NodeOptions(version: "simulated", shards: Self.shards)
        options.name = name
        options.isReplicant = role == .replicant
        options.mqtt.queueLimits.messages = 100_000
        options.storage = StorageOptions(directory: "/data/store")
        options.storage?.files = files
        options.storage?.durability = world.durability
        options.sessionDirectory = "/data/sessions"
        return options
    }

    /// `kill -9`.
    /// - Parameter milliseconds: until a supervisor starts it again.
    func kill(for milliseconds: Int64) {
        guard !isBusy else { return }
        files?.isDead = true
        world.network.crash(name)
        end(for: milliseconds)
    }

    /// SIGTERM. Blocks.
    func stop(for milliseconds: Int64) {
        guard let stopping = broker else { return }
        guard !isFrozen else { return kill(for: milliseconds) }
        isListening = false
        startedAt = .max
        stopping.drain()
        rules?.active.runtime.queues.handOver(milliseconds: 3000, isFinal: true)
        guard broker === stopping else { return }
        stopping.sessionLog?.handOver()
        guard broker === stopping else { return }
        world.network.stop(name)
        end(for: milliseconds)
    }

    private func end(for milliseconds: Int64) {
        if let ended = broker.take() {
            world.trace(name, "ends")
            ended.close()
            world.retain(ended)
        }
        raft?.stop()
        raft = nil
        rules = nil
        mesh = nil
        cluster = nil
        isListening = false
        isFrozen = false
        pendingEvents = []
        restartAt = world.now + milliseconds
    }

    func step() {
        if broker == nil, isSupervised, world.now >= restartAt { start() }
        guard let broker, !isFrozen else { return }
        membership.step()
        raft?.step()
        cluster?.step()
        if world.now % 100 == 0 { noteIsolation() }
        guard !isBusy else { return }
        // As the alarm asks the operator to.
        if broker.hasStorageFailed, disk.room == nil, !disk.failsReads { return kill(for: 1000) }
        isBusy = true
        defer { isBusy = false }
        rules?.follow(membership, in: world)
        for event in exchange(&pendingEvents, with: []) { event() }
        broker.poll()
        // As `sluice start` does, it waits a moment for the session log.
        if !isListening, startedAt != .max,
            broker.sessionLog?.client.state.contains(.served) == true || world.now - startedAt >= 3000
        {
            try? broker.node.accept()
            isListening = true
        }
    }

    private func noteIsolation() {
        guard !world.cluster.isReached(by: self) else { return reachedQuorumAt = world.now }
        isolation = (world.now <= isolation.until ? isolation.since : reachedQuorumAt, world.now + 3000)
    }
}
