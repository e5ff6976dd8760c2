import Mesh
import Testing

@testable import Membership

/// Three cores and two replicants without faults. `a` leads the session log, and `b` the log of rules and members.
private struct Fleet: Sendable {
    var facts: [String: NodeFacts] = [:]
    let members: [String: NodeRole] = ["a": .core, "b": .core, "c": .core, "r": .replicant, "s": .replicant]

    init() {
        for (name, role) in members {
            var node = NodeFacts(name: name, role: role)
            node.meta.applied = 10
            node.sessions.applied = role == .core ? 20 : nil
            node.sessions.isLeader = name == "a"
            node.meta.isLeader = name == "b"
            node.seniority.readyAt = 0
            node.seniority.firstClientAt = 500
            facts[name] = node
        }
    }

    var fitness: ClusterFitness { ClusterFitness(Array(facts.values), members: members, timeouts: .standard) }

    mutating func change(_ names: String, _ body: (inout NodeFacts) -> Void) {
        for name in names.map(String.init) {
            guard var node = facts[name] else { continue }
            body(&node)
            facts[name] = node
        }
    }

    mutating func cut(_ one: String, from others: String) {
        change(one) { $0.unlinked.formUnion(others.map(String.init)) }
        change(others) { $0.unlinked.insert(one) }
    }

    /// Nodes join or restart, and get clients at once. They never reach the `old` one.
    mutating func add(_ newcomers: String, cutFrom old: String, at time: Int64 = 60_000) {
        cut(old, from: newcomers)
        change(newcomers) { node in
            node.seniority.readyAt = time
            node.seniority.firstClientAt = time
            node.seniority.neverLinked = [old]
        }
    }

    /// The nodes for which a permission is denied, as one word.
    func denied(_ permission: (Fitness) -> Bool) -> String {
        fitness.nodes.filter { !permission($0.value) }.keys.sorted().joined()
    }
}

@Suite struct ClusterFitnessTests {
    fileprivate struct Case: Sendable, CustomTestStringConvertible {
        let testDescription: String
        /// The nodes that may not serve, that may neither lead nor hold a lease, and that may not be given a vote.
        let denied: [String]
        let change: @Sendable (inout Fleet) -> Void

        init(_ name: String, _ denied: [String], _ change: @escaping @Sendable (inout Fleet) -> Void) {
            testDescription = name
            self.denied = denied
            self.change = change
        }
    }

    private static let nobody = ["", "", ""]

