import Testing

@testable import Mesh

@Suite struct ClusterTimeTests {
    private static let right: Int64 = 1_800_000_000_000_000
    private static let wrong = right + 300_000_000
    private static let threeCores = ClockSelection.Membership(
        name: NodeName("b"), cores: Set(["a", "b", "c"].map(NodeName.init)), hasOthers: true, isJoining: false)

    private func peer(_ name: String, system: Int64, cluster: Int64 = right, round: Int64 = 0, error: Int64 = 0)
        -> PeerClock.Sample
    {
        PeerClock.Sample(
            name: NodeName(name), system: system - error...system + error,
            cluster: cluster - error...cluster + error, round: round)
    }

    @Test func `a member that has heard nobody uses its system clock, unconfirmed`() {
        var selection = ClockSelection()
        selection.update(system: Self.wrong, peers: [], in: Self.threeCores)
        #expect(selection.offset == nil)
        #expect(selection.round == 0)
    }

    @Test func `a node that is cut off ignores a jump of its clock`() {
        var selection = ClockSelection()
        selection.update(system: Self.right, peers: [peer("a", system: Self.right)], in: Self.threeCores)
        selection.update(system: Self.wrong, peers: [], in: Self.threeCores)
        #expect(selection.offset == Self.right)
    }

    @Test func `without a majority the time that was confirmed last wins`() {
        var selection = ClockSelection()
        selection.update(system: Self.wrong, peers: [peer("a", system: Self.wrong)], in: Self.threeCores)
        let stale = peer("a", system: 0, cluster: Self.wrong, round: 1)
        selection.update(
            system: Self.wrong, peers: [stale, peer("c", system: Self.right, round: 2)], in: Self.threeCores)
        #expect(selection.offset == Self.right)
    }

    @Test func `the error of a measurement does not displace a system clock that may be right`() {
        var selection = ClockSelection()
        let slow = ["a", "c"].map { peer($0, system: Self.right + 150_000, error: 200_000) }
        selection.update(system: Self.right, peers: slow, in: Self.threeCores)
        #expect(selection.offset == Self.right)
    }

    @Test func `a slow round trip keeps the bounds of a fast one, and an old report does not count`() throws {
        // The peer's monotonic clock is 7 s ahead.
        func report(echo: Int64, transit: Int64) -> ClockReport {
            let time = echo + transit + 7_000_000
            return ClockReport(
                sentAt: time, systemTime: Self.right + time, clusterTime: 0, round: 0, echo: echo, echoReceivedAt: time)
        }
        var clock = PeerClock()
        clock.receive(report(echo: 1_000_000, transit: 100), now: 1_000_200)
        clock.receive(report(echo: 1_500_000, transit: 400_000), now: 1_900_100)
        let system = try #require(clock.sample(of: NodeName("a"), now: 2_000_000)).system
        #expect(system.contains(Self.right + 7_000_000))
        #expect(system.count < 2000)
        #expect(clock.sample(of: NodeName("a"), now: 5_000_000) == nil)
    }

    @Test func `a report that is short or out of range is ignored, and a longer one is read`() {
        func decoded(_ bytes: [UInt8]) -> ClockReport? { bytes.withUnsafeBytes { ClockReport(decoding: $0) } }
        var report = ClockReport(sentAt: 1, systemTime: 2, clusterTime: 3, round: 4, echo: 5, echoReceivedAt: 6)
        #expect(decoded(report.encoded + [9]) == report)
        #expect(decoded(report.encoded.dropLast()) == nil)
        for time in [Int64.max, -1] {
            report.systemTime = time
            #expect(decoded(report.encoded) == nil)
        }
    }
}
