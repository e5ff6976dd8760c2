import Buffers
import Consensus
import Foundation
import Synchronization
import TestSupport
import Testing

/// Groups of voters in one process, whose links are cut and whose members end and begin while changes are written.
@Suite("Rounds of faults", .serialized) struct FaultRoundTests {
    /// More of them: `SLUICE_FAULT_ROUNDS=200`.
    private static let rounds = ProcessInfo.processInfo.environment["SLUICE_FAULT_ROUNDS"].flatMap { Int($0) } ?? 6
    private static let seed = ProcessInfo.processInfo.environment["SLUICE_SEED"].flatMap { UInt64($0) }

    private enum Fault: CaseIterable {
        case isolatedLeader, halves, bridge, restart, leaderRestarts, allRestart
    }

    /// Proposes one number after another to whoever leads, and remembers those that were acknowledged.
    private final class Writer: Sendable {
        let acknowledged = Mutex<Set<UInt64>>([])
        private let isDone = Atomic(false)

        func run(_ cluster: TestCluster, from first: UInt64) async {
            var number = first
            while !isDone.load(ordering: .relaxed) {
                number += 1
                if case .success = await cluster.propose(withUnsafeBytes(of: number, Array.init)) {
                    _ = acknowledged.withLock { $0.insert(number) }
                } else {
                    // Nobody leads; a moment later somebody may.
                    do { try await Task.sleep(for: .milliseconds(5)) } catch { return }
                }
            }
        }

        func end() { isDone.store(true, ordering: .relaxed) }
        var count: Int { acknowledged.withLock { $0.count } }
    }

    private func strike(_ fault: Fault, _ cluster: TestCluster, _ generator: inout SplitMix64) throws {
        let all = Array(1...5 as ClosedRange<UInt64>).shuffled(using: &generator)
        let leader = cluster.leader?.status.leaderID ?? all[0]
        switch fault {
        case .isolatedLeader: cluster.partition([[leader], Set(all).subtracting([leader])])
        case .halves: cluster.partition([Set(all[..<2]), Set(all[2...])])
        case .bridge: cluster.partition([Set(all[...2]), Set(all[2...])])
        case .restart, .leaderRestarts:
            let victim = fault == .restart ? all[0] : leader
            cluster.stop(victim)
            try cluster.start(victim)
        case .allRestart:
            for id in all { cluster.stop(id) }
            try startTogether(cluster, all)
        }
    }

    private func startTogether(_ cluster: TestCluster, _ members: [UInt64]) throws {
        let failure = Mutex<(any Error)?>(nil)
        DispatchQueue.concurrentPerform(iterations: members.count) { index in
            do { try cluster.start(members[index]) } catch { failure.withLock { $0 = error } }
        }
        if let failure = failure.withLock({ $0 }) { throw failure }
    }

    @Test func `Five voters have all that was acknowledged, in one order, after any partition and restart`()
        async throws
    {
        let seed = Self.seed ?? TestSize.seed
        var generator = SplitMix64(seed: seed)
        let cluster = try await TestCluster.make(5)
        let writers = (0..<3).map { _ in Writer() }
        let tasks = writers.enumerated().map { index, writer in
            Task { await writer.run(cluster, from: UInt64(index) << 32) }
        }
        for round in 0..<Self.rounds {
            let fault = Fault.allCases[round % Fault.allCases.count]
            let what: Comment = "round \(round), \(fault); SLUICE_SEED=\(seed)"
            let before = writers.reduce(0) { $0 + $1.count }
            try strike(fault, cluster, &generator)
            #expect(await eventually { writers.reduce(0) { $0 + $1.count } > before + 60 }, "changes go on: \(what)")
            cluster.partition([])
            let acknowledged = writers.reduce(into: Set()) { all, writer in
                all.formUnion(writer.acknowledged.withLock { $0 })
            }
            #expect(
                await eventually {
                    cluster.running.allSatisfy { $0.machine.state.numbers.isSuperset(of: acknowledged) }
                },
                what)
        }
        for writer in writers { writer.end() }
        for task in tasks { await task.value }
        #expect(await eventually { cluster.agree && cluster.running.count == 5 }, "SLUICE_SEED=\(seed)")
        print("\(Self.rounds) rounds of faults; snapshots: \(cluster.snapshots)")
        #expect(cluster.snapshots.taken > 0)
        let state = try #require(cluster.running.first).machine.state
        #expect(state.count == UInt64(state.numbers.count), "none was applied twice")
    }

    @Test func `Members that start in the same millisecond find a leader`() async throws {
        let cluster = try await TestCluster.make(5)
        let all = Array(1...5 as ClosedRange<UInt64>)
        for _ in 0..<max(3, Self.rounds) {
            for id in all { cluster.stop(id) }
            try startTogether(cluster, all)
            #expect(await eventually { cluster.leader != nil })
        }
    }

    @Test func `An election needs no second try because members were restarted since the last one`() async throws {
        // Terms are counted: a slow disk is not to begin one.
        let cluster = try await TestCluster.make(4, electionMilliseconds: 3000)
        func hand(to id: UInt64) async throws {
            if cluster[id]?.node.status.state != .leader { try await cluster.change(.transfer(to: id)).get() }
            #expect(await eventually { cluster[id]?.node.status.state == .leader })
        }
        try await hand(to: 2)
        try await hand(to: 1)
        for id in [3, 4] as [UInt64] {
            cluster.stop(id)
            try cluster.start(id)
            #expect(await eventually { cluster[id]?.node.status.isCurrent == true })
        }
        let term = try #require(cluster.leader?.status.term)
        // It needs the vote of one of the two.
        try await hand(to: 2)
        #expect(cluster.leader?.status.term == term + 1)
    }

    @Test func `A member that was removed while it was away comes back and disturbs nobody`() async throws {
        let cluster = try await TestCluster.make(3)
        try await cluster.change(.transfer(to: 1)).get()
        #expect(await eventually { cluster[1]?.node.status.state == .leader })
        // The other two may have committed its promotion, and only a voter asks for votes.
        let promoted = try #require(cluster[1]?.node.status.lastIndex)
        #expect(await eventually { cluster[3]?.node.status.appliedIndex ?? 0 >= promoted })
        cluster.stop(3)
        try await cluster.change(.remove(id: 3)).get()
        let term = cluster.leader?.status.term
        try cluster.start(3)
        #expect(
            await eventually { cluster[3]?.node.status.state == .candidate }, "it does not know, and asks for votes")
        for number in 0..<50 { _ = try await cluster.propose([3, UInt8(number)]).get() }
        #expect(cluster.leader?.status.term == term && cluster[3]?.machine.state.count == 0)
    }
}
