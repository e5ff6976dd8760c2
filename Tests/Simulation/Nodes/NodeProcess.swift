import Access
import AccessBackends
import Broker
import ClusterSimulation
import ConfigSchema
import Control
import Dispatcher
import History
import Logging
import Mesh
import NodeConfig
import Storage

/// One run of `sluice start`: the product's ``NodeAssembly`` on a simulated clock, disk and sockets.
///
/// `@unchecked Sendable`: the simulation has one thread.
final class NodeProcess: @unchecked Sendable {
    static let dataDirectory = "/data"
    private static let configurationFile = "/etc/sluice.yaml"

    /// Takes the place of a thread. While one is blocked, the others go on.
    private final class Loop {
        var turn: (() -> Void)?
        private(set) var isBlocked = false

        func run() {
            guard !isBlocked, let turn else { return }
            isBlocked = true
            turn()
            isBlocked = false
        }
    }

    let runtime: SimulatedRuntime
    /// Nil until it runs, like the next.
    private(set) var broker: EmbeddedBroker?
    private(set) var rules: NodeRules?
    private(set) var acceptsCommands = false
    var pendingEvents: [() -> Void] = []

    private unowned let node: SimulatedNode
    private let files: ProcessFiles
    private let sockets: SimulatedSockets
    private let loops = (mesh: Loop(), metaLog: Loop(), sessionLog: Loop(), shards: Loop(), rules: Loop())
    private var assembly: NodeAssembly?
    private var acceptsClients = false
    private var runningCommands = 0
    private var isStopping = false

    init(on node: SimulatedNode) {
        self.node = node
        runtime = node.world.makeRuntime()
        runtime.clockOffset = node.clockOffset
        files = ProcessFiles(node.disk, pause: runtime.sleep)
        sockets = node.world.network.makeProcess(host: node.host, runtime: runtime)
        // Never released: a killed process runs no destructors, and its tasks may hold the locks that they need.
        _ = Unmanaged.passRetained(self)
        runtime.spawn { [self] in
            do { try start() } catch { return node.started(failure: "\(error)") }
            node.started(failure: nil)
        }
    }

    var isBusy: Bool { loops.shards.isBlocked }
    var isListening: Bool { acceptsClients && broker?.refusesConnections == false }
    /// The answer of `/readyz`; nil while it starts or stops.
    var readiness: Readiness? { acceptsClients ? assembly?.plane.readiness : nil }

    /// Gives each loop a turn, in the order in which a message passes them. Must not block.
    func step() {
        guard !runtime.isFrozen else { return }
        runtime.spawn { [loops] in
            loops.mesh.run()
            loops.metaLog.run()
            loops.sessionLog.run()
            loops.shards.run()
            loops.sessionLog.run()
            loops.mesh.run()
            loops.rules.run()
        }
    }

    /// - Returns: false if its admin socket is closed.
    func submit(_ command: @escaping (ControlPlane) -> Void) -> Bool {
        guard acceptsCommands, let plane = assembly?.plane else { return false }
        runningCommands += 1
        runtime.spawn { [self] in
            command(plane)
            runningCommands -= 1
        }
        return true
    }

    // MARK: Start

    private func start() throws {
        let environment = Environment { [files, text = node.configuration] path in
            path == Self.configurationFile ? Array(text.utf8) : try? files.readFile(path)
        }
        let loaded = BrokerConfiguration.load(file: Self.configurationFile, environment: environment, catalogue: .full)
        guard let configuration = loaded.configuration else {
            throw RunningCluster.Failure("the configuration is invalid: \(loaded.problems.map(\.headline))")
        }
        var options = NodeOptions(configuration, version: "simulated", environment: [:])
        options.storage?.files = files
        let assembly = try assemble(configuration, options, environment)
        self.assembly = assembly
        try assembly.followCluster()
        _ = assembly.rules.load()
        try startShards(of: assembly, options)
        try assembly.startControl()
        acceptsCommands = true
        assembly.awaitService()
        try assembly.node.accept()
        acceptsClients = true
    }

    private func assemble(_ configuration: BrokerConfiguration, _ options: NodeOptions, _ environment: Environment)
        throws -> NodeAssembly
    {
        let logger = node.world.logger(for: node.name)
        let access = try AccessControl(configuration.access, dataDirectory: nil, bans: openBans(), logger: logger)
        let broker = BrokerNode(options, access: access, runtime: runtime, hasThreads: false, logger: logger)
        let shared = try sockets.meshOptions(name: node.name, nodeID: 1)
        let cluster = try RunningCluster(
            configuration, for: broker, credentials: .init(cookie: shared.cookie, certificate: shared.certificate),
            logger: logger
        ) { TCPMesh($0, sockets: sockets, runtime: runtime, logger: logger) }
        loops.mesh.turn = { [sockets] in if sockets.hasWork { sockets.poll() } }
        loops.metaLog.turn = cluster.pollMetaLog
        loops.sessionLog.turn = cluster.pollSessionLog
        var ruleOptions = RuleDeployment.Options(configuration)
        ruleOptions.sinks.adapt = SimulatedSink.adapter(on: node)
        return try NodeAssembly(
            configuration, file: Self.configurationFile, environment: environment, node: broker, access: access,
            cluster: cluster, ruleOptions: ruleOptions, history: NodeHistory.self,
            terminate: { self.terminate(exit: self.node.exited) },
            logger: logger)
    }

    /// The other tables of access control stay empty.
    private func openBans() throws(AccessFailure) -> BanTable {
        let files = TableFiles { [files] path throws(AccessFailure) in
            do { return try files.readFile(path) } catch { throw AccessFailure("\(error)") }
        } replace: { [files] path, bytes throws(AccessFailure) in
            do { try files.replaceFile(path, with: bytes) } catch { throw AccessFailure("\(error)", .unavailable) }
        }
        return try BanTable(path: Self.dataDirectory + "/banned.json", files: files)
    }

    private func startShards(of assembly: NodeAssembly, _ options: NodeOptions) throws {
        let rules = NodeRules(assembly.rules.active)
        let broker = try EmbeddedBroker(starting: assembly.node, options, pollSinks: rules.active.runtime.poll)
        rules.update()
        (self.broker, self.rules) = (broker, rules)
        loops.rules.turn = rules.update
        node.ownBuffer.noteStart()
        loops.shards.turn = { [unowned self] in
            if !pendingEvents.isEmpty { for event in exchange(&pendingEvents, with: []) { event() } }
            broker.poll()
            scanOwnBuffer()
        }
    }

    private func scanOwnBuffer() {
        if let rules { node.ownBuffer.scan(rules.active.runtime.queues.local, on: node.disk) }
    }

    // MARK: End

    /// SIGTERM, which ends a process at once until it accepts clients.
    /// - Parameter exit: called when it has stopped.
    func terminate(exit: @escaping () -> Void) {
        guard !exchange(&isStopping, with: true) else { return }
        runtime.spawn { [self] in
            guard exchange(&acceptsClients, with: false), let assembly else { return exit() }
            assembly.stop {
                acceptsCommands = false
                while runningCommands > 0 { runtime.sleep(milliseconds: 1) }
            }
            while isBusy { runtime.sleep(milliseconds: 1) }
            loops.shards.turn = broker?.close
            loops.shards.run()
            exit()
        }
    }

    func kill(losesPower: Bool) {
        runtime.kill()
        if losesPower { sockets.powerOff() } else { sockets.kill() }
        // A turn that the disk has blocked may have written rows, which a power loss takes before the next run's scan.
        files.isReadOnly = true
        if isBusy { scanOwnBuffer() }
        files.isDead = true
    }
}
