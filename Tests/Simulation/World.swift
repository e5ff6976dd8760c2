import Buffers
import ClusterSimulation
import Logging
import Mesh
import Storage

/// The machines, their network and their clients, on one clock and one seed. [ADR-0035]
final class World {
    /// Of the clients and the operator. Its wall clock is right.
    let runtime: SimulatedRuntime
    let network: SimulatedTCP
    /// Of each connection, in bytes per millisecond.
    let bandwidth: Int
    /// `cluster.snapshot_after`.
    let snapshotKilobytes: Int
    /// A scenario may set this and ``limits`` before its nodes start.
    var durability: Durability
    var limits: Limits
    let usesDiscovery: Bool
    let senderPlan: SenderPlan
    /// Only those run that the operator starts.
    private(set) var nodes: [SimulatedNode] = []
    private(set) var rows: RowAudit!
    private(set) var state: StateAudit!
    private(set) var drops: DropCounters!
    private(set) var readiness: ReadinessAudit!
    private(set) lazy var voters = VoterAudit(in: self)
    private(set) lazy var presence = PresenceAudit(in: self)
    private(set) lazy var outages = OutageAudit(in: self)
    private(set) lazy var faults = FaultInjector(in: self)
    private(set) lazy var console = Console(in: self)
    private(set) lazy var deployer = RuleDeployer(in: self)
    var clients: [SimulatedClient] = []
    /// The rows that the webhooks of a scenario have received; nil in a history, whose audits get them.
    var scriptedRows: [(id: String, body: String)]?
    /// In a scenario, the only rule whose webhook fails while the receiver is down; nil for all rules.
    var failingRule: String?
    /// Of all that was traced. Equal in two runs of a seed.
    private(set) var digest: UInt64 = 0
    /// The first warnings and errors that the nodes have logged, each with its node's name.
    var warnings: [String] = []
    var reached: Set<Situation> = []
    /// The first of each check, in order.
    private(set) var violations: [Violation] = []

    private let scheduler = Scheduler()
    private let isTracing: Bool
    private var random: SplitMix64
    private var disturbances = 0
    private var disturbedAt: Int64 = 0
    /// The one that ends the history.
    private var violation: Violation?

    init(seed: UInt64, machines: [(host: String, role: NodeRole)] = History.machines, isTracing: Bool) {
        var random = SplitMix64(seed: seed)
        self.isTracing = isTracing
        runtime = SimulatedRuntime(on: scheduler, seed: random.next())
        network = SimulatedTCP(seed: random.next())
        bandwidth = [500, 5000, 50_000][Int(random.next() % 3)]
        snapshotKilobytes = [4, 64, 1024][Int(random.next() % 3)]
        durability = random.next() % 2 == 0 ? .process : .fsync
        usesDiscovery = random.next() % 3 == 0
        limits = Limits(seed: seed, using: &random)
        senderPlan = SenderPlan(seed: seed)
        self.random = random
        network.bytesPerMillisecond = bandwidth
        nodes = machines.map { SimulatedNode(host: $0.host, role: $0.role, in: self) }
        rows = RowAudit(in: self)
        state = StateAudit(in: self)
        drops = DropCounters(in: self)
        readiness = ReadinessAudit(in: self)
        scheduler.onStep = { [unowned self] in step() }
    }

    var now: Int64 { scheduler.now }
    /// The newest rules that the operator has submitted.
    var book: RuleBook { deployer.book }

    func node(named name: String) -> SimulatedNode? { nodes.first { $0.name == name } }

    /// For another process.
    func makeRuntime() -> SimulatedRuntime { SimulatedRuntime(on: scheduler, seed: random.next()) }

    // MARK: Chance

    func draw<Number: FixedWidthInteger>(_ range: ClosedRange<Number>) -> Number { .random(in: range, using: &random) }
    func chance(oneIn count: Int) -> Bool { draw(1...count) == 1 }
    func pick<Element>(_ elements: [Element]) -> Element? { elements.randomElement(using: &random) }

    // MARK: Time

    /// Runs `body` as a task of its own, which may block, like the next.
    func after(_ milliseconds: Int64, _ body: @escaping () -> Void) {
        scheduler.after(milliseconds) { [runtime] in runtime.spawn(body) }
    }

    func spawn(_ body: @escaping () throws(Violation) -> Void) {
        runtime.spawn { [self] in
            do throws(Violation) { try body() } catch { fail(error.check, error.detail) }
        }
    }

    func setClocks(forward milliseconds: Int64) { scheduler.wallOffset += milliseconds }

    func run(for milliseconds: Int64) throws(Violation) {
        runtime.sleep(milliseconds: milliseconds)
        if let violation { throw violation }
    }

    /// Blocks until the condition holds, which it must within two minutes.
    /// - Parameter interval: milliseconds between two tests of the condition.
    func wait(
        for goal: @autoclosure () -> String, else check: Check = .noProgress, every interval: Int64 = 50,
        until condition: () -> Bool
    ) throws(Violation) {
        let isMet = runtime.wait(until: runtime.now + 120_000, every: interval) { violation != nil || condition() }
        if !isMet { fail(check, "timed out: \(goal())") }
        if let violation { throw violation }
    }

    private func step() {
        network.advance(to: now)
        for client in clients { client.step(at: now) }
        for node in nodes { node.step() }
    }

    // MARK: Reporting

    /// Records a violation. The history goes on, so that it hides no other.
    func report(_ check: Check, _ detail: @autoclosure () -> String) {
        guard violation == nil, !violations.contains(where: { $0.check == check }) else { return }
        violations.append(Violation(check: check, time: now, detail: detail()))
        trace("FAILED", violations[violations.count - 1].description)
    }

    /// Records a violation, and ends the history.
    func fail(_ check: Check, _ detail: String) {
        report(check, detail)
        violation = violation ?? Violation(check: check, time: now, detail: detail)
    }

    /// Marks the start of a fault or an operator's command.
    /// - Returns: what marks its end.
    func disturb() -> () -> Void {
        disturbances += 1
        return { [unowned self] in
            disturbances -= 1
            disturbedAt = now
        }
    }

    /// Milliseconds since a fault or a command was last active.
    var calmTime: Int64 { disturbances > 0 ? 0 : now - disturbedAt }

    func trace(_ subject: String, _ event: String) {
        note(UInt64(event.utf8.count))
        if isTracing { print("\(now)\t\(subject)\t\(event)") }
    }

    /// Adds an event that is too frequent to be traced to the digest.
    func note(_ number: UInt64) { digest = (digest ^ number ^ UInt64(now) << 20) &* 0x100_0000_01B3 }

    func logger(for name: String) -> Logger {
        let handler = WorldLogHandler(name: name, world: self, logLevel: isTracing ? .info : .warning)
        return Logger(label: name) { _ in handler }
    }

    fileprivate func log(_ line: String, level: Logger.Level, from name: String) {
        if level >= .warning, warnings.count < 100 { warnings.append("\(name): \(line)") }
        if isTracing { print("\(now)\t\(name)\t\(level): \(line)") }
    }
}

/// `@unchecked Sendable`: the simulation has one thread.
private struct WorldLogHandler: LogHandler, @unchecked Sendable {
    let name: String
    unowned let world: World
    var logLevel: Logger.Level
    var metadata: Logger.Metadata = [:]

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let fields = (event.metadata ?? [:]).map { " \($0)=\($1)" }.sorted().joined()
        world.log("\(event.message)\(fields)", level: event.level, from: name)
    }
}
