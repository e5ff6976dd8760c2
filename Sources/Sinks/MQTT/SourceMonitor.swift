import Buffers
import Dispatcher
import Synchronization

/// A source's state and counters through all its edits, and the reports about them. Any thread.
package final class SourceMonitor: Sendable {
    package struct Status: Sendable {
        package enum State: String, Sendable {
            case standby, connecting, connected, disconnected
            /// Connected without a subscription, because no rule names the source.
            case idle
        }

        package fileprivate(set) var state = State.standby
        /// Messages that were committed.
        package fileprivate(set) var received = 0
        /// Messages that no rule has seen.
        package fileprivate(set) var dropped = 0
        package fileprivate(set) var lostSessions = 0
        fileprivate var failure: String?
        /// Its host cannot take its messages at present.
        fileprivate var isHeld = false
        fileprivate var lacksBridge = false
        /// Monotonic milliseconds.
        fileprivate var lostAt: Int64?

        package var reason: String? {
            if isHeld { return "its messages are waiting for buffer space or for storage" }
            if let failure { return failure }
            if let lostAt, MonotonicClock.milliseconds - lostAt < SourceReport.lostSessionPeriod {
                return "the remote broker had lost its session"
            }
            return lacksBridge
                ? "without bridge mode, retained copies may become stale; use MQTT 5"
                : nil
        }
    }

    /// Milliseconds between two reports of one kind about single messages.
    private static let reportInterval: Int64 = 60_000

    private let id: String
    private let host: any SourceHost
    private let state = Mutex(Status())
    private let nextDropReport = Atomic<Int64>(.min)
    private let nextRepairReport = Atomic<Int64>(.min)

    init(id: String, host: any SourceHost) {
        self.id = id
        self.host = host
    }

    var status: Status { state.withLock { $0 } }

    func set(_ next: Status.State, _ reason: String? = nil) {
        let before = state.withLock { status in
            status.failure = reason
            status.isHeld = false
            if next == .standby { status.lacksBridge = false }
            return exchange(&status.state, with: next)
        }
        guard next == .disconnected || before == .disconnected else { return }
        host.report(.disconnected(next == .disconnected ? reason : nil), source: id)
    }

    /// - Parameter lacksBridge: see ``SourceReport/lacksBridge``.
    func noteSubscribed(lacksBridge: Bool) {
        set(.connected)
        let before = state.withLock { exchange(&$0.lacksBridge, with: lacksBridge) }
        if lacksBridge, !before { host.report(.lacksBridge, source: id) }
    }

    func noteHeld() { state.withLock { $0.isHeld = true } }

    func noteReceived(_ count: Int) {
        state.withLock { status in
            status.received += count
            status.isHeld = false
        }
    }

    func noteLostSession() {
        state.withLock { status in
            status.lostSessions += 1
            status.lostAt = MonotonicClock.milliseconds
        }
        host.report(.lostSession, source: id)
    }

    func noteDropped(_ reason: @autoclosure () -> String) {
        state.withLock { $0.dropped += 1 }
        if Self.isDue(nextDropReport) { host.report(.dropped(reason: reason()), source: id) }
    }

    func noteRepaired(_ defect: String) {
        if Self.isDue(nextRepairReport) { host.report(.repaired(defect: defect), source: id) }
    }

    private static func isDue(_ next: borrowing Atomic<Int64>) -> Bool {
        let now = MonotonicClock.milliseconds
        guard now >= next.load(ordering: .relaxed) else { return false }
        next.store(now + reportInterval, ordering: .relaxed)
        return true
    }
}
