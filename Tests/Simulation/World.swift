import Broker
import Buffers
import Cluster
import ClusterSimulation
import Logging
import Storage

/// Three cores, a replicant, their network and their clients, on one clock and one seed.
final class World {
    private static let stepMilliseconds: Int64 = 5

    let runtime: ManualRuntime
    let network: SimulatedNetwork
    /// Of each lane of a link, in bytes per millisecond.
    let bandwidth: Int
    /// Raft entries between snapshots.
    let snapshotInterval: Int
    let durability: Durability
    private(set) var nodes: [SimulatedNode] = []
    private(set) var cluster: ClusterRecord!
    private(set) var rows: RowAudit!
    private(set) var state: StateAudit!
    private(set) lazy var faults = FaultInjector(in: self)
    var clients: [SimulatedClient] = []
    /// Pairs of names between which Raft's and the cluster's messages do not pass.
    var cuts: Set<Set<String>> = []
    /// By node, the times in which it may have lost a session by a forced attach, without being fenced.
    var silences: [String: [ClosedRange<Int64>]] = [:]
    /// Milliseconds that messages between nodes take longer.
    var delay = 0 {
        didSet { network.setExtraDelay(milliseconds: delay) }
    }
    /// Of all that was traced. Equal in two runs of a seed.
    private(set) var digest: UInt64 = 0
    /// The first of each check, in order.
    private(set) var violations: [Violation] = []

    private let isTracing: Bool
    private var random: SplitMix64
    private var disturbances = 0
    private var disturbedAt: Int64 = 0
    private var timers: [(due: Int64, body: () -> Void)] = []
    /// The one that ends the history.
    private var violation: Violation?
    private var deadline: (at: Int64, check: Check, goal: String) = (.max, .noProgress, "")
    /// A background task of an ended process may still be asleep.
    private var endedBrokers: [EmbeddedBroker] = []

    init(seed: UInt64, isTracing: Bool) {
        var random = SplitMix64(seed: seed)
        self.isTracing = isTracing
        runtime = ManualRuntime(seed: random.next())
        network = SimulatedNetwork(seed: random.next())
        bandwidth = [50, 500, 50_000][Int(random.next() % 3)]
        snapshotInterval = [20, 200, 2000][Int(random.next() % 3)]
        durability = random.next() % 2 == 0 ? .process : .fsync
        self.random = random
        network.setBandwidth(bytesPerMillisecond: bandwidth)
        nodes = ["n1", "n2", "n3", "r4"].map { SimulatedNode($0, role: $0 == "r4" ? .replicant : .core, in: self) }
        cluster = nodes[0].membership.cluster
        rows = RowAudit(in: self)
        state = StateAudit(in: self)
        runtime.whileSleeping = { [unowned self] in step() }
    }

    var now: Int64 { runtime.elapsed }

    func node(named name: String) -> SimulatedNode? { nodes.first { $0.name == name } }

    func isConnected(_ one: SimulatedNode, _ other: SimulatedNode) -> Bool {
        one.isRunning && other.isRunning && (cuts.isEmpty || !cuts.contains([one.name, other.name]))
    }

    func retain(_ broker: EmbeddedBroker) { endedBrokers.append(broker) }

    // MARK: Chance

    func draw<Number: FixedWidthInteger>(_ range: ClosedRange<Number>) -> Number { .random(in: range, using: &random) }
    func chance(oneIn count: Int) -> Bool { draw(1...count) == 1 }
    func pick<Element>(_ elements: [Element]) -> Element? { elements.randomElement(using: &random) }
    func isReplicationDue() -> Bool { chance(oneIn: 2 + delay / Int(Self.stepMilliseconds)) }

    // MARK: Time

    func after(_ milliseconds: Int64, _ body: @escaping () -> Void) { timers.append((now + milliseconds, body)) }

    func run(for milliseconds: Int64) throws(Violation) {
        let end = now + milliseconds
        try wait(for: "the clock") { now >= end }
    }

    /// Runs until the condition holds, which it must within two minutes.
    func wait(for goal: @autoclosure () -> String, else check: Check = .noProgress, until condition: () -> Bool)
        throws(Violation)
    {
        deadline = (now + 120_000, check, goal())
        defer { deadline.at = .max }
        while violation == nil, !condition() { runtime.sleep(milliseconds: 50) }
        if let violation { throw violation }
    }

    private func step() {
        runtime.elapsed += Self.stepMilliseconds
        if now > deadline.at { fail(deadline.check, "timed out: \(deadline.goal)") }
        // Ending the nodes wakes their background tasks.
        guard violation == nil else { return shutDown() }
        while let index = timers.firstIndex(where: { $0.due <= now }) { timers.remove(at: index).body() }
        network.advance(milliseconds: Int(Self.stepMilliseconds))
        for node in nodes { node.step() }
        for client in clients { client.step() }
        rows.step()
        runtime.runTasks()
    }

    func shutDown() {
        for node in nodes where node.broker != nil { node.kill(for: .max / 2) }
        timers = []
        clients = []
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
        guard isTracing else { return Logger(label: name) { _ in SwiftLogNoOpLogHandler() } }
        return Logger(label: name) { [runtime] in TraceLogHandler(name: $0, runtime: runtime) }
    }
}

private struct TraceLogHandler: LogHandler {
    let name: String
    let runtime: ManualRuntime
    var metadata: Logger.Metadata = [:]
    var logLevel = Logger.Level.info

    subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let fields = (event.metadata ?? [:]).map { " \($0)=\($1)" }.sorted().joined()
        print("\(runtime.elapsed)\t\(name)\t\(event.level): \(event.message)\(fields)")
    }
}
