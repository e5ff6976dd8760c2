import Logging
import Problems
import TLS
import Testing

@testable import Broker

/// Alarms that begin or end as time passes.
@Suite struct TimedAlarmTests {
    private static let day: Int64 = 86_400

    private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    private let table: AlarmTable

    init() { table = AlarmTable(AlarmOptions(), logger: logger) }

    private var names: [String] { table.activated.map(\.name).sorted() }

    private func validity(_ kind: Validity.Kind, days: ClosedRange<Int64>) -> Validity {
        Validity(
            kind, file: "a.pem", subject: "CN=a", start: days.lowerBound * Self.day, end: days.upperBound * Self.day)
    }

    @Test func `a certificate raises alarms before its start, for its last two weeks, and after its end`() {
        let alarms = CertificateAlarms(table)
        let chain = [validity(.certificate, days: 0...1000), validity(.certificate, days: 10...100)]
        alarms.setUsers([CertificateUser("dashboard", .loaded(chain))], of: .dashboard)
        let expected: [(Int64, [String])] = [
            (10 * Self.day - 1, ["certificate_invalid/dashboard"]), (10 * Self.day, []), (86 * Self.day - 1, []),
            (86 * Self.day, ["certificate_expiring/dashboard"]), (100 * Self.day, ["certificate_invalid/dashboard"]),
        ]
        for (now, active) in expected {
            alarms.update(now: now)
            #expect(names == active)
        }
        #expect(table.activated.first?.message.contains("\"CN=a\" in a.pem expired at 1970-04-11T00:00:00Z") == true)
        alarms.setUsers([], of: .dashboard)
        alarms.update(now: 100 * Self.day)
        #expect(names == [])
    }

    @Test func `a revocation list raises an alarm only while it is not current`() {
        let alarms = CertificateAlarms(table)
        alarms.setUsers([CertificateUser("l", .loaded([validity(.revocationList, days: 1...3)]))], of: .listeners)
        for day: Int64 in 0...3 {
            alarms.update(now: day * Self.day)
            #expect(names == (day == 0 || day == 3 ? ["revocation_list_invalid/l"] : []))
        }
    }

    @Test func `expired sessions share one alarm, which outlasts a weekend and counts anew after its deactivation`() {
        let alarm = ExpiredSessionAlarm(logger: logger)
        alarm.add(clientID: "empty", messages: 0)
        alarm.update(table, now: 0)
        #expect(names == [])
        for number in 1...1000 { alarm.add(clientID: "c\(number)", messages: number == 7 ? 5 : 1) }
        for hours: Int64 in [0, 72] { alarm.update(table, now: hours * 3_600_000) }
        let expected = ["clientid": .text("c7"), "sessions": .integer(1000), "dropped": Problem.Detail.integer(1004)]
        #expect(table.activated.map(\.details) == [expected])

        table.deactivate(Alarms.clients.sessionsExpired.id)
        alarm.add(clientID: "later", messages: 2)
        alarm.update(table, now: 73 * 3_600_000)
        #expect(table.activated.first?.details["dropped"] == .integer(2))
        alarm.update(table, now: (73 + 96) * 3_600_000)
        #expect(names == [])
    }

    @Test func `thousands of dropping sessions raise few alarms, which count all and end after a quiet minute`() {
        let alarms = SessionLossAlarms(logger: logger)
        for shard in 0..<2 {
            var losses = SessionLosses()
            for number in 0..<2000 { losses.add(3, .offline, clientID: "c\(shard)-\(number)") }
            alarms.add(losses, now: 0)
        }
        alarms.update(table, now: 0)
        #expect(names.count == SessionLosses.maxNamed + 1)
        let counts = table.activated.map { if case .integer(let count)? = $0.details["dropped"] { count } else { 0 } }
        #expect(counts.reduce(0, +) == 12_000)

        var later = SessionLosses()
        later.add(1, .tooLarge, clientID: "c0-0")
        alarms.add(later, now: 30_000)
        alarms.update(table, now: 60_000)
        #expect(names == ["session_dropping/c0-0"])
        #expect(table.activated.first?.details["dropped"] == .integer(4))
        alarms.update(table, now: 90_000)
        #expect(names == [])
    }
}
