import Consensus
import Foundation
import Glibc
import Synchronization

/// Keeps a rolling hash over all commands, so that two machines are equal when they applied the same in the same order; and which
/// numbers there were among them, as commands of 8 bytes.
final class HashMachine: StateMachine {
    struct State: Equatable {
        var hash: UInt64 = 0xcbf2_9ce4_8422_2325
        var count: UInt64 = 0
        var numbers: Set<UInt64> = []
    }
    private let locked = Mutex(State())
    var state: State { locked.withLock { $0 } }
    /// Snapshots that it has been given.
    let restores = Atomic<UInt64>(0)

    func apply(index: UInt64, command: ArraySlice<UInt8>) -> AppliedCommand {
        if command == [0xff] { return .unknown("operation 255") }
        return locked.withLock { state in
            for byte in command { state.hash = (state.hash ^ UInt64(byte)) &* 0x100_0000_01b3 }
            state.count += 1
            if command.count == 8 {
                state.numbers.insert(command.withUnsafeBytes { $0.loadUnaligned(as: UInt64.self) })
            }
            return .result(Array(command.reversed()))
        }
    }

    func encodeSnapshot() -> [[UInt8]] {
        let state = state
        return ([state.hash, state.count] + state.numbers.sorted()).map { withUnsafeBytes(of: $0, Array.init) }
    }

    func restore(_ snapshot: [UInt8]) throws {
        guard snapshot.count >= 16, snapshot.count % 8 == 0 else {
            throw ConsensusStartError(.damaged, "a state of \(snapshot.count) bytes")
        }
        let words = snapshot.withUnsafeBytes { bytes in
            (0..<snapshot.count / 8).map { bytes.loadUnaligned(fromByteOffset: $0 * 8, as: UInt64.self) }
        }
        locked.withLock { $0 = State(hash: words[0], count: words[1], numbers: Set(words[2...])) }
        restores.add(1, ordering: .relaxed)
    }
}

final class ClosureTransport: RaftTransport {
    private let body: @Sendable ([UInt8], _ to: UInt64) -> Void

    init(_ body: @escaping @Sendable ([UInt8], _ to: UInt64) -> Void) { self.body = body }

    func send(_ message: [UInt8], to id: UInt64, name: String) { body(message, id) }
    func backlog(to id: UInt64) -> Int { 0 }
}

/// Nodes in one process, with their own threads, whose links can be cut.
final class TestCluster: Sendable {
    struct Member {
        var node: RaftNode
        var machine: HashMachine
    }
    private struct State {
        var members: [UInt64: Member] = [:]
        var parts: [Set<UInt64>] = []
        /// Of members that have been stopped.
        var pastSnapshots: [ConsensusSnapshots] = []
    }
    private let state = Mutex(State())
    let folder: String
    private let electionMilliseconds: UInt32

    init(electionMilliseconds: UInt32 = 300) {
        self.electionMilliseconds = electionMilliseconds
        var template = Array("/tmp/sluice-raft-XXXXXX".utf8CString)
        folder = mkdtemp(&template).map { String(cString: $0) } ?? "/tmp/sluice-raft"
    }

    deinit {
        end()
        do { try FileManager.default.removeItem(atPath: folder) } catch { print("\(folder) is left: \(error)") }
    }

    func directory(_ id: UInt64) -> String { "\(folder)/\(id)" }

    func configuration(_ id: UInt64, bootstraps: Bool = false) -> RaftConfiguration {
        var configuration = RaftConfiguration(id: id, name: "node\(id)", directory: directory(id))
        configuration.bootstraps = bootstraps
        configuration.electionMilliseconds = electionMilliseconds
        configuration.heartbeatMilliseconds = 30
        configuration.snapshotEntries = 30
        configuration.snapshotBytes = 0
        configuration.trailingEntries = 10
        configuration.segmentBytes = 262_144
        configuration.cacheMilliseconds = 50
        return configuration
    }

