import Access
import Testing

@Suite struct RefusalTallyTests {
    @Test func `many addresses are all counted, and hide no other cause`() {
        var tally = RefusalTally()
        tally.add(Refusal(at: 0, peer: "10.0.0.1:1"), .serverCertificateRejected)
        for number in 1...1000 { tally.add(Refusal(at: Int64(number), peer: "[fd00::\(number)]:1"), .notTLS) }
        #expect(tally[.notTLS]?.count == 1000)
        #expect(tally[.notTLS]?.latest.map(\.at) == [1000, 999, 998, 997, 996])
        #expect(tally[.serverCertificateRejected]?.latest.map(\.peer) == ["10.0.0.1:1"])
    }

    @Test func `a peer has one entry, whatever its port`() {
        var tally = RefusalTally()
        for peer in ["10.0.0.1:1", "10.0.0.2:1", "10.0.0.2:2", "fd00::1", "fd00::2", "fd00::2"] {
            tally.add(Refusal(at: 0, peer: peer), .tlsError)
        }
        #expect(tally[.tlsError]?.latest.map(\.peer) == ["fd00::2", "fd00::1", "10.0.0.2:2", "10.0.0.1:1"])
    }
}
