import Logging
import RowQueue
import Testing

@testable import Dispatcher

@Suite struct LossMonitorTests {
    /// A monitor whose clock the test moves, in seconds.
    private final class Rig {
        static let second: Int64 = 1_000_000_000
        var monitor = LossMonitor()
        private let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

        var due: Int64? { monitor.due.map { $0 / Self.second } }
        var messages: [String] { monitor.problems.map(\.message) }

        func update(at now: Int64, _ loss: RowLosses = .init(), heldSince: Int64 = 0, reason: String? = nil)
            -> Bool
        {
            monitor.add(loss, reason: reason, now: now * Self.second)
            return monitor.update(heldSince: heldSince * Self.second, reason: nil, now: now * Self.second, logger)
        }
    }

    private let rig = Rig()

    @Test func `a loss is reported at once, the next ones after ten seconds, and it ends after a minute`() {
        #expect(!rig.update(at: 1))
        #expect(rig.due == nil)
        #expect(rig.update(at: 2, .init(queueFull: 3)))
        #expect(!rig.update(at: 3, .init(queueFull: 1)))
        #expect(!rig.update(at: 4, .init(queueFull: 1, expired: 1)))
        #expect(rig.messages == ["rows are lost: 3 because the buffer is full"])
        #expect(rig.due == 12)
        #expect(rig.update(at: 12))
        #expect(rig.messages == ["rows are lost: 5 because the buffer is full, 1 older than max_age"])
        #expect(rig.due == 64)
        #expect(!rig.update(at: 63))
        #expect(rig.update(at: 64))
        #expect(rig.messages == [] && rig.due == nil)
        #expect(rig.update(at: 70, .init(queueFull: 1)))
        #expect(rig.messages == ["rows are lost: 1 because the buffer is full"])
    }

    @Test func `a refusal is a loss, with its reason`() {
        #expect(rig.update(at: 1, .init(failed: 2), reason: "HTTP 404"))
        #expect(rig.messages == ["rows are lost: 2 failed permanently (latest cause: HTTP 404)"])
    }

    @Test func `rows count as lost unless all of them are dead letters`() {
        #expect(rig.update(at: 1, .init(failed: 2, keptFailed: 2), reason: "HTTP 404"))
        #expect(rig.messages == ["rows became dead letters: 2 failed permanently (latest cause: HTTP 404)"])
        #expect(rig.update(at: 11, .init(failed: 1)))
        #expect(rig.messages == ["rows are lost: 3 failed permanently (latest cause: HTTP 404)"])
    }

    @Test func `publishers that wait for five seconds are reported, until they have not for as long`() {
        #expect(!rig.update(at: 10, heldSince: 10))
        #expect(rig.due == 15)
        // A short break: the sink goes at its own pace.
        #expect(!rig.update(at: 15, heldSince: 12))
        #expect(rig.update(at: 17, heldSince: 12))
        #expect(rig.monitor.problems.map(\.kind.name) == ["publishers_held"])
        #expect(rig.due == nil)
        #expect(!rig.update(at: 20))
        #expect(rig.due == 25)
        #expect(rig.update(at: 25))
        #expect(rig.messages == [])
    }
}
