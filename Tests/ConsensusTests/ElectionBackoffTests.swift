import Consensus
import Testing

/// The members' election timeout is 300 ms.
@Suite("Election backoff") struct ElectionBackoffTests {
    private func awaitCommit(in group: ScriptedGroup, among ids: [UInt64]) throws -> UInt64 {
        let index = ids.map { group[$0].lastIndex }.max() ?? 0
        func leader() -> UInt64? { ids.first { group[$0].state == .leader && group[$0].commitIndex > index } }
        try group.run { leader() != nil }
        return try #require(leader())
    }

    @Test(
        arguments: [(700, 700, 0), (1200, 1200, 0), (0, 900, 0), (0, 0, 400), (500, 500, 200)]
            as [(Int64, Int64, Int64)])
    func `slow members elect a leader, and then fail over quickly again`(
        firstSync: Int64, otherSyncs: Int64, latency: Int64
    ) throws {
        let group = try ScriptedGroup(voters: 3)
        group.syncMilliseconds = [2: firstSync, 3: otherSyncs]
        group.latency = latency
        group.connect([2, 3])
        let leader = try awaitCommit(in: group, among: [2, 3])
        let term = group[leader].term
        group.run(milliseconds: 5000)
        #expect(group[leader].state == .leader && group[leader].term == term)

        group.syncMilliseconds = [:]
        group.latency = 0
        group.connect([1, 2, 3])
        group.run(milliseconds: 2000)
        let others = [1, 2, 3].filter { group[$0].state != .leader }
        try #require(others.count == 2)
        group.connect(Set(others))
        group.run(milliseconds: 1500)
        #expect(others.contains { group[$0].state == .leader })
    }

    @Test func `members that were cut off for long elect a leader at once`() throws {
        let group = try ScriptedGroup(voters: 3)
        group.connect([])
        group.run(milliseconds: 30_000)
        group.connect([1, 2, 3])
        group.run(milliseconds: 1500)
        #expect((1...3).contains { group[$0].state == .leader })
    }
}