    fileprivate static let cases: [Case] = [
        Case("no fault", nobody) { _ in },
        Case("a full disk", ["c", "c", "c"]) { $0.change("c") { $0.disk = .init(.full) } },
        Case("a replicant's stalled disk", ["r", "r", "r"]) { $0.change("r") { $0.disk = .init(.stalled) } },
        Case("a stalled shard", ["c", "c", "c"]) { $0.change("c") { $0.hasStalledShard = true } },
        Case("a failed store", ["b", "b", "b"]) { $0.change("b") { $0.disk = .init(.failed) } },
        Case("all cores' disks are full", ["", "", "abc"]) { $0.change("abc") { $0.disk = .init(.full) } },
        Case("a full leader whose log refuses only resigns", ["", "a", "a"]) { fleet in
            fleet.change("a") { $0.disk = .init(.full) }
            fleet.change("abcrs") { $0.service = .refusing }
        },
        Case("nobody stops serving while the log is slow for all", ["", "c", "c"]) { fleet in
            fleet.change("c") { $0.disk = .init(.stalled) }
            fleet.change("abcrs") { $0.service = .waiting }
        },
        Case("the others are drained", ["", "c", "c"]) { fleet in
            fleet.change("c") { $0.disk = .init(.full) }
            fleet.change("abrs") { $0.isOpen = false }
        },
        Case("nodes without facts replace nobody", ["", "", "c"]) { fleet in
            fleet.change("c") { $0.disk = .init(.full) }
            fleet.facts = fleet.facts.filter { $0.key == "c" }
        },
        Case("a wrong clock keeps the vote", ["a", "a", ""]) { $0.change("a") { $0.clockSkewMilliseconds = -300_000 } },
        Case("a clock that is a little off", nobody) { $0.change("a") { $0.clockSkewMilliseconds = 5000 } },
        Case("stuck in the log of rules", ["s", "s", "s"]) { $0.change("s") { $0.meta.stuckMilliseconds = 3000 } },
        Case("stuck in the session log", ["c", "c", "c"]) { $0.change("c") { $0.sessions.stuckMilliseconds = 3000 } },
        Case("behind under load", nobody) { $0.change("bc") { $0.sessions.behindMilliseconds = 9000 } },
        Case("far behind with progress", ["", "c", ""]) { $0.change("c") { $0.sessions.behindMilliseconds = 10_000 } },
        Case("a joining node", nobody) { fleet in
            fleet.cut("c", from: "ab")
            fleet.change("c") { node in
                node.isMember = false
                node.meta.stuckMilliseconds = 9000
            }
        },
        Case("a dead peer", nobody) { fleet in
            fleet.cut("c", from: "abrs")
            fleet.facts["c"] = nil
        },
        Case("a link that only one end misses", nobody) { $0.change("r") { $0.unlinked = ["s"] } },
        Case("of two replicants the later name", ["s", "s", "s"]) { $0.cut("r", from: "s") },
        Case("a replicant before a core", ["r", "r", "r"]) { $0.cut("c", from: "r") },
        Case("a follower before a leader", ["c", "c", "c"]) { $0.cut("b", from: "c") },
        Case("of the two leaders not the session log's", ["b", "b", "b"]) { $0.cut("a", from: "b") },
        Case("the node with more broken links", ["a", "a", "a"]) { $0.cut("a", from: "rs") },
        Case("a node that is starting, although its peer has more", ["rs", "rs", "rs"]) { fleet in
            fleet.cut("a", from: "rs")
            fleet.change("rs") { $0.isOpen = false }
        },
        Case("the node that has stepped back already", ["r", "r", "r"]) { fleet in
            fleet.cut("r", from: "s")
            fleet.change("r") { $0.verdict.suspended = [.serve, .lead, .lease] }
        },
        Case("the node that has another fault", ["r", "r", "r"]) { fleet in
            fleet.cut("r", from: "s")
            fleet.change("r") { $0.disk = .init(.full) }
        },
        Case("a newcomer, although it is a core", ["c", "c", "c"]) { $0.add("c", cutFrom: "r") },
        Case("a newcomer, although it leads", ["a", "a", "a"]) { $0.add("a", cutFrom: "r") },
        Case("several newcomers", ["bcs", "bcs", "bcs"]) { $0.add("bcs", cutFrom: "r") },
        Case("nodes that started together are not newcomers", ["r", "r", "r"]) { $0.add("cs", cutFrom: "r", at: 400) },
        Case("not the newcomers if no core would be left", ["r", "r", "r"]) { $0.add("abc", cutFrom: "r") },
        Case("not the newcomers if the last core has no majority", ["a", "a", "a"]) { $0.add("bc", cutFrom: "a") },
        Case("not the newcomer if the old node steps back anyway", ["r", "r", "r"]) { fleet in
            fleet.add("c", cutFrom: "r")
            fleet.cut("r", from: "a")
        },
        Case("not the newcomer if the old node has stepped back", ["r", "r", "r"]) { fleet in
            fleet.add("s", cutFrom: "r")
            fleet.change("r") { $0.verdict.suspended = [.serve, .lead, .lease] }
        },
        Case("a later node that has had both the link and clients", ["r", "r", "r"]) { fleet in
            fleet.add("c", cutFrom: "r")
            fleet.change("c") { $0.seniority.neverLinked = [] }
        },
        Case("a later node that has had the link, but no clients", ["c", "c", "c"]) { fleet in
            fleet.add("c", cutFrom: "r")
            fleet.change("c") { node in
                node.seniority.neverLinked = []
                node.seniority.firstClientAt = nil
            }
        },
        Case("a Raft stream that carries messages", nobody) { fleet in
            fleet.change("a") { $0.sessions.sendsTo = ["c"] }
            fleet.change("c") { $0.sessions.hears = ["a"] }
        },
        Case("a closed inbound port", ["c", "c", "c"]) { fleet in
            fleet.change("a") { $0.sessions.sendsTo = ["c"] }
            fleet.change("b") { $0.meta.sendsTo = ["c"] }
        },
    ]

