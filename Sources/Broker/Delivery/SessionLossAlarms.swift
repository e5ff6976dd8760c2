import Access
package import Logging
import Synchronization

/// Raises an alarm and logs a line a minute for each of the first sessions that lose messages, and one for all others. Any
/// thread; shards report once per timer tick.
package final class SessionLossAlarms: Sendable {
    private struct Streak {
        /// Since the alarm was raised.
        var loss: SessionLosses.Loss
        var lastLossAt: Int64
        var loggedCount = 0
        var nextLogAt = Int64.min
        var shownCount = 0
    }

    private static let othersAlarm = "sessions_dropping"
    /// Milliseconds.
    private static let logInterval: Int64 = 60_000

    private let logger: Logger
    /// By alarm name; at most ``SessionLosses/maxNamed`` and ``othersAlarm``.
    private let streaks = Mutex<[String: Streak]>([:])

    package init(logger: Logger) { self.logger = logger }

    /// - Parameter now: monotonic milliseconds.
    package func add(_ losses: SessionLosses, now: Int64) {
        streaks.withLock { streaks in
            func add(_ loss: SessionLosses.Loss, to name: String) {
                var streak = streaks[name] ?? Streak(loss: loss, lastLossAt: now)
                let earlier = streaks[name]?.loss.count ?? 0
                streak.loss = loss
                streak.loss.count += earlier
                streak.lastLossAt = now
                streaks[name] = streak
            }
            for loss in losses.named {
                let name = "session_dropping/\(loss.clientID.bounded)"
                let namedCount = streaks.count - (streaks[Self.othersAlarm] == nil ? 0 : 1)
                add(loss, to: streaks[name] != nil || namedCount < SessionLosses.maxNamed ? name : Self.othersAlarm)
            }
            if let others = losses.others { add(others, to: Self.othersAlarm) }
        }
    }

    /// For one thread, which keeps the changes of an alarm in order.
    /// - Parameter now: monotonic milliseconds.
    package func update(_ alarms: AlarmTable, now: Int64) {
        var changed: [(name: String, loss: SessionLosses.Loss)] = []
        var unlogged: [(name: String, loss: SessionLosses.Loss)] = []
        var ended: [String] = []
        streaks.withLock { streaks in
            for (name, var streak) in streaks {
                let isQuiet = now - streak.lastLossAt >= LossCause.quietPeriod
                if streak.loss.count > streak.shownCount { changed.append((name, streak.loss)) }
                streak.shownCount = streak.loss.count
                if streak.loss.count > streak.loggedCount, isQuiet || now >= streak.nextLogAt {
                    var loss = streak.loss
                    loss.count -= streak.loggedCount
                    unlogged.append((name, loss))
                    streak.loggedCount = streak.loss.count
                    streak.nextLogAt = now + Self.logInterval
                }
                if isQuiet { ended.append(name) }
                streaks[name] = isQuiet ? nil : streak
            }
        }
        for (name, loss) in changed { raise(name, loss, in: alarms) }
        for (name, loss) in unlogged { log(loss, ofOthers: name == Self.othersAlarm) }
        for name in ended { alarms.deactivate(name) }
    }

    private func raise(_ name: String, _ loss: SessionLosses.Loss, in alarms: AlarmTable) {
        let clientID = loss.clientID.bounded
        let count = "\(loss.count) \(loss.count == 1 ? "message" : "messages")"
        let subject =
            name == Self.othersAlarm
            ? "further sessions have dropped \(count), such as \(clientID.isEmpty ? "one that has moved" : clientID)"
            : "the session of \(clientID) has dropped \(count)"
        alarms.activate(
            name,
            details: [
                "clientid": .text(clientID), "reason": .text(loss.cause.rawValue), "dropped": .integer(loss.count),
            ],
            message: "\(subject): \(loss.cause.explanation). Next: \(loss.cause.remedy)")
    }

    private func log(_ loss: SessionLosses.Loss, ofOthers: Bool) {
        logger.warning(
            ofOthers ? "Further sessions dropped messages; one of them is named." : "A session dropped messages.",
            metadata: [
                "client.id": "\(loss.clientID.bounded)", "messages.dropped": "\(loss.count)",
                "reason": "\(loss.cause.explanation)", "next": "\(loss.cause.remedy)",
            ])
    }
}
