import Storage
import Testing

@testable import RowQueue

/// How queues share the disk and the memory. [ADR-0079]
@Suite struct QueueBudgetTests {
    private static let disk = 1000 << 20

    /// Lets queues grow in turn, each by one entry of that size, until all have used their shares.
    /// - Returns: each queue's bytes as a percentage of the disk.
    private func fill(queues: Int, entryBytes: Int, _ limits: BudgetLimits = BudgetLimits()) -> [Int] {
        var sizes = [Room](repeating: .zero, count: queues)
        var used = StoreUsage()
        var isGrowing = true
        while exchange(&isGrowing, with: false) {
            for index in sizes.indices
            where !limits.room(used: used, freeBytes: Self.disk - used.queueBytes, backlogs: queues).isFilled(
                by: sizes[index])
            {
                sizes[index] = sizes[index] + Room(bytes: entryBytes, entries: 1)
                used.queueBytes += entryBytes
                used.entries += 1
                isGrowing = true
            }
        }
        return sizes.map { ($0.bytes * 100 + Self.disk / 2) / Self.disk }
    }

    @Test func `one queue gets half of the budget, and three get a quarter each`() {
        #expect(fill(queues: 1, entryBytes: 1 << 20) == [40])
        #expect(fill(queues: 3, entryBytes: 1 << 20) == [20, 20, 20])
        #expect(fill(queues: 1, entryBytes: 1 << 20, BudgetLimits(diskBytes: 100 << 20)) == [5])
    }

    @Test func `the memory of the index limits queues too`() {
        #expect(fill(queues: 1, entryBytes: 1 << 20, BudgetLimits(memoryBytes: 200 * 24)) == [10])
        #expect(Room(bytes: 1 << 30, entries: 300).capacity(of: Room(bytes: 1000, entries: 100)) == 2000)
    }

    @Test func `a hundred dead destinations leave part of the disk free`() {
        #expect(fill(queues: 100, entryBytes: 256 << 10).allSatisfy { $0 == 1 })
        #expect(fill(queues: 100, entryBytes: 16 << 10, BudgetLimits(diskBytes: 400 << 20)).allSatisfy { $0 == 0 })
        var used = StoreUsage()
        used.queueBytes = 900 << 20
        #expect(BudgetLimits().room(used: used, freeBytes: 96 << 20, backlogs: 1).bytes == 6 << 20)
    }

    @Test func `many offline sessions leave a fifth of the budget to the actions`() {
        let (budget, sessions) = (1 << 40, 100_000)
        let size = (1...).first { megabytes in
            let used = Room(bytes: (megabytes << 20) * sessions, entries: 0)
            let free = Room(bytes: budget - used.bytes, entries: 1 << 40)
            return BudgetLimits.sessionRoom(in: free, used: used, queues: sessions).bytes <= megabytes << 20
        }
        #expect(size == 9)
    }

    @Test func `an action's share includes its dead letters, and does not limit another action`() throws {
        let node = try TestNode(limits: BudgetLimits(diskBytes: 1 << 20))
        try node.install([.named("a"), .named("b")])
        func measure() throws {
            node.clock.advance(QueueBudget.interval)
            try node.poll()
        }
        try node.worker(1).write(0..<10)
        var number = 0
        while !node.worker().share.isReached {
            try #require(number < 100_000 && node.queues.deadLetters.add((0..<50).map { node.worker().letter($0) }))
            try node.worker().write(number..<number + 50)
            number += 50
            try measure()
        }
        let usage = node.queues.budget.usage
        #expect(usage.map(\.id) == ["http:a", "http:b"] && usage.map(\.rows) == [2 * number, 10])
        #expect((500_000...580_000).contains(usage[0].bytes) && usage[0].capacity <= usage[0].bytes)
        #expect(!node.worker(1).share.isReached)
        try node.queues.deadLetters.remove(node.deadLetters())
        try measure()
        #expect(!node.worker().share.isReached && node.queues.budget.usage.map(\.rows) == [number, 10])
    }

    @Test func `a rule's dead letters fill its own share, and none is deleted`() throws {
        let node = try TestNode(limits: BudgetLimits(diskBytes: 64 << 10))
        try node.install([.named("a")])
        let (letters, fullQueues) = (node.queues.deadLetters, node.worker().queue.fullQueues)
        let batch = RuleLetterBatch(letters.rules)
        for number in 0..<1000 {
            let letter = DeadLetter(
                node.worker().letter(number).frame, sink: DeadLetter.sink(ofRule: "p"), key: nil, ruleID: "p",
                cause: "failed", time: node.clock.read().wall)
            batch.add(letter, mayReplicate: false)
        }
        try #require(batch.storeLocal() != nil)
        node.clock.advance(400 * 86_400_000)
        try node.poll()
        #expect(fullQueues.contains(rule: "p") && !fullQueues.contains(rule: "q") && letters.size.count == 1000)
        let budget = RuleLetterBudget(letters.rules)
        #expect(budget.admit(bytes: 1, of: "p") == .accepted)
        #expect(budget.admit(bytes: 1, of: "p", isAcknowledged: false) == .overLimit)
        try letters.remove(node.deadLetters())
        node.clock.advance(QueueBudget.interval)
        try node.poll()
        #expect(!fullQueues.contains(rule: "p"))
    }
}
