import RowQueue
import Testing

@Suite struct SenderPlannerTests {
    /// Cores that carry out each plan at once.
    private struct Cluster {
        var planner = SenderPlanner()
        var policy: SenderPolicy
        var holders = ["a"]
        var cores = ["a", "b", "c"]
        var draining: Set<String> = []
        var unreachable: Set<String> = []
        var refused: Set<String> = []
        /// A sender with only some partitions stops.
        var hasUndividedRows = false
        var divisions = 0
        private var removedRows = 0
        private var now: Int64 = 0

        init(_ policy: SenderPolicy) { self.policy = policy }

        mutating func run(seconds: Int, rate: Int = 0, rows: Int = 0) {
            for _ in 0..<4 * seconds {
                now += 250
                removedRows += rate / 4
                let leases = holders.map { holder in
                    var lease = LeasePlanner.Queue(key: 1)
                    lease.holder = holder
                    lease.candidates = cores
                    lease.isAbandoned = !cores.contains(holder)
                    lease.isUnreachable = unreachable.contains(holder)
                    return lease
                }
                var queue = SenderPlanner.Queue(leases: leases, policy: policy)
                queue.rows = rows
                queue.removedRows = removedRows
                queue.isDelivering = !holders.allSatisfy(unreachable.contains)
                queue.failing = refused.intersection(holders)
                queue.needsOneSender = hasUndividedRows && Set(holders).count > 1
                switch planner.plan(queue, sparing: draining, now: now) {
                case .place(let targets): holders = zip(targets, holders).map { $0 ?? $1 }
                case .divide(let targets):
                    #expect(Set(holders) == [targets[0]])
                    holders = targets
                    if targets.count > 1 { divisions += 1 }
                }
            }
        }
    }

    private static let auto = SenderPolicy(maxSenders: 7, minBacklog: 1000)

    @Test func `only a backlog that drains fast gets more senders, until the load ends`() {
        var cluster = Cluster(Self.auto)
        cluster.run(seconds: 60, rate: 10_000, rows: 100)
        cluster.run(seconds: 60, rate: 100, rows: 100_000)
        #expect(cluster.holders == ["a"])
        cluster.run(seconds: 1, rate: 10_000, rows: 5000)
        #expect(cluster.holders.sorted() == ["a", "b", "c"])
        cluster.run(seconds: 600, rate: 10_000)
        #expect(cluster.divisions == 1)
        cluster.run(seconds: 36)
        #expect(cluster.holders == ["a"])
    }

    @Test func `only the partition of a core that is down or drains moves, and it comes back`() {
        var cluster = Cluster(SenderPolicy(maxSenders: 3))
        cluster.run(seconds: 1)
        let spread = cluster.holders
        cluster.cores = ["a", "b"]
        cluster.run(seconds: 5)
        #expect(cluster.holders == spread.map { $0 == "c" ? "a" : $0 })
        cluster.cores = ["a", "b", "c"]
        cluster.draining = ["b"]
        cluster.run(seconds: 5)
        #expect(Set(cluster.holders) == ["a", "c"])
        cluster.draining = []
        cluster.run(seconds: 5)
        #expect(cluster.holders.sorted() == ["a", "b", "c"])
        #expect(cluster.divisions == 1)
    }

    @Test func `the partitions follow the policy and new cores`() {
        var cluster = Cluster(SenderPolicy(maxSenders: 5))
        cluster.run(seconds: 1)
        cluster.cores += ["d", "e", "f"]
        cluster.run(seconds: 1)
        #expect(cluster.holders.count == 5 && Set(cluster.holders).count == 5)
        for count in [2, 1] {
            cluster.policy.maxSenders = count
            cluster.run(seconds: 1)
            #expect(cluster.holders.count == count && Set(cluster.holders).count == count)
        }
    }

    @Test func `a batch that spans partitions keeps one sender, which is divided again ever more rarely`() {
        var cluster = Cluster(SenderPolicy(maxSenders: 3))
        cluster.hasUndividedRows = true
        cluster.run(seconds: 3)
        #expect(cluster.holders == ["a"])
        cluster.run(seconds: 1200)
        #expect((5...10).contains(cluster.divisions))
        cluster.hasUndividedRows = false
        cluster.run(seconds: 301)
        #expect(cluster.holders.sorted() == ["a", "b", "c"])
    }

    @Test func `a core that cannot reach the receiver is avoided, and an outage leaves one sender`() {
        var cluster = Cluster(SenderPolicy(maxSenders: 3))
        cluster.run(seconds: 1)
        cluster.unreachable = ["b"]
        cluster.run(seconds: 20, rows: 10)
        #expect(Set(cluster.holders) == ["a", "c"])
        cluster.unreachable = ["a", "b", "c"]
        cluster.run(seconds: 600, rows: 10)
        #expect(cluster.holders.count == 1 && cluster.divisions == 1)
        cluster.unreachable = []
        cluster.run(seconds: 1, rows: 10)
        #expect(cluster.holders.sorted() == ["a", "b", "c"])
    }

    @Test func `a core that the receiver keeps refusing loses its partition once others deliver`() {
        var cluster = Cluster(SenderPolicy(maxSenders: 3))
        cluster.run(seconds: 1)
        cluster.refused = ["b"]
        cluster.run(seconds: 60)
        #expect(cluster.holders.contains("b"))
        cluster.run(seconds: 1, rate: 4)
        #expect(Set(cluster.holders) == ["a", "c"])
    }

    @Test(arguments: 1...7) func `the shares of all partitions add up to the total`(count: Int) {
        let shares = (0..<count).map { SlotSet(partitions: [$0], of: count) }
        #expect(SlotSet(partitions: Array(0..<count), of: count).isAll)
        #expect(abs(shares.map(\.fraction).reduce(0, +) - 1) < 1e-9)
        for total in 2 * count...600 {
            let parts = shares.map { $0.share(of: total) }
            #expect(parts.reduce(0, +) == total && parts.allSatisfy { $0 >= 2 })
        }
    }
}
