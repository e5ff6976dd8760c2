import Buffers
import Testing

@testable import RowQueue

/// Rows in a node's own WAL, from their commit to their outcome. [ADR-0037]
@Suite struct LocalQueueTests {
    private let node: TestNode

    init() throws {
        node = try TestNode()
        try node.install([.named("a"), .named("b")])
    }

    @Test func `the next lease begins with the rows that have no outcome`() throws {
        let worker = node.worker()
        try worker.write(0..<5)
        try worker.settle(worker.rows().filter { [0, 3].contains($0.number) })
        let first = try #require(worker.lease)
        first.revoke()
        try node.poll()
        #expect(worker.lease !== first)
        #expect(try worker.numbers() == [1, 2, 4])
        #expect(worker.queue.ownRows == 3)
    }

    @Test func `a queue has no second lease until the first is released`() throws {
        let worker = node.worker()
        let first = try #require(worker.lease)
        worker.hasRequestInFlight = true
        first.revoke()
        worker.queue.noteChange()
        try node.poll()
        #expect(worker.lease === first)
    }

    @Test func `rows keep their action and their order through an edit and a restart`() throws {
        try node.worker(0).write([1, 2])
        try node.worker(1).write([10])
        try node.install([.named("b"), .named("a", version: 2)])
        try node.worker(1).write([3])
        try node.restart()
        try node.worker(1).write([4])
        #expect(try [node.worker(0).numbers(), node.worker(1).numbers()] == [[10], [1, 2, 3, 4]])
    }

    @Test func `a backlog of more than a page is scanned completely`() throws {
        try node.worker().write(0..<4100)
        try node.restart()
        #expect(try node.worker().numbers() == Array(0..<4100))
    }

    @Test func `a saved batch is formed again after a restart, until it has its outcome`() throws {
        try node.worker().write(0..<4)
        let places = try node.worker().rows().filter { $0.number % 2 == 1 }.map(\.place)
        let key = try #require(node.worker().lease).save(batch: places) { #expect($0) }
        try node.restart()
        let batch = try #require(node.worker().restored?.first)
        let rows = try node.worker().rows(in: batch.spans)
        #expect(batch.key == key && rows.map(\.number) == [1, 3])
        #expect(try node.worker().numbers() == [0, 2])
        try node.worker().settle(rows, batchKeys: [key])
        try node.restart()
        #expect(node.worker().restored?.isEmpty == true)
    }

    @Test func `a pause lasts through an edit and a restart`() throws {
        #expect(node.queues.setPaused(true, node.worker().queue))
        try node.install([.named("a", version: 2), .named("b")])
        try node.restart()
        #expect(node.queues.queues.map(\.isPaused) == [true, false])
    }

    @Test func `a preview tells what an edit does to the queued rows, and changes nothing`() throws {
        try node.worker(0).write([1, 2])
        try node.worker(1).write([3])
        let changes = node.queues.preview(RuleManifest([.named("a", version: 2)], generation: 2))
        #expect(changes.map(\.action) == ["http:a", "http:b"])
        #expect(changes.map(\.effect) == [.changed, .removed] && changes.map(\.rows) == [2, 1])
        #expect(try node.deadLetters().isEmpty)
    }

    /// The model is a list of rows for each action, and one of dead letters.
    @Test(arguments: 1...3)
    func `each row is queued, settled or a dead letter, through random edits and restarts`(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        var (queued, failed): ([[Int]], [Int]) = ([[], []], [])
        var (version, hasB, next): (UInt64, Bool, Int) = (1, true, 0)
        for step in 1...100 {
            let index = hasB ? Int(random.next() % 2) : 0
            let worker = node.worker(index)
            switch random.next() % 20 {
            case 0..<8:
                let numbers = next..<next + Int.random(in: 1...5, using: &random)
                try worker.write(numbers)
                queued[index] += numbers
                next = numbers.upperBound
            case let kind where kind < 14:
                let rows = try worker.rows().filter { _ in random.next() % 3 == 0 }
                let numbers = rows.map(\.number)
                if kind == 8 {
                    try #require(node.queues.deadLetters.add(numbers.map { worker.letter($0) }))
                    failed += numbers
                }
                try worker.settle(rows)
                queued[index].removeAll(where: numbers.contains)
            case 14: worker.lease?.revoke()
            // Empty streams are dropped after a minute.
            case 15: node.clock.advance(60_000)
            case 16: try node.restart()
            case let kind:
                if kind == 17 { hasB.toggle() } else { version += 1 }
                try node.install([.named("a", version: version)] + (hasB ? [.named("b")] : []))
            }
            try node.poll()
            for index in 0..<(hasB ? 2 : 1) {
                try #require(try node.worker(index).numbers() == queued[index], "step \(step)")
                try #require(node.worker(index).queue.ownRows == queued[index].count, "step \(step)")
            }
            try #require(try node.deadLetters().numbers == failed + (hasB ? [] : queued[1]), "step \(step)")
        }
    }
}
