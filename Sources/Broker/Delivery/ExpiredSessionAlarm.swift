import Access
package import Logging
import Problems
import Synchronization

/// Raises one alarm, and logs at most a line a minute, for the sessions that expire with queued messages. Any thread.
package final class ExpiredSessionAlarm: Sendable {
    private struct Tally {
        var sessions = 0
        var messages = 0
        /// The client that has lost the most messages.
        var largest = (clientID: "", messages: 0)

        mutating func add(_ other: Tally) {
            sessions += other.sessions
            messages += other.messages
            if other.largest.messages > largest.messages { largest = other.largest }
        }
    }

    private struct State {
        /// The sessions since the last update, since the last log line, and since the alarm was raised.
        var new = Tally(), unlogged = Tally(), shown = Tally()
        var nextLogAt = Int64.min
        var endsAt = Int64.max
    }

    /// The alarm outlasts the last expiry by this many milliseconds, which cover a long weekend.
    private static let duration: Int64 = 4 * 24 * 3_600_000
    private static let logInterval: Int64 = 60_000

    private let logger: Logger
    private let state = Mutex(State())

    package init(logger: Logger) { self.logger = logger }

    package func add(clientID: String, messages: Int) {
        guard messages > 0 else { return }
        let tally = Tally(sessions: 1, messages: messages, largest: (clientID.bounded, messages))
        state.withLock { $0.new.add(tally) }
    }

    /// - Parameter now: monotonic milliseconds.
    package func update(_ alarms: AlarmTable, now: Int64) {
        let type = Alarms.clients.sessionsExpired
        state.withLock { state in
            if case let new = exchange(&state.new, with: Tally()), new.sessions > 0 {
                // The counts begin again when the alarm has ended or an operator has deactivated it.
                if !alarms.activated.contains(where: { $0.id == type.id }) { state.shown = Tally() }
                state.shown.add(new)
                state.unlogged.add(new)
                state.endsAt = now + Self.duration
                alarms.activate(type((state.shown.sessions, state.shown.messages, state.shown.largest.clientID)))
            } else if now >= state.endsAt {
                state.endsAt = .max
                alarms.deactivate(type.id)
            }
            guard state.unlogged.sessions > 0, now >= state.nextLogAt else { return }
            state.nextLogAt = now + Self.logInterval
            let lost = exchange(&state.unlogged, with: Tally())
            logger.warning(
                "Sessions expired with queued messages; the client that lost the most is named.",
                metadata: [
                    "client.id": "\(lost.largest.clientID)", "sessions.expired": "\(lost.sessions)",
                    "messages.dropped": "\(lost.messages)",
                ])
        }
    }
}
