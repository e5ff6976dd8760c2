import Access
import Broker
import Logging
import Problems
import Testing

@Suite struct DeniedPublishersTests {
    private static let minute: Int64 = 60_000

    private let publishers = DeniedPublishers()
    private let table = AlarmTable(AlarmOptions(), logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })

    private func deny(_ key: UInt64, times: Int = 1, isAnonymous: Bool = false, now: Int64 = 0) {
        let client = ClientAccess(clientID: "c\(key)", username: "u", isAnonymous: isAnonymous)
        var refusal = Refusal(at: now, peer: "10.0.0.1:1")
        refusal.clientid = client.clientID
        Array("t".utf8).withUnsafeBytes { topic in
            for _ in 0..<times {
                publishers.noteDenied(AccessRequest(.publish, topic: topic), refusal, of: client, key: key, now: now)
            }
        }
    }

    private func alarms(at now: Int64) -> [String] {
        publishers.update(table, access: nil, now: now)
        return table.activated.map(\.name).sorted()
    }

    @Test func `one denied message raises the alarm after a grace, and an allowed one ends it`() {
        deny(1)
        #expect(alarms(at: 1999) == [])
        #expect(alarms(at: 2000) == ["publisher_denied/c1"])
        publishers.noteAllowed(key: 1, now: 0)
        #expect(alarms(at: 2001) == [])
    }

    @Test(arguments: [false, true])
    func `a client that was allowed before, or has no login, needs ten denials in a row`(isAnonymous: Bool) {
        if !isAnonymous { publishers.noteAllowed(key: 1, now: 0) }
        deny(1, times: 9, isAnonymous: isAnonymous)
        #expect(alarms(at: Self.minute) == [])
        deny(1, isAnonymous: isAnonymous, now: Self.minute)
        #expect(alarms(at: Self.minute) == ["publisher_denied/c1"])
    }

    @Test func `the alarm ends when its client is quiet, and returns with its next denial`() {
        publishers.noteAllowed(key: 1, now: 0)
        deny(1, times: 10)
        #expect(alarms(at: 15 * Self.minute - 1) == ["publisher_denied/c1"])
        #expect(alarms(at: 15 * Self.minute) == [])
        deny(1, now: 60 * Self.minute)
        #expect(alarms(at: 60 * Self.minute) == ["publisher_denied/c1"])
    }

    /// The alarms after the other nodes have said when they last allowed a message of client 1.
    private func alarms(at now: Int64, allowedElsewhereAt time: Int64?) -> [String] {
        publishers.settle(publishers.suspects(now: now), askedAt: now, allowedAt: time.map { [1: $0] } ?? [:])
        return alarms(at: now)
    }

    @Test func `in a cluster the alarm waits for the other nodes, and a message that they allow ends it`() {
        publishers.expectPeers()
        deny(1)
        #expect(alarms(at: 3000) == [])
        #expect(alarms(at: 3000, allowedElsewhereAt: nil) == ["publisher_denied/c1"])
        #expect(alarms(at: 5000, allowedElsewhereAt: 4000) == [])
        #expect(publishers.lastAllowed(key: 1) == nil)
        deny(1, now: 6000)
        #expect(alarms(at: 9000, allowedElsewhereAt: nil) == [])
    }

    @Test func `a client that another node has allowed before needs ten denials since then`() {
        publishers.expectPeers()
        deny(1, now: 1000)
        #expect(alarms(at: 4000, allowedElsewhereAt: 0) == [])
        deny(1, times: 9, now: 6000)
        #expect(alarms(at: 9000, allowedElsewhereAt: 5000) == [])
        deny(1, times: 9, now: 10_000)
        #expect(alarms(at: 10_000) == [])
        #expect(alarms(at: 10_000, allowedElsewhereAt: 5000) == ["publisher_denied/c1"])
    }

    @Test func `scanners neither raise an alarm nor hide a device`() {
        for key in 100..<10_000 as Range<UInt64> { deny(key, isAnonymous: true) }
        deny(1)
        #expect(alarms(at: Self.minute) == ["publisher_denied/c1"])
    }

    @Test func `a whole fleet raises eleven alarms, and fills a bounded table`() {
        for key in 0..<10_000 as Range<UInt64> { deny(key) }
        #expect(alarms(at: Self.minute).count == 11)
        #expect(table.activated.first { $0.name == "publishers_denied" }?.message.contains("2038 further") == true)
    }
}
