import Buffers
import Consensus
import Foundation
import Synchronization
import Testing

/// A clock that the test moves, and background tasks that run when it says so.
final class ScriptedRuntime: Runtime {
    private final class Task: BackgroundTask {
        let body: Mutex<(@Sendable () -> Void)?>

        init(_ body: @escaping @Sendable () -> Void) { self.body = Mutex(body) }

        var isFinished: Bool { body.withLock { $0 == nil } }
        func wait() { body.withLock { $0.take() }?() }
    }

    private let state: Mutex<(now: Int64, generator: SplitMix64, tasks: [Task])>

    init(seed: UInt64) { state = Mutex((1_000_000, SplitMix64(seed: seed), [])) }

    var now: Int64 { state.withLock { $0.now } }
    func read() -> ClockReading { ClockReading(uptimeNanoseconds: now * 1_000_000, wallNanoseconds: now * 1_000_000) }
    func random() -> UInt64 { state.withLock { .random(in: 1 ... .max, using: &$0.generator) } }
    func sleep(milliseconds: Int64) { state.withLock { $0.now += milliseconds } }

    func run(_ name: String, _ body: @escaping @Sendable () -> Void) -> any BackgroundTask {
        let task = Task(body)
        state.withLock { $0.tasks.append(task) }
        return task
    }

    func runTasks() { for task in state.withLock({ exchange(&$0.tasks, with: []) }) { task.wait() } }

    func startThread(_ name: String, _ body: @escaping @Sendable () -> Void) -> Bool { false }
    func makeQueue(_ name: String, isConcurrent: Bool) -> any TaskQueue { fatalError("Raft uses no queue.") }
    func makeSemaphore() -> any TaskSemaphore { fatalError("Raft uses no semaphore.") }
}

/// Members without threads, each with a clock of its own. The test decides which messages arrive and which disks finish
/// their writes.
final class ScriptedGroup {
    struct Member {
        let node: RaftNode
        let machine: HashMachine
        let runtime: ScriptedRuntime
    }

    struct Message {
        let bytes: [UInt8]
        let from: UInt64
        let to: UInt64

        /// The terms of the entries in it.
        var entryTerms: [UInt64] {
            bytes.withUnsafeBytes { bytes in
                let word = { (offset: Int) in bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self) }
                return bytes[0] == 1 ? (0..<Int(word(48))).map { word(56 + 16 * $0) } : []
            }
        }
    }

    private final class Shared<Value: Sendable>: Sendable {
        let value: Mutex<Value>
        init(_ value: Value) { self.value = Mutex(value) }
    }

    private let folders = TestCluster()
    private let unsyncedBytes: Int
    private let inFlight = Shared<[Message]>([])
    private(set) var members: [UInt64: Member] = [:]
    var passes: (Message) -> Bool = { _ in true }
    var stalledDisks: Set<UInt64> = []
    /// Milliseconds that a member's writes take, and that a message takes.
    var syncMilliseconds: [UInt64: Int64] = [:]
    var latency: Int64 = 0
    /// Messages are handled in the call that delivers them.
    var receivesInline = false
    private var now: Int64 = 0
    private var delayed: [(due: Int64, message: Message)] = []
    /// If set, only these members' clocks move, so only they start elections.
    var clocks: Set<UInt64>?

    /// Member 1 leads.
    init(voters: UInt64, unsyncedBytes: Int = .max) throws {
        self.unsyncedBytes = unsyncedBytes
        try start(1, bootstraps: true)
        for id in 1..<voters {
            try start(id + 1)
            try change(.add(id: id + 1, name: "node\(id + 1)"), on: 1)
            try change(.assign(id: id + 1, role: .voter), on: 1)
        }
        run(milliseconds: 200)
    }

    deinit { for member in members.values { member.node.stop() } }

    subscript(id: UInt64) -> ConsensusStatus { members[id]?.node.status ?? ConsensusStatus() }

    func directory(_ id: UInt64) -> String { folders.directory(id) }

    func numbers(_ id: UInt64) -> Set<UInt64> { members[id]?.machine.state.numbers ?? [] }

    func start(_ id: UInt64, bootstraps: Bool = false) throws {
        let runtime = ScriptedRuntime(seed: id)
        var configuration = folders.configuration(id, bootstraps: bootstraps)
        configuration.runtime = runtime
        configuration.hasThreads = false
        configuration.unsyncedBytes = unsyncedBytes
        let machine = HashMachine()
        let transport = ClosureTransport { [inFlight] bytes, to in
            inFlight.value.withLock { $0.append(Message(bytes: bytes, from: id, to: to)) }
        }
        let node = RaftNode(configuration, machine: machine, transport: transport)
        try node.start()
        members[id] = Member(node: node, machine: machine, runtime: runtime)
    }

    /// Starts a member again without the writes that its disk has not finished.
    func crashAndRestart(_ id: UInt64) throws {
        members[id] = nil
        stalledDisks.remove(id)
        try start(id)
    }

    /// Only these members reach each other.
    func connect(_ part: Set<UInt64>) { passes = { part.isSuperset(of: [$0.from, $0.to]) } }

    private func step() {
        now += 5
        for (id, member) in members.sorted(by: { $0.key < $1.key }) {
            if clocks?.contains(id) ?? true { member.runtime.sleep(milliseconds: 5) }
            let writing = member.node.status.disk.writingSince.map { member.runtime.now - $0 } ?? .max
            if !stalledDisks.contains(id), writing >= syncMilliseconds[id] ?? 0 { member.runtime.runTasks() }
            member.node.poll()
        }
        delayed += inFlight.value.withLock { exchange(&$0, with: []) }.map { (now + latency, $0) }
        let due = delayed.filter { $0.due <= now }
        delayed.removeAll { $0.due <= now }
        for (_, message) in due where passes(message) {
            guard let node = members[message.to]?.node else { continue }
            func deliver() { node.receive(message.bytes, from: message.from, name: "node\(message.from)") }
            if receivesInline { node.runInline(deliver) } else { deliver() }
        }
    }

    func run(milliseconds: Int) { for _ in 0..<milliseconds / 5 { step() } }

    /// Runs for at most 20 simulated seconds.
    func run(until condition: () -> Bool, sourceLocation: SourceLocation = #_sourceLocation) throws {
        for _ in 0..<4000 where !condition() { step() }
        try #require(condition(), sourceLocation: sourceLocation)
    }

    /// Lets all forget their leader, and then runs only that member's clock until it leads.
    func elect(_ id: UInt64, among part: Set<UInt64>, sourceLocation: SourceLocation = #_sourceLocation) throws {
        connect([])
        clocks = nil
        run(milliseconds: 700)
        connect(part)
        clocks = [id]
        try run(until: { self[id].state == .leader }, sourceLocation: sourceLocation)
    }

    /// - Returns: tells whether the number has been acknowledged.
    @discardableResult
    func propose(_ number: UInt64, on id: UInt64) -> () -> Bool {
        let isAcknowledged = Shared(false)
        members[id]?.node.propose(withUnsafeBytes(of: number, Array.init)) { result in
            if case .success = result { isAcknowledged.value.withLock { $0 = true } }
        }
        return { isAcknowledged.value.withLock { $0 } }
    }

    func change(_ change: MembershipChange, on id: UInt64, sourceLocation: SourceLocation = #_sourceLocation) throws {
        let outcome = Shared<Result<Void, ProposalError>?>(nil)
        members[id]?.node.change(change) { result in outcome.value.withLock { $0 = result } }
        try run(until: { outcome.value.withLock { $0 != nil } }, sourceLocation: sourceLocation)
        try outcome.value.withLock { $0 }?.get()
    }
}