    @Test(arguments: cases) fileprivate func `the facts decide who steps back`(_ test: Case) {
        var fleet = Fleet()
        test.change(&fleet)
        #expect([fleet.denied(\.mayServe), fleet.denied(\.mayLead), fleet.denied(\.mayVote)] == test.denied)
        #expect(fleet.denied(\.mayHoldLease) == test.denied[1])
    }

    @Test(arguments: [("r", true), ("s", true), ("a", true), ("c", false)])
    func `a broken link is explained by pauses at its ends or at the leader`(paused: String, isCause: Bool) throws {
        var fleet = Fleet()
        fleet.cut("r", from: "s")
        fleet.change(paused) { node in
            node.delays.pausedMilliseconds = 4200
        }
        let loser = try #require(fleet.fitness["s"])
        let fault = try #require(fleet.fitness.explainedFaults(of: loser).first)
        #expect(fault.description.contains("\(paused) was paused or had no CPU time for 4.2 s") == isCause)
        #expect(fault.remedy.contains("firewall") != isCause)
    }

    @Test func `whichever links break, the nodes that still serve are all linked, or all serve`() {
        let pairs = ["ab", "ac", "ar", "as", "bc", "br", "bs", "cr", "cs", "rs"]
        for mask in 0..<1 << pairs.count {
            let broken = pairs.enumerated().filter { mask & 1 << $0.offset != 0 }.map(\.element)
            var fleet = Fleet()
            for pair in broken { fleet.cut(String(pair.prefix(1)), from: String(pair.suffix(1))) }
            let out = fleet.denied(\.mayServe)
            #expect(!"abc".allSatisfy(out.contains), "\(broken)")
            #expect(
                fleet.fitness.fitCores.isEmpty || broken.allSatisfy { $0.contains(where: out.contains) }, "\(broken)")
            if broken.count == 1 { #expect(out.count == 1, "\(broken)") }
        }
    }

    @Test(arguments: [
        ("c", "abrs", "abrs", true), ("c", "abrs", "", false), ("c", "ab", "ab", true), ("r", "abcs", "as", false),
    ])
    func `a node is isolated if the silent nodes may have a quorum`(
        name: String, unlinked: String, silent: String, isIsolated: Bool
    ) {
        var fleet = Fleet()
        fleet.facts = fleet.facts.filter { $0.key == name }
        fleet.change(name) { node in
            node.unlinked = Set(unlinked.map(String.init))
            node.silent = Set(silent.map(String.init))
            node.service = .refusing
        }
        #expect(fleet.fitness[name]?.faults == (isIsolated ? [Fault(.isolated)] : []))
        #expect(fleet.denied(\.mayServe).isEmpty)
    }

    @Test func `links are reported for each direction`() throws {
        var fleet = Fleet()
        fleet.cut("c", from: "r")
        fleet.change("a") { $0.sessions.sendsTo = ["c"] }
        let links = fleet.fitness.missingLinks(of: try #require(fleet.facts["c"]))
        #expect(links.inbound == ["a", "r"] && links.outbound == ["r"])
    }

    @Test func `facts survive their encoding, and truncated ones are refused`() throws {
        var facts = try #require(Fleet().facts["a"])
        facts.leader = "b"
        facts.hasStalledShard = true
        facts.clockSkewMilliseconds = -7
        facts.disk = .init(.stalled, detail: "the WAL")
        facts.sessions.sendsTo = ["b", "c"]
        facts.meta.hears = ["b"]
        facts.unlinked = ["r", "s"]
        facts.silent = ["s"]
        facts.verdict.faults = [Fault(.diskStalled, "the WAL")]
        facts.verdict.suspended = [.lead, .lease]
        facts.seniority.neverLinked = ["r"]
        facts.delays.syncMilliseconds = 700
        facts.verdict.faults[0].pauses = "a was paused"
        let bytes = facts.encoded
        #expect(try NodeFacts(decoding: bytes + [1, 2]) == facts)
        #expect((0..<bytes.count).allSatisfy { (try? NodeFacts(decoding: Array(bytes[..<$0]))) == nil })
    }

    @Test(
        arguments: [
            ("b", ["a"], MissingLeader.elsewhere("b")), (nil, ["a", "b"], .electing), (nil, ["a", "r"], .majorityDown),
        ] as [(String?, Set<String>, MissingLeader)])
    func `a recovery is advised only without a leader and without a majority`(
        leader: String?, running: Set<String>, expected: MissingLeader
    ) {
        let found = MissingLeader(leader: leader, voters: ["a", "b", "c"], running: running)
        #expect(found == expected)
        #expect(found.nextStep.contains("recover") == (expected == .majorityDown))
    }
}

@Suite struct FitnessLatchTests {
    private static let all: Duties = [.serve, .lead, .lease]

