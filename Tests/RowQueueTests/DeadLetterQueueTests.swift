import Testing

@testable import RowQueue

/// The dead letters in a node's own WAL, and their bounds. [ADR-0037]
@Suite struct DeadLetterQueueTests {
    private let node: TestNode
    private var queue: DeadLetterQueue { node.queues.deadLetters }

    init() throws {
        node = try TestNode()
        try node.install([.named("a"), .named("b")])
    }

    private func add(_ numbers: [Int], of action: Int = 0, cause: String = "HTTP 400") throws {
        try #require(queue.add(numbers.map { node.worker(action).letter($0, cause: cause) }))
    }

    @Test func `dead letters are listed in order, filtered, counted and removed`() throws {
        try add([1, 2])
        try add([3], of: 1, cause: "max_age")
        try add([4])
        #expect(try queue.countsBySink() == ["http:a": 3, "http:b": 1])
        #expect(try node.deadLetters { $0.sinks = ["http:a"] }.numbers == [1, 2, 4])
        #expect(try node.deadLetters { $0.cause = "AGE" }.numbers == [3])
        try queue.remove(Array(node.deadLetters()[1...2]))
        try add([5], of: 1)
        #expect(try queue.countsBySink() == ["http:a": 2, "http:b": 1])
        try node.restart()
        #expect(try node.deadLetters().numbers == [1, 4, 5])
    }

    @Test func `a dead letter follows its action to another position, and is an orphan without it`() throws {
        try node.install([.inline(1, url: "x"), .inline(2, url: "y")])
        try add([1])
        try node.install([.inline(1, url: "y"), .inline(2, url: "x")])
        let moved = try #require(try node.deadLetters().first)
        #expect(moved.sink == "http:r~2")
        #expect(try node.queues.queue(of: moved) === node.worker(1).queue)
        try node.install([.inline(1, url: "y")])
        #expect(try node.deadLetters().map(\.isOrphan) == [true])
        #expect(try queue.countsBySink() == [:])
    }

    @Test func `the oldest are dropped and counted when the queue is too large`() throws {
        try add([1, 2, 3])
        queue.limit(maxAge: .seconds(60), maxBytes: queue.size.bytes * 7 / 6) { _ in }
        try add([4, 5])
        #expect(try node.deadLetters().numbers == [3, 4, 5])
        #expect(queue.losses == .init(overLimit: 2))
    }

    @Test func `they expire after the maximum age, and are counted`() throws {
        queue.limit(maxAge: .seconds(60), maxBytes: .max) { _ in }
        try add([1, 2])
        node.clock.advance(60_000)
        try add([3])
        #expect(queue.size.count == 3)
        node.clock.advance(1000)
        #expect(try node.deadLetters().numbers == [3])
        #expect(queue.losses == .init(expired: 2))
    }

    @Test func `a removed action's rows are dead letters without a bound, until it returns`() throws {
        queue.limit(maxAge: .seconds(1), maxBytes: 1) { _ in }
        try node.worker().write([1, 2, 3])
        try node.install([])
        node.clock.advance(3_600_000)
        let letters = try node.deadLetters()
        try #require(letters.numbers == [1, 2, 3])
        #expect(letters.allSatisfy { $0.cause == DeadLetter.removedCause })
        try queue.remove([letters[1]])
        try node.install([.named("a")])
        #expect(try node.worker().numbers() == [1, 3])
        #expect(queue.size.count == 0 && queue.losses == .init())
    }

    @Test func `a rule's dead letters push out only its own`() throws {
        func add(_ number: Int, rule: String) throws {
            let batch = RuleLetterBatch(queue.rules)
            let letter = DeadLetter(
                node.worker().letter(number).frame, sink: DeadLetter.sink(ofRule: rule), key: nil, ruleID: rule,
                cause: "failed", time: node.clock.read().wall)
            batch.add(letter, mayReplicate: false)
            try #require(batch.storeLocal() != nil)
        }
        try add(1, rule: "p")
        queue.rules.maxBytes = queue.size.bytes * 5 / 2
        for number in 2...5 { try add(number, rule: "q") }
        #expect(try node.deadLetters().numbers == [1, 4, 5])
        #expect(queue.losses == .init(overRuleLimit: 2))
    }

    @Test func `unacknowledged messages get a quarter of a rule's budget, once`() {
        queue.rules.maxBytes = 10_000
        let budget = RuleLetterBudget(queue.rules)
        #expect(
            (0..<3).map { _ in budget.admit(bytes: 400, of: "r", isAcknowledged: false) } == [
                .accepted, .accepted, .overLimit,
            ])
        #expect(budget.admit(bytes: 5000, of: "r") == .accepted)
        node.clock.advance(60_000)
        #expect(budget.admit(bytes: 400, of: "r", isAcknowledged: false) == .overLimit)
    }

    @Test func `a rule's budget is refilled within a minute`() {
        queue.rules.maxBytes = 10_000
        let budget = RuleLetterBudget(queue.rules)
        #expect((0..<3).map { _ in budget.admit(bytes: 5000, of: "r") } == [.accepted, .accepted, .overLimit])
        node.clock.advance(30_000)
        #expect((0..<2).map { _ in budget.admit(bytes: 5000, of: "r") } == [.accepted, .overLimit])
    }
}
