import Consensus
import Glibc
import Synchronization
import Testing

@Suite("Raft node", .serialized) struct RaftNodeTests {
    @Test func `A lone voter leads at once, and knows its state after a restart`() async throws {
        let cluster = try await TestCluster.make(1)
        defer { cluster.end() }
        for number in 0..<100 { #expect(try await cluster.propose([1, UInt8(number)]).get() == [UInt8(number), 1]) }
        let state = try #require(cluster[1]).machine.state
        cluster.stop(1)
        try cluster.start(1, bootstraps: true)
        #expect(await eventually { cluster.leader != nil })
        #expect(cluster[1]?.machine.state == state)
    }

    @Test func `The observer's stack does not grow with the number of changes`() async throws {
        let cluster = try await TestCluster.make(1)
        defer { cluster.end() }
        let addresses = Mutex<[(thread: pthread_t, address: Int)]>([])
        try #require(cluster[1]).node.observe { _ in
            var marker = 0
            withUnsafeMutablePointer(to: &marker) { pointer in
                addresses.withLock { $0.append((pthread_self(), Int(bitPattern: pointer))) }
            }
        }
        var proposed = 0
        while addresses.withLock({ $0.count }) < 300, proposed < 10_000 {
            _ = try await cluster.propose([1, 0]).get()
            proposed += 1
        }
        let seen = addresses.withLock { $0 }
        try #require(seen.count >= 300)
        for calls in Dictionary(grouping: seen, by: \.thread).values {
            let sorted = calls.map(\.address).sorted()
            #expect(sorted[sorted.count - 1] - sorted[0] < 8192)
        }
    }

    @Test func `Three voters apply the same, whichever of them is stopped and started`() async throws {
        let cluster = try await TestCluster.make(3)
        defer { cluster.end() }
        var acknowledged: UInt64 = 0
        for round in 0..<6 {
            let victim = UInt64(round % 3 + 1)
            cluster.stop(victim)
            #expect(await eventually { cluster.leader != nil })
            for number in 0..<60 {
                if case .success = await cluster.propose([UInt8(round), UInt8(number)]) { acknowledged += 1 }
            }
            try cluster.start(victim)
            #expect(
                await eventually {
                    cluster.running.allSatisfy { $0.machine.state.count >= acknowledged } && cluster.agree
                })
        }
        #expect(acknowledged >= 300)
    }

    @Test func `A leader cut off refuses, the majority goes on, and all agree when they meet again`() async throws {
        let cluster = try await TestCluster.make(3)
        defer { cluster.end() }
        let old = try #require(cluster.leader?.status.leaderID)
        let others = Set([1, 2, 3]).subtracting([old])
        cluster.partition([[old], others])
        #expect(await eventually { others.contains { cluster[$0]?.node.status.state == .leader } })
        #expect(await eventually { cluster[old]?.node.status.state != .leader })
        for number in 0..<50 { _ = try await cluster.propose([7, UInt8(number)]).get() }
        cluster.partition([])
        #expect(await eventually { cluster.agree && cluster[old]?.machine.state.count == 50 })
    }

    @Test func `A member that was away for long gets the state, and both sides tell so`() async throws {
        let cluster = try await TestCluster.make(3)
        defer { cluster.end() }
        let away: UInt64 = cluster.leader?.status.leaderID == 3 ? 2 : 3
        cluster.stop(away)
        // A snapshot follows 30 entries, and 10 stay behind it.
        for number in 0..<100 { _ = try await cluster.propose([5, UInt8(number)]).get() }
        try cluster.start(away)
        #expect(await eventually { cluster.agree })
        let member = try #require(cluster[away])
        // One that was on its way when the leader took the next is followed by that.
        var restores: UInt64 { member.machine.restores.load(ordering: .relaxed) }
        #expect(restores > 0)
        #expect(await eventually { member.node.snapshots.installed == restores }, "\(member.node.snapshots)")
        let leader = try #require(cluster.leader)
        #expect(leader.snapshots.taken >= 3, "\(leader.snapshots)")
        let newest = try #require(leader.snapshots.newest)
        #expect(newest.index > 60 && newest.bytes > 0 && abs(newest.time - Int64(time(nil))) < 60)
        cluster.stop(away)
        try cluster.start(away)
        let restarted = try #require(cluster[away]).node.snapshots
        #expect(restarted.taken + restarted.installed == 0, "counters are since the start")
        #expect(restarted.newest != nil, "what is on disk is known")
    }

    @Test func `The measure for snapshots is today's by default, and a small one leaves little for who was away`() {
        var configuration = RaftConfiguration(id: 1, name: "n", directory: "d")
        let standard = configuration
        configuration.takeSnapshots(afterBytes: standard.snapshotBytes)
        #expect(configuration.snapshotEntries == standard.snapshotEntries)
        #expect(configuration.trailingBytes == standard.trailingBytes)
        configuration.takeSnapshots(afterBytes: 4096)
        #expect(configuration.snapshotEntries == 1 && configuration.trailingBytes == 16384)
        configuration.takeSnapshots(afterBytes: 256 << 20)
        #expect(configuration.snapshotEntries == standard.snapshotEntries)
        #expect(configuration.trailingBytes == standard.trailingBytes)
    }

    @Test func `A command of a later version stops the replica, with the reason`() async throws {
        let cluster = try await TestCluster.make(1)
        defer { cluster.end() }
        #expect(await cluster.propose([0xff]) == .failure(.outcomeUnknown))
        #expect(await eventually { cluster[1]?.node.status.failure?.contains("operation 255") == true })
    }

    @Test func `A command that is too large is refused`() async throws {
        let cluster = try await TestCluster.make(1)
        defer { cluster.end() }
        guard case .failure(.refused) = await cluster.propose(Array(repeating: 0, count: 1 << 21)) else {
            Issue.record("not refused")
            return
        }
        #expect(try await cluster.propose(Array(repeating: 2, count: 1 << 20)).get().count == 1 << 20)
    }
}