    func start(_ id: UInt64, bootstraps: Bool = false) throws {
        let machine = HashMachine()
        let transport = ClosureTransport { [weak self] message, to in self?.deliver(message, from: id, to: to) }
        let node = RaftNode(configuration(id, bootstraps: bootstraps), machine: machine, transport: transport)
        try node.start()
        state.withLock { $0.members[id] = Member(node: node, machine: machine) }
    }

    func stop(_ id: UInt64) {
        guard let node = state.withLock({ $0.members.removeValue(forKey: id) })?.node else { return }
        node.stop()
        state.withLock { $0.pastSnapshots.append(node.snapshots) }
    }

    func end() {
        for id in state.withLock({ Array($0.members.keys) }) { stop(id) }
    }

    subscript(id: UInt64) -> Member? { state.withLock { $0.members[id] } }
    var running: [Member] { state.withLock { Array($0.members.values) } }
    /// Of all members there have been.
    var snapshots: (taken: UInt64, installed: UInt64, dropped: UInt64, relabelled: UInt64, refused: UInt64) {
        let all = state.withLock { $0.pastSnapshots } + running.map(\.node.snapshots)
        func sum(_ count: (ConsensusSnapshots) -> UInt64) -> UInt64 { all.reduce(0) { $0 + count($1) } }
        return (sum(\.taken), sum(\.installed), sum(\.dropped), sum(\.relabelled), sum(\.refused))
    }
    var leader: RaftNode? { running.map(\.node).first { $0.status.state == .leader && $0.status.isCurrent } }

    private func deliver(_ message: [UInt8], from: UInt64, to: UInt64) {
        let target = state.withLock { state in
            state.parts.isEmpty || state.parts.contains { $0.isSuperset(of: [from, to]) }
                ? state.members[to]?.node : nil
        }
        func receive() { target?.receive(message, from: from, name: "node\(from)") }
        // Both ways in which the product delivers messages.
        if to % 2 == 1 { target?.runInline(receive) } else { receive() }
    }

    /// Drops the messages between nodes that share no part. An empty list heals all links.
    func partition(_ parts: [Set<UInt64>]) { state.withLock { $0.parts = parts } }

    func propose(_ command: [UInt8]) async -> Result<[UInt8], ProposalError> {
        guard let leader else { return .failure(.notLeader(nil)) }
        return await withCheckedContinuation { done in leader.propose(command) { done.resume(returning: $0) } }
    }

    func change(_ change: MembershipChange) async -> Result<Void, ProposalError> {
        guard let leader else { return .failure(.notLeader(nil)) }
        return await withCheckedContinuation { done in leader.change(change) { done.resume(returning: $0) } }
    }

    static func make(_ count: UInt64, electionMilliseconds: UInt32 = 300) async throws -> TestCluster {
        let cluster = TestCluster(electionMilliseconds: electionMilliseconds)
        try await cluster.grow(to: count)
        return cluster
    }

    /// Node 1 bootstrapped, the others added and made voters.
    func grow(to count: UInt64) async throws {
        try start(1, bootstraps: true)
        _ = await eventually { leader != nil }
        for id in 1..<count {
            try start(id + 1)
            try await change(.add(id: id + 1, name: "node\(id + 1)")).get()
            try await change(.assign(id: id + 1, role: .voter)).get()
        }
    }

    /// The last entry in the state that a member has written to its cache; nil without one.
    func cachedIndex(_ id: UInt64) -> UInt64? {
        guard let file = FileHandle(forReadingAtPath: directory(id) + "/meta/state") else { return nil }
        defer { file.closeFile() }
        let head = file.readData(ofLength: 24)
        guard head.count == 24 else { return nil }
        return head.withUnsafeBytes { $0.loadUnaligned(fromByteOffset: 16, as: UInt64.self) }
    }

    var agree: Bool { Set(running.map(\.machine.state.hash)).count == 1 }
}

/// Awaits a condition, 20 s at most unless it is told otherwise.
func eventually(within limit: Duration = .seconds(20), _ condition: () -> Bool) async -> Bool {
    let end = ContinuousClock.now + limit
    while ContinuousClock.now < end {
        if condition() { return true }
        try? await Task.sleep(for: .milliseconds(5))
    }
    return false
}
