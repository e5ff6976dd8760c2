import Broker
import ClusterSimulation
import Control
import Mesh

/// A machine: its disk, its configuration file, its clock, and the supervisor of the ``NodeProcess`` that runs on it.
final class SimulatedNode {
    static let shards = 2

    let name: String
    /// Its address, which is at first the one in its name.
    var host: String
    let role: NodeRole
    unowned let world: World
    private(set) var disk = MemoryDisk()
    private(set) var process: NodeProcess?
    /// What the last start has printed, if it failed.
    private(set) var startFailure: String?
    /// The last start has failed on damaged files, so the node must be replaced.
    private(set) var isBroken = false

    // What the operator sets.
    /// Whether the supervisor starts the process when it has ended.
    var isSupervised = false
    /// It has joined, and has neither left nor been given up.
    var isMember = false
    /// A recovery has left it out, so it has no copy of the cluster's data until it joins again.
    var isLeftOut = false
    /// The running `cluster join` commands that name it.
    var joinsAsTarget = 0
    /// The load balancer sends it new clients.
    var isBalanced = false {
        didSet {
            if !isBalanced { world.voters.release(self) }
            if isBalanced, !oldValue { linksBeganAt = world.now }
        }
    }
    /// `cluster.expected_cores`; nil for a node without discovery.
    var expectedCores: Int?
    /// Further keys of the `cluster` section, with their values.
    var clusterKeys: [String] = []
    let ownBuffer = OwnBuffer()

    /// Milliseconds by which its wall clock is wrong.
    var clockOffset: Int64 = 0 {
        didSet { process?.runtime.clockOffset = clockOffset }
    }

    /// When its process last started or ended, or joined the cluster.
    private(set) var linksBeganAt: Int64 = 0
    /// When its process last ended or was frozen.
    private(set) var interruptedAt: Int64 = 0

    private var restartAt: Int64 = 0

    init(host: String, role: NodeRole, in world: World) {
        name = "sluice@\(host)"
        self.host = host
        self.role = role
        self.world = world
    }

    /// Read at each start.
    var configuration: String {
        let seeds = world.nodes.filter { $0.role == .core }.map(\.name).joined(separator: ", ")
        let defaults = [
            "name: simulated", "close_listeners: true", "snapshot_after: \(world.snapshotKilobytes)KB",
            "advertise: '\(host):\(SimulatedSockets.port)'",
        ]
        let cluster =
            defaults.filter { key in !clusterKeys.contains { $0.hasPrefix(key.prefix { $0 != " " }) } }
            + (expectedCores.map {
                ["discovery_strategy: static", "static: {seeds: [\(seeds)]}", "expected_cores: \($0)"]
            } ?? [])
            + clusterKeys
        return """
            node: {name: \(name), role: \(role), data_dir: \(NodeProcess.dataDirectory), shards: \(Self.shards)}
            cluster: {\(cluster.joined(separator: ", "))}
            durability: \(world.durability.rawValue)
            rules: {source: cluster, dead_letters: {max_bytes: \(Limits.bufferBytes)}}
            \(world.limits.configuration)
            """
    }

    // MARK: The process

    var broker: EmbeddedBroker? { process?.broker }
    var rules: NodeRules? { process?.rules }
    var isRunning: Bool { broker != nil && !isFrozen }
    /// Its shards are blocked in the middle of a tick.
    var isBusy: Bool { process?.isBusy ?? false }
    /// A new client can reach it.
    var isListening: Bool { isBalanced && process?.isListening == true }
    var isReady: Bool { isListening && process?.readiness?.isReady == true }

    /// It ends with the process.
    var isFrozen: Bool {
        get { process?.runtime.isFrozen ?? false }
        set {
            process?.runtime.isFrozen = newValue
            if newValue { interruptedAt = world.now }
        }
    }

    /// What clients have done since the shards last ran.
    var pendingEvents: [() -> Void] {
        get { process?.pendingEvents ?? [] }
        set { process?.pendingEvents = newValue }
    }

    /// Must not block.
    func step() {
        if process == nil, isSupervised, world.now >= restartAt {
            world.trace(name, "starts")
            restartAt = .max
            linksBeganAt = world.now
            process = NodeProcess(on: self)
        }
        process?.step()
    }

    /// `kill -9`.
    /// - Parameter milliseconds: until the supervisor starts it again.
    func kill(for milliseconds: Int64, losesPower: Bool = false) {
        restartAt = world.now + milliseconds
        guard let ended = process.take() else { return }
        world.trace(name, "ends")
        linksBeganAt = world.now
        interruptedAt = world.now
        ended.kill(losesPower: losesPower)
    }

    /// SIGTERM. Blocks until the process has ended.
    func stop(for milliseconds: Int64) throws(Violation) {
        guard let stopping = process else { return }
        stopping.terminate { [self] in kill(for: milliseconds) }
        try world.wait(for: "\(name) stops", else: .commandHangs) { process !== stopping }
    }

    /// The process has stopped by its own decision, so the supervisor leaves it.
    func exited() {
        isSupervised = false
        kill(for: 0)
    }

    func started(failure: String?) {
        startFailure = failure
        isBroken = failure != nil && disk.hasDamage && disk.isHealthy
        guard let failure else { return }
        world.trace(name, "does not start: \(failure)")
        kill(for: 1000)
    }

    func wipe() {
        precondition(process == nil, "Only a stopped node is wiped.")
        disk = MemoryDisk()
        (startFailure, isBroken) = (nil, false)
    }

    // MARK: Commands

    /// `sluice ctl` on this machine. Blocks.
    func run<Request, Response>(_ operation: ControlOperation<Request, Response>, _ request: Request)
        throws(ControlError) -> Response
    {
        let result = perform { plane in
            Result { () throws(ControlError) in try plane.run(operation, request, as: .local("operator")) }
        }
        guard let result else { throw ControlError(.unreachable, "\(name) does not answer") }
        return try result.get()
    }

    /// Runs `body` as a command of the process. Blocks.
    /// - Returns: nil if the process takes no commands, or ends first.
    @discardableResult
    func perform<Value>(_ body: @escaping (ControlPlane) -> Value) -> Value? {
        var value: Value?
        guard let serving = process, serving.submit({ value = body($0) }) else { return nil }
        // A timeout is recorded, and the caller's next wait throws it.
        try? world.wait(for: "\(name) answers a command", else: .commandHangs, every: 10) {
            value != nil || process !== serving
        }
        return value
    }
}
