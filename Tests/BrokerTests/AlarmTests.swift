import Broker
import Control
import Logging
import Problems
import Synchronization
import Testing

@Suite struct AlarmTests {
    /// A clock that the test moves, in microseconds.
    private final class Clock: Sendable {
        private let now = Atomic<Int64>(1_000_000)
        var time: Int64 { now.load(ordering: .relaxed) }
        func advance(seconds: Int64) { now.wrappingAdd(seconds * 1_000_000, ordering: .relaxed) }
    }

    private let clock = Clock()

    private func table(_ change: (inout AlarmOptions) -> Void = { _ in }) -> AlarmTable {
        var options = AlarmOptions()
        options.logs = false
        change(&options)
        return AlarmTable(options, logger: Logger(label: "test")) { [clock] in clock.time }
    }

    private func problem(_ action: String, _ cause: String = "") -> Problem {
        Problem(Alarms.actions.down.kind, ofAction: action, cause: cause)
    }

    @Test func `an alarm is active until it ends, and then in the history`() {
        let table = table()
        #expect(table.activate(problem("a", "wrong")))
        #expect(table.activated.map(\.id.subject) == ["a"])
        #expect(table.history == [])
        clock.advance(seconds: 2)
        #expect(table.deactivate(problem("a").id))
        #expect(table.activated == [])
        #expect(table.history.map(\.message) == ["wrong"])
        #expect(table.history.first?.duration(now: clock.time) == 2000)
    }

    @Test func `what is active is not activated again, but brought up to date`() {
        let table = table()
        table.activate(problem("a", "first"))
        clock.advance(seconds: 1)
        #expect(!table.activate(problem("a", "second")))
        #expect(table.activated.map(\.message) == ["second"])
        #expect(table.activated.map(\.activatedAt) == [1_000_000])
    }

    @Test func `what is not active cannot end`() {
        #expect(!table().deactivate(problem("a").id))
    }

    @Test func `the history keeps the latest up to its limit`() {
        let table = table { $0.historyLimit = 3 }
        for number in 0..<10 {
            table.activate(problem("\(number)"))
            table.deactivate(problem("\(number)").id)
        }
        #expect(table.history.map(\.id.subject) == ["7", "8", "9"])
    }

    @Test func `the history forgets after its period`() {
        let table = table { $0.historyPeriod = 60_000_000 }
        table.activate(problem("a"))
        table.deactivate(problem("a").id)
        clock.advance(seconds: 59)
        #expect(table.history.count == 1)
        clock.advance(seconds: 1)
        #expect(table.history == [])
    }

    @Test func `without a history nothing is kept`() {
        let table = table { $0.historyLimit = 0 }
        table.activate(problem("a"))
        #expect(table.deactivate(problem("a").id))
        #expect(table.history == [])
    }

    @Test func `only so many are active at once`() {
        let table = table()
        for number in 0..<AlarmTable.activeLimit { #expect(table.activate(problem("\(number)"))) }
        #expect(!table.activate(problem("more")))
        #expect(table.activated.count == AlarmTable.activeLimit)
        table.deactivate(problem("0").id)
        #expect(table.activate(problem("more")))
    }

    @Test func `replacing the alarms of a kind continues those that stay, and leaves other kinds alone`() {
        let table = table()
        table.activate(Alarms.storage.failed("broken"))
        table.replace(Alarms.actions.down.kind, with: [problem("a"), problem("b")])
        table.replace(Alarms.actions.down.kind, with: [problem("b"), problem("c")])
        #expect(table.activated.map(\.name) == ["action:b", "action:c", "storage_failed"])
        #expect(table.history.map(\.name) == ["action:a"])
    }

    // MARK: Sinks

    @Test func `the advice of an action's alarm names it, and is not part of the cause`() {
        let stuck = Alarms.actions.rowStuck((count: 1, reason: "HTTP status 500", deliveryID: "7F", effect: ""))
        let problem = Problem(stuck.id.kind, ofAction: "http:a", cause: stuck.message)
        #expect(problem.cause == "a row keeps failing (HTTP status 500; webhook-id 7F)")
        #expect(problem.next == "Fix the receiver, or skip the row: sluice ctl actions skip 'http:a'")
    }

    @Test func `the alarms of the queues are raised, updated and ended`() {
        let table = table()
        let alarms = SinkAlarms(table)
        let losing = Problem(Alarms.actions.rowsLost.kind, ofAction: "http:a", cause: "rows are lost")
        alarms.update(to: [Problem(Alarms.actions.down.kind, ofAction: "http:a", cause: "resource down: refused")])
        alarms.update(to: [
            Problem(Alarms.actions.down.kind, ofAction: "http:a", cause: "resource down: timeout"), losing,
        ])
        #expect(Set(table.activated.map(\.message)) == ["resource down: timeout", "rows are lost"])
        #expect(table.history.isEmpty)
        alarms.update(to: [losing])
        #expect(table.activated.map(\.name) == ["rows_lost:http:a"])
        #expect(table.history.map(\.name) == ["action:http:a"])
    }
}