    private var latch = FitnessLatch()
    private var now: Int64 = 0

    /// Updates twice a second.
    /// - Returns: whether the node has stepped back afterwards.
    private mutating func run(_ milliseconds: Int64, _ kind: Fault.Kind?, replaceable: Duties = all) -> Bool {
        for _ in 0..<milliseconds / 500 {
            now += 500
            latch.update(faults: kind.map { [Fault($0)] } ?? [], replaceable: replaceable, now: now)
        }
        return latch.verdict.suspended.contains(.serve)
    }

    @Test mutating func `short faults do not add up`() {
        let results = [run(2000, .unlinked), run(500, nil), run(2000, .unlinked), run(500, .unlinked)]
        #expect(results == [false, false, false, true])
    }

    @Test mutating func `the time in which the process did not run hardly counts`() {
        _ = run(500, .stale)
        now += 60_000
        let hasSteppedBack = run(500, .stale)
        #expect(!hasSteppedBack)
    }

    @Test mutating func `a node returns after a delay, which doubles with a relapse and ends after a calm minute`() {
        let first = [run(2500, .diskFull), run(2500, nil), run(500, nil)]
        let relapse = [run(2500, .diskFull), run(5500, nil), run(500, nil)]
        _ = run(60_000, nil)
        let later = [run(2500, .diskFull), run(2500, nil), run(500, nil)]
        #expect([first, relapse, later] == Array(repeating: [true, true, false], count: 3))
    }

    @Test mutating func `a node returns in spite of its fault when no other can serve`() {
        let results = [
            run(2500, .diskFull), run(1000, .diskFull, replaceable: []), run(500, .diskFull, replaceable: []),
        ]
        #expect(results == [true, true, false])
        #expect(latch.verdict.has(.diskFull))
    }

    @Test mutating func `a shared fault that ends makes nobody step back`() {
        let results = [run(5000, .diskStalled, replaceable: []), run(500, nil)]
        #expect(results == [false, false])
    }
}

@Suite struct ProgressMeterTests {
    /// Each step is a position and a target, one second after the last.
    @Test(
        arguments: [
            ([(5, 5), (9, 9)], 0, 0),
            ([(5, 9), (5, 9), (5, 12)], 2000, 2000),
            ([(5, 9), (6, 10), (7, 11)], 2000, 0),
            ([(5, 9), (9, 13), (13, 17)], 1000, 0),
            ([(nil, 9), (nil, 9)], 1000, 0),
            ([(5, 9), (5, 9), (5, nil)], 0, 0),
        ] as [([(UInt64?, UInt64?)], Int64, Int64)])
    func `it tells being behind from being stuck`(steps: [(UInt64?, UInt64?)], behind: Int64, stuck: Int64) {
        var meter = ProgressMeter()
        for (second, step) in steps.enumerated() {
            meter.update(position: step.0, target: step.1, now: Int64(second) * 1000)
        }
        #expect(meter.behindMilliseconds == behind && meter.stuckMilliseconds == stuck)
    }
}

extension Fitness {
    fileprivate var mayServe: Bool { keeps(.serve) }
    fileprivate var mayLead: Bool { keeps(.lead) }
    fileprivate var mayHoldLease: Bool { keeps(.lease) }

    /// Whether the node still has a duty when these facts have lasted for 20 s.
    private func keeps(_ duty: Duties) -> Bool {
        var latch = FitnessLatch()
        for second in 0...Int64(20) { latch.update(faults: faults, replaceable: replaceable, now: second * 1000) }
        return !latch.verdict.suspended.union(facts.verdict.suspended).contains(duty)
    }
}
