import Testing

@testable import Replication

@Suite struct SessionLogModeTests {
    private let peer = Endpoint.peer(slot: 1)

    @Test func `the mode follows from the leader, the last confirmation and the peers' answers`() {
        let findings: [LeaderProbe.Finding?] = [nil, .noLeader, .unknown, .newLeader, .lastingLeader]
        func modes(isServed: Bool, isOverdue: Bool) -> [SessionLogMode] {
            findings.map { SessionLogMode(isServed: isServed, isOverdue: isOverdue, peers: $0) }
        }
        #expect(Set(modes(isServed: true, isOverdue: false)) == [.served])
        #expect(Set(modes(isServed: true, isOverdue: true)) == [.stalled])
        #expect(
            modes(isServed: false, isOverdue: false) == [.waiting, .waiting, .unverified, .unverified, .unverified])
        #expect(modes(isServed: false, isOverdue: true) == [.down, .leaderless, .leaderless, .bypassed, .cutOff])
    }

    @Test func `each mode answers the callers' questions`() {
        func modes(where holds: (SessionLogState) -> Bool) -> Set<SessionLogMode> {
            Set(SessionLogMode.allCases.filter { holds(SessionLogState(mode: $0, filters: .received)) })
        }
        #expect(modes { $0.isServed } == [.served, .stalled])
        #expect(modes { $0.acceptsWrites } == [.served])
        #expect(modes { $0.delaysWrites } == [.unverified])
        #expect(modes { $0.refusesWrites } == [.stalled, .down, .leaderless, .bypassed, .cutOff])
        #expect(modes { $0.lacksFilters } == [.unverified, .bypassed, .cutOff])
    }

    @Test func `only a leader that serves the node makes the log available again`() {
        for mode in SessionLogMode.allCases {
            #expect(mode.mayBecome(mode) && mode.mayBecome(.served))
            guard SessionLogState(mode: mode).isUnavailable else { continue }
            #expect(!mode.mayBecome(.waiting) && !mode.mayBecome(.unverified))
        }
    }

    @Test func `a node is not cut off before a peer has reported a leader for a while`() {
        #expect(SessionLogMode.allCases.filter { $0.mayBecome(.cutOff) } == [.unverified, .bypassed, .cutOff])
    }

    @Test func `a node that is separated from its leader passes through legal transitions`() {
        var (probe, history) = (LeaderProbe(now: 0), [SessionLogMode.served])
        for now in stride(from: Int64(0), through: 9000, by: 100) {
            if now > 0 { probe.record(isServed: now >= 6000, from: peer, now: now) }
            _ = probe.isDue(now: now)
            let finding = probe.finding(voters: [.local, peer, nil], now: now)
            let mode = SessionLogMode(isServed: false, isOverdue: now > 5000, peers: finding)
            if mode != history.last { history.append(mode) }
        }
        #expect(history == [.served, .unverified, .waiting, .leaderless, .bypassed, .cutOff])
        #expect(zip(history, history.dropFirst()).allSatisfy { $0.mayBecome($1) })
    }

    @Test func `the state fits into one atomic word`() { #expect(MemoryLayout<SessionLogState>.size == 8) }
}
