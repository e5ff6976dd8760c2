import Consensus
import Testing

@Suite("The path of a commit") struct CommitPathTests {
    @Test(arguments: [1, 3])
    func `Followers learn of the last commit without waiting for a heartbeat`(entries: UInt64) throws {
        let group = try ScriptedGroup(voters: 3)
        // The rounds meet the heartbeats in each phase.
        for round in 0..<UInt64(12) {
            for number in 0..<entries {
                group.propose(round * entries + number, on: 1)
                group.run(milliseconds: 5)
            }
            try group.run { group.numbers(1).count == (round + 1) * entries }
            group.run(milliseconds: 10)
            #expect(group.numbers(2) == group.numbers(1) && group.numbers(3) == group.numbers(1))
            group.run(milliseconds: 20 + 5 * Int(round))
        }
    }

    @Test func `A busy leader sends no heartbeat to announce a commit`() throws {
        let group = try ScriptedGroup(voters: 3)
        var heartbeats = 0
        for number in 0..<UInt64(100) {
            group.propose(number, on: 1)
            group.run(milliseconds: 5)
            guard number == 5 else { continue }
            group.passes = { message in
                if message.from == 1, message.entryTerms.isEmpty { heartbeats += 1 }
                return true
            }
        }
        #expect(group.numbers(2).count > 90)
        #expect(heartbeats == 0)
    }

    @Test func `An inline turn sends a proposal, and leaves its write to the member`() throws {
        let group = try ScriptedGroup(voters: 3)
        let leader = try #require(group.members[1]?.node)
        let index = group[1].lastIndex
        leader.runInline { group.propose(7, on: 1) }
        #expect(group[1].lastIndex == index + 1 && group[1].disk.writingSince == nil)
        leader.poll()
        #expect(group[1].disk.writingSince != nil)
        try group.run { group.numbers(3) == [7] }
    }

    @Test func `An inline turn leaves a large proposal to the member`() throws {
        let group = try ScriptedGroup(voters: 3)
        let leader = try #require(group.members[1]?.node)
        let index = group[1].lastIndex
        leader.runInline { leader.propose([UInt8](repeating: 1, count: 100_000)) { _ in } }
        #expect(group[1].lastIndex == index)
        try group.run { group[3].commitIndex == index + 1 }
    }

    @Test func `A member that receives inline installs a snapshot`() throws {
        let group = try ScriptedGroup(voters: 3)
        group.receivesInline = true
        group.connect([1, 2])
        group.clocks = [1, 2]
        var number: UInt64 = 0
        try group.run {
            number += 1
            group.propose(number, on: 1)
            return group.members[1]?.node.snapshots.taken ?? 0 >= 3
        }
        group.connect([1, 2, 3])
        try group.run { group.numbers(3).count == number }
        #expect(group.members[3]?.node.snapshots.installed == 1)
    }
}
