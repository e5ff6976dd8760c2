import Mesh
import Testing

@testable import Membership

@Suite("Load of the nodes") struct LoadTests {
    @Test func `nodes above the threshold give what they have above the average`() {
        let plan = RebalancePlan(["a": 100, "b": 0, "c": 50], threshold: 1.1)
        #expect(plan.donors.map { "\($0.name) \($0.clients) -> \($0.goal)" } == ["a 100 -> 50"])
        #expect(plan.recipients == ["b"])
        #expect(plan.moves == 50)
    }

    @Test func `a balanced cluster moves nobody, nor does one that is nearly so`() {
        #expect(RebalancePlan(["a": 10, "b": 10], threshold: 1).donors.isEmpty)
        #expect(RebalancePlan(["a": 10, "b": 11], threshold: 1).donors.isEmpty)
        #expect(RebalancePlan(["a": 104, "b": 96], threshold: 1.1).donors.isEmpty)
        #expect(RebalancePlan([:], threshold: 1.1).moves == 0)
        #expect(RebalancePlan(["a": 7], threshold: 1).donors.isEmpty)
    }

    @Test func `after the moves no node is above the average, whatever there was`() {
        var random = SystemRandomNumberGenerator()
        for _ in 0..<500 {
            let clients = Dictionary(
                uniqueKeysWithValues: (0..<Int.random(in: 1...9, using: &random)).map {
                    ("n\($0)", UInt64.random(in: 0...1000, using: &random))
                })
            let plan = RebalancePlan(clients, threshold: 1)
            var after = clients
            for donor in plan.donors { after[donor.name] = donor.goal }
            let room = plan.recipients.reduce(0) { $0 + plan.average - (clients[$1] ?? 0) }
            #expect(after.values.allSatisfy { $0 <= plan.average }, "\(clients)")
            #expect(plan.moves <= room, "\(clients)")
        }
    }

    @Test func `clients go at an even rate, and what was missed is not made up for`() {
        var pace = EvictionPace(rate: 100)
        #expect(pace.due(now: 1000) == 0)
        #expect(pace.due(now: 1100) == 10)
        #expect((1...20).reduce(0) { $0 + pace.due(now: 1100 + Int64($1) * 5) } == 10)
        #expect(pace.due(now: 61_200) == 25)
        var slow = EvictionPace(rate: 1)
        #expect((9...10).contains((0...100).reduce(0) { $0 + slow.due(now: Int64($1) * 100) }))
    }

    @Test func `who goes first may take longer than the patience`() {
        var standstill = Standstill(patience: 3000)
        // 14,000 clients at 5,000 a second, then their sessions, which stop at the half; and go on.
        let left = [28_000, 23_000, 18_000, 14_000, 9_000, 7_000, 7_000, 7_000, 7_000, 6_999]
        let seconds = left.indices.filter { standstill.lasts(left: left[$0], now: Int64($0) * 1000) }
        #expect(seconds == [8])
    }
}

@Suite("Absent members") struct AbsenceTests {
    private func member(_ name: String, _ id: UInt64, _ role: NodeRole = .replicant) -> ClusterMember {
        ClusterMember(name: name, id: id, role: role, address: "", joined: 0, version: "", featureLevel: 1)
    }

    @Test func `a replicant that was missed for the whole time is overdue, a core never is`() {
        var clock = AbsenceClock()
        let members = [member("r", 1), member("c", 2, .core), member("s", 3)]
        #expect(clock.overdue(members, alive: ["s": 3], now: 0, limit: 100).isEmpty)
        #expect(clock.overdue(members, alive: ["s": 3], now: 99, limit: 100).isEmpty)
        #expect(clock.overdue(members, alive: ["s": 3], now: 100, limit: 100).map(\.name) == ["r"])
    }

    /// Replicants whose names are new each time, as a scheduler of containers makes them.
    @Test func `a new replicant gets the place of the one that is missed for the longest time, when all are taken`() {
        var (clock, state) = (AbsenceClock(), MetaState())
        state.clusterID = 1
        for id in 1...UInt64(MetaLimits.places) {
            state.members["n\(id)"] = member("n\(id)", id, id == 1 ? .core : .replicant)
        }
        let all = Dictionary(uniqueKeysWithValues: state.members.values.map { ($0.name, $0.id) })
        _ = clock.overdue(state.members.values, alive: all.filter { $0.key != "n7" }, now: 0, limit: .max)
        _ = clock.overdue(
            state.members.values, alive: all.filter { !["n7", "n8"].contains($0.key) }, now: 50, limit: .max)
        #expect(clock.longestMissed(state.members.values, alive: [:], now: 99, limit: 100) == nil)
        let missed = clock.longestMissed(state.members.values, alive: [:], now: 200, limit: 100)
        #expect(missed?.name == "n7")
        let join = MembershipRequest.Join(
            name: "new", id: 99, role: .replicant, address: "new:5370", version: "1",
            featureLevel: ClusterFeatures.level,
            time: 5, clusterID: 0)
        func next(_ missed: ClusterMember?) -> RequestReview {
            let facts = MembershipFacts(
                state: state, meta: GroupMembership(members: [], leaderID: 1), sessions: .leaderless,
                alive: Set(all.values))
            return RequestReview(.join(join), MembershipPlan(facts), replaceable: missed)
        }
        #expect(next(missed) == .propose(.removeMember(name: "n7", id: 7, time: 5)))
        guard case .refuse = next(nil) else {
            Issue.record("nobody has gone, and one more was let in")
            return
        }
    }

    @Test func `who comes back in between is missed anew`() {
        var clock = AbsenceClock()
        let members = [member("r", 1)]
        #expect(clock.overdue(members, alive: [:], now: 0, limit: 100).isEmpty)
        #expect(clock.overdue(members, alive: ["r": 1], now: 90, limit: 100).isEmpty)
        #expect(clock.overdue(members, alive: [:], now: 110, limit: 100).isEmpty)
        // Another data directory under the name is not this member.
        #expect(clock.overdue(members, alive: ["r": 9], now: 210, limit: 100).count == 1)
    }
}
