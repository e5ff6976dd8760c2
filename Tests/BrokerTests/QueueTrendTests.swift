import RowQueue
import Testing

@testable import Control

struct QueueTrendTests {
    private var trend = QueueTrend()
    private var size = Room(bytes: 0, entries: 0)
    private var now: Int64 = 0

    /// Adds rows of 100 bytes in each second.
    private mutating func run(seconds: Int, rows: Int = 0, fill: Double = 0) {
        for _ in 0..<seconds {
            now += 1000
            size = Room(bytes: size.bytes + 100 * rows, entries: size.entries + rows)
            trend.note(size, fill: fill, isRefusing: fill >= 1, now: now)
        }
    }

    @Test mutating func `a rate is unknown at first, and zero once the queue has not grown for the whole window`() {
        run(seconds: 2, rows: 10)
        #expect(trend.growth == nil)
        run(seconds: 58, rows: 10)
        #expect(trend.timeToFull(size, capacity: 100_000, budget: nil) == 40_000)
        run(seconds: 301)
        #expect(trend.growth?.bytes == 0)
        #expect(trend.timeToFull(size, capacity: 100_000, budget: nil) == nil)
    }

    @Test(arguments: [(1, 450_000), (3, 200_000)])
    mutating func `queues that grow together are each full sooner`(count: Int, expected: Int) throws {
        run(seconds: 50, rows: 10)
        var all = QueueTrend.Growth()
        for _ in 0..<count { all.add(try #require(trend.growth)) }
        // A budget of 1,000,000 bytes gives one queue a half, and each of three a quarter.
        let free = Room(bytes: 1_000_000 - count * size.bytes, entries: 1 << 40)
        #expect(trend.timeToFull(size, capacity: (free.bytes + size.bytes) / 2, budget: (free, all)) == expected)
    }

    @Test mutating func `a burst is not half full, and a queue stays so until it is below two fifths`() {
        for (seconds, fill, expected) in [
            (1, 0.9, false), (1, 0.1, false), (9, 0.45, false), (3, 0.5, true), (9, 0.4, true), (1, 0.39, false),
        ] {
            run(seconds: seconds, fill: fill)
            #expect(trend.isHalfFull == expected, "at \(fill)")
        }
    }

    @Test mutating func `a full queue that accepts some rows keeps its alarm`() {
        for (seconds, fill, expected) in [
            (1, 0.99, false), (1, 1, true), (20, 0.99, true), (20, 0.99, false), (1, 1, true), (1, 0.5, false),
        ] {
            run(seconds: seconds, fill: fill)
            #expect(trend.hasRecentlyRefused == expected)
        }
    }

    @Test func `a merged list has the replicated queues of one leader, and says what it lacks`() {
        func part(_ node: String, leads: Bool) -> QueueList {
            let queues = (leads ? [node, nil] : [node]).map {
                QueueRecord(kind: .action, id: "http:a", node: $0, rows: 1, bytes: 1, capacityBytes: 2)
            }
            return QueueList(queues: queues, sessions: leads ? .init(count: 0, messages: 0) : nil, budgets: [])
        }
        let whole = QueueList(merging: [part("a", leads: true), part("b", leads: true)], missingNodes: [])
        #expect(whole.queues.map(\.node) == ["a", "b", nil] && whole.gap == nil)
        #expect(whole.queues[0].figures == "1 row, 1 B of 2 B, oldest unknown, growth unknown")
        let gap = QueueList(merging: [part("a", leads: false)], missingNodes: ["b"]).gap ?? ""
        #expect(gap.contains("b did not answer") && gap.contains("no leader"))
    }
}
