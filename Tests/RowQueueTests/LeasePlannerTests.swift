import RowQueue
import Testing

@Suite struct LeasePlannerTests {
    /// Three cores that carry out each step at once.
    private struct Cluster {
        var planner = LeasePlanner()
        var queues: [LeasePlanner.Queue]
        var now: Int64 = 0

        init(queues count: UInt64, holder: String? = nil) {
            queues = (0..<count).map { key in
                var queue = LeasePlanner.Queue(key: key)
                queue.holder = holder
                queue.candidates = ["a", "b", "c"]
                return queue
            }
        }

        var holders: [String] { queues.map { $0.holder ?? "" } }

        /// - Returns: the number of steps.
        @discardableResult
        mutating func run(seconds: Int64, draining: Set<String> = [], unreachable: Set<String> = []) -> Int {
            (0..<seconds).reduce(0) { count, _ in
                now += 1000
                for index in queues.indices { queues[index].isUnreachable = unreachable.contains(holders[index]) }
                let steps = planner.plan(queues, leader: "a", draining: draining, now: now)
                for step in steps {
                    switch step {
                    case .move(let key, let epoch, let core), .grant(let key, let epoch, let core):
                        queues[Int(key)].holder = core
                        queues[Int(key)].epoch = epoch + 1
                        queues[Int(key)].isAbandoned = false
                    }
                }
                return count + steps.count
            }
        }
    }

    @Test func `a queue that follows the leader moves there, and stays in an outage and while it drains`() {
        var cluster = Cluster(queues: 1, holder: "b")
        cluster.queues[0].pinnedTo = "a"
        #expect(cluster.run(seconds: 600, draining: ["a"], unreachable: ["a"]) == 1)
        #expect(cluster.holders == ["a"])
    }

    @Test func `new queues spread over the cores, beginning with the leader`() {
        var cluster = Cluster(queues: 6)
        #expect(cluster.run(seconds: 60) == 6)
        #expect(cluster.holders == ["a", "b", "c", "a", "b", "c"])
    }

    @Test func `busy queues are balanced, and idle ones stay`() {
        var cluster = Cluster(queues: 6, holder: "a")
        #expect(cluster.run(seconds: 10) == 0)
        for index in 0..<3 { cluster.queues[index].isBusy = true }
        #expect(cluster.run(seconds: 60) == 2)
        #expect(cluster.holders.prefix(3).sorted() == ["a", "b", "c"])
    }

    @Test func `a drained or failed core loses its leases`() {
        var cluster = Cluster(queues: 4, holder: "a")
        cluster.run(seconds: 1, draining: ["a"])
        #expect(cluster.holders.sorted() == ["b", "b", "c", "c"])
        cluster.queues[0].isAbandoned = true
        cluster.queues[0].candidates = ["a"]
        cluster.run(seconds: 1)
        #expect(cluster.holders[0] == "a")
    }

    @Test func `a lease ends at the core that reaches the receiver`() {
        var cluster = Cluster(queues: 1, holder: "a")
        #expect(cluster.run(seconds: 60, unreachable: ["a", "b"]) == 2)
        #expect(cluster.holders == ["c"])
    }

    @Test func `a receiver that is down moves the lease less and less often`() {
        var cluster = Cluster(queues: 1, holder: "a")
        #expect(cluster.run(seconds: 3600, unreachable: ["a", "b", "c"]) < 40)
    }
}
