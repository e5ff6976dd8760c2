import Buffers
import Testing

@testable import RowQueue

/// Three cores share the rows of one action. ``TestCluster/run(for:)`` checks that no order key has two senders.
/// [ADR-0037] [ADR-0054]
@Suite struct ReplicatedQueueTests {
    private func withCluster(maxSenders: Int = 1, _ body: (TestCluster) throws -> Void) throws {
        let cluster = try TestCluster(maxSenders: maxSenders)
        defer { cluster.close() }
        try body(cluster)
    }

    private func onlySender(of cluster: TestCluster) throws -> TestNode {
        try #require(cluster.senders.count == 1)
        return cluster.senders[0]
    }

    @Test func `one core sends the rows of all, in the order of their commits`() throws {
        try withCluster { cluster in
            for number in 0..<6 { try cluster.nodes[number % 3].worker().write([number]) }
            try cluster.run(for: 500)
            #expect(try onlySender(of: cluster).worker().numbers() == Array(0..<6))
            #expect(cluster.nodes.map { $0.worker().queue.clusterRows } == [6, 6, 6])
        }
    }

    @Test func `a core that drains passes its lease on after its last response`() throws {
        try withCluster { cluster in
            let first = try onlySender(of: cluster)
            try first.worker().write(0..<3)
            try cluster.run(for: 250)
            first.worker().hasRequestInFlight = true
            first.queues.beginHandOver()
            try cluster.run(for: 3000)
            #expect(cluster.senders.isEmpty && first.worker().lease?.isHandedOver == true)
            try first.worker().settle(first.worker().rows().prefix(1))
            first.worker().hasRequestInFlight = false
            try cluster.run(for: 1000)
            let second = try onlySender(of: cluster)
            #expect(try second !== first && second.worker().numbers() == [1, 2])
        }
    }

    @Test func `the lease of a frozen core expires before another gets it, and does not come back`() throws {
        try withCluster { cluster in
            cluster.nodes[0].queues.beginHandOver()
            try cluster.run(for: 3000)
            let first = try onlySender(of: cluster)
            try first.worker().write(0..<3)
            cluster.frozen = [first.name]
            try cluster.run(for: 4000)
            #expect(first.worker().lease?.isExpired == true)
            cluster.frozen = []
            try cluster.run(for: 1000)
            let second = try onlySender(of: cluster)
            #expect(try second !== first && second.worker().numbers() == [0, 1, 2])
        }
    }

    @Test func `each sender of a divided queue gets all rows of its keys, in order`() throws {
        try withCluster(maxSenders: 3) { cluster in
            try cluster.run(for: 3000)
            try cluster.nodes[1].worker().write(0..<16)
            try cluster.run(for: 250)
            let shares = try cluster.senders.map { try $0.worker().numbers() }.sorted { $0.first ?? 0 < $1.first ?? 0 }
            #expect(shares == [[0, 3, 6, 8, 11, 14], [1, 4, 7, 9, 12, 15], [2, 5, 10, 13]])
        }
    }

    @Test func `local rows move to the shared log ahead of newer ones when it takes rows again`() throws {
        try withCluster { cluster in
            let writer = cluster.nodes[1].worker()
            try writer.write([0])
            cluster.setRefusing(true)
            try cluster.run(for: 250)
            try writer.write([1, 2])
            #expect(try writer.queue.ownRows == 2 && writer.numbers() == [1, 2])
            cluster.setRefusing(false)
            try writer.write([3])
            try cluster.run(for: 1000)
            try writer.write([4])
            try cluster.run(for: 250)
            #expect(try onlySender(of: cluster).worker().numbers() == [0, 1, 2, 3, 4])
            #expect(writer.queue.ownRows == 0)
        }
    }

    @Test func `a replicated row becomes a dead letter with its removal, and only the leader lists it`() throws {
        try withCluster { cluster in
            let worker = try onlySender(of: cluster).worker()
            try worker.write([1, 2])
            try cluster.run(for: 250)
            let row = try #require(try worker.rows().first)
            try worker.settle([row], letters: [worker.letter(1, key: worker.lease?.key(for: row.place))])
            #expect(try worker.numbers() == [2])
            #expect(try cluster.nodes.map { try $0.deadLetters().numbers } == [[1], [], []])
        }
    }

    @Test func `a checkpoint replaces the control records, and a core finds the queue by it alone`() throws {
        try withCluster { cluster in
            let (leader, late) = (cluster.nodes[0], cluster.nodes[2])
            try leader.worker().write([1, 2])
            try cluster.install(version: 2)
            for _ in 0..<256 { leader.worker().queue.submitPause(false) }
            try cluster.run(for: 500)
            let records = leader.queues.shared.withQueue(named: ReservedQueue.control) { $0.size(of: $1).messages }
            #expect(try #require(records) < 8)
            cluster.reopenSharedLog(of: late)
            for node in cluster.nodes where node !== late { node.queues.beginHandOver() }
            try cluster.run(for: 3000)
            #expect(try onlySender(of: cluster) === late && late.worker().numbers() == [1, 2])
        }
    }

    /// The model is the list of the rows that are not delivered, oldest first.
    @Test(arguments: [(1, 1), (2, 3), (3, 3)])
    func `each row is sent once and in the order of its key, while cores drain, freeze and are edited`(
        seed: Int, maxSenders: Int
    ) throws {
        try withCluster(maxSenders: maxSenders) { cluster in
            var random = SplitMix64(seed: UInt64(seed))
            var (queued, next, version): ([Int], Int, UInt64) = ([], 0, 1)
            var draining: TestNode?
            func send(_ count: Int) throws {
                for worker in cluster.senders.map({ $0.worker() }) {
                    let rows = try worker.rows().prefix(count)
                    for row in rows {
                        try #require(queued.first { TestRow.key(of: $0) == TestRow.key(of: row.number) } == row.number)
                        queued.removeAll { $0 == row.number }
                    }
                    try worker.settle(rows)
                }
            }
            for _ in 0..<60 {
                let node = cluster.nodes[Int.random(in: 0..<3, using: &random)]
                switch random.next() % 12 {
                case 0:
                    draining?.queues.endHandOver()
                    draining = draining === node ? nil : node
                    draining?.queues.beginHandOver()
                case 1...2: cluster.frozen = node.queues.shared.isLeading ? [] : [node.name]
                case 3:
                    (cluster.frozen, version) = ([], version + 1)
                    try cluster.install(version: version)
                default:
                    try node.worker().write(next..<next + 3)
                    queued += next..<next + 3
                    next += 3
                }
                try cluster.run(for: 500)
                try send(Int.random(in: 0...2, using: &random))
            }
            cluster.frozen = []
            try cluster.run(for: 5000)
            try send(.max)
            #expect(queued.isEmpty)
        }
    }
}
