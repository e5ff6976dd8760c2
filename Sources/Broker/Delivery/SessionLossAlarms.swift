import Access
package import Logging
import Problems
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

    private static let othersAlarm = Alarms.clients.sessionsDropping.id
    /// Milliseconds.
    private static let logInterval: Int64 = 60_000

    let expiries: ExpiredSessionAlarm
    private let logger: Logger
    /// At most ``SessionLosses/maxNamed`` and ``othersAlarm``.
    private let streaks = Mutex<[AlarmID: Streak]>([:])

    package init(logger: Logger) {
        self.logger = logger
        expiries = ExpiredSessionAlarm(logger: logger)
    }

    /// - Parameter now: monotonic milliseconds.
    package func add(_ losses: SessionLosses, now: Int64) {
        streaks.withLock { streaks in
            func add(_ loss: SessionLosses.Loss, to id: AlarmID) {
                var streak = streaks[id] ?? Streak(loss: loss, lastLossAt: now)
                let earlier = streaks[id]?.loss.count ?? 0
                streak.loss = loss
                streak.loss.count += earlier
                streak.lastLossAt = now
                streaks[id] = streak
            }
            for loss in losses.named {
                let id = Alarms.clients.sessionDropping.id(of: loss.clientID.bounded)
                let namedCount = streaks.count - (streaks[Self.othersAlarm] == nil ? 0 : 1)
                add(loss, to: streaks[id] != nil || namedCount < SessionLosses.maxNamed ? id : Self.othersAlarm)
            }
            if let others = losses.others { add(others, to: Self.othersAlarm) }
        }
    }

    /// For one thread, which keeps the changes of an alarm in order.
    /// - Parameter now: monotonic milliseconds.
    package func update(_ alarms: AlarmTable, now: Int64) {
        var changed: [(id: AlarmID, loss: SessionLosses.Loss)] = []
        var unlogged: [(id: AlarmID, loss: SessionLosses.Loss)] = []
        var ended: [AlarmID] = []
        streaks.withLock { streaks in
            for (id, var streak) in streaks {
                let isQuiet = now - streak.lastLossAt >= LossCause.quietPeriod
                if streak.loss.count > streak.shownCount { changed.append((id, streak.loss)) }
                streak.shownCount = streak.loss.count
                if streak.loss.count > streak.loggedCount, isQuiet || now >= streak.nextLogAt {
                    var loss = streak.loss
                    loss.count -= streak.loggedCount
                    unlogged.append((id, loss))
                    streak.loggedCount = streak.loss.count
                    streak.nextLogAt = now + Self.logInterval
                }
                if isQuiet { ended.append(id) }
                streaks[id] = isQuiet ? nil : streak
            }
        }
        for (id, loss) in changed { raise(id, loss, in: alarms) }
        for (id, loss) in unlogged { log(loss, ofOthers: id == Self.othersAlarm) }
        for id in ended { alarms.deactivate(id) }
        expiries.update(alarms, now: now)
    }

    private func raise(_ id: AlarmID, _ loss: SessionLosses.Loss, in alarms: AlarmTable) {
        let drops: SessionDrops = (
            clientID: loss.clientID.bounded, count: loss.count, reason: loss.cause.rawValue,
            explanation: loss.cause.explanation, next: loss.cause.remedy
        )
        let types = Alarms.clients
        alarms.activate(id == Self.othersAlarm ? types.sessionsDropping(drops) : types.sessionDropping(drops))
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
