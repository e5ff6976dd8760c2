package import Logging
import Problems
package import RowQueue

/// Reports that a sink loses rows or pauses publishers: at once, and then at most every ten seconds. Times are parameters, in
/// monotonic nanoseconds.
package struct LossMonitor {
    private static let reportInterval: Int64 = 10 * .second
    /// The alarm ends so long after the last loss.
    private static let quietPeriod: Int64 = 60 * .second
    /// Publishers that wait for less are only slowed to the sink's pace, which is what `on_full: block` is for.
    private static let holdDelay: Int64 = 5 * .second

    private var lossProblem: QueueHealth.Problem?
    private var holdProblem: QueueHealth.Problem?
    private var total = RowLosses()
    private var unreported = RowLosses()
    private var lostAt: Int64 = 0
    /// Why rows have last failed.
    private var failure: String?
    private var nextReport = Int64.min
    private var heldSince: Int64 = 0
    private var lastHeldAt: Int64 = 0

    package var problems: [QueueHealth.Problem] { [lossProblem, holdProblem].compactMap { $0 } }
    var isReportingLoss: Bool { lossProblem != nil }

    package mutating func add(_ loss: RowLosses, reason: String? = nil, now: Int64) {
        guard loss.total > 0 else { return }
        total += loss
        unreported += loss
        lostAt = now
        failure = reason ?? failure
    }

    /// - Parameters:
    ///   - heldSince: since when publishers wait; 0 if they do not.
    ///   - reason: why the receiver does not take rows, if it does not.
    /// - Returns: whether ``problems`` has changed.
    @discardableResult
    package mutating func update(heldSince: Int64, reason: String?, now: Int64, _ logger: Logger) -> Bool {
        if heldSince != 0 || self.heldSince != 0 { lastHeldAt = now }
        self.heldSince = heldSince
        guard now >= due ?? .max else { return false }
        let known = problems
        updateHold(reason, now, logger)
        if unreported.total > 0 {
            if now >= nextReport { report(reason, now, logger) }
        } else if now >= lostAt + Self.quietPeriod {
            lossProblem = nil
            total = RowLosses()
            failure = nil
        }
        return problems != known
    }

    /// When ``update(heldSince:reason:now:_:)`` has something to do.
    package var due: Int64? {
        let loss = unreported.total > 0 ? nextReport : lossProblem == nil ? .max : lostAt + Self.quietPeriod
        let hold =
            (holdProblem == nil) == (heldSince == 0) ? .max : (heldSince == 0 ? lastHeldAt : heldSince) + Self.holdDelay
        return min(loss, hold) == .max ? nil : min(loss, hold)
    }

    /// Logs what has not been logged yet.
    mutating func log(_ reason: String?, _ logger: Logger) {
        func warn(_ count: Int, _ reason: String?, _ message: Logger.Message) {
            guard count > 0 else { return }
            var metadata: Logger.Metadata = ["sink.lost": "\(count)"]
            metadata["sink.reason"] = reason.map { "\($0)" }
            logger.warning(message, metadata: metadata)
        }
        warn(unreported.queueFull, reason, "The action's buffer is full; rows were dropped and are lost.")
        warn(unreported.keptExpired, reason, "Rows are older than the buffer's max_age and are dead letters.")
        warn(
            unreported.expired - unreported.keptExpired, reason,
            "Rows are older than the buffer's max_age and are lost.")
        warn(unreported.keptFailed, failure, "Rows have failed permanently and are dead letters.")
        warn(unreported.failed - unreported.keptFailed, failure, "Rows have failed permanently and are lost.")
        unreported = RowLosses()
    }

    private mutating func report(_ reason: String?, _ now: Int64, _ logger: Logger) {
        nextReport = now + Self.reportInterval
        let parts = [
            (total.queueFull, "because the buffer is full"), (total.expired, "older than max_age"),
            (total.failed, "failed permanently"),
        ]
        let sum = parts.filter { $0.0 > 0 }.map { "\($0.0) \($0.1)" }.joined(separator: ", ")
        // Failed rows have a cause of their own, whatever keeps others queued.
        let cause = total.failed == total.total ? failure ?? reason : reason ?? failure
        let isLost = total.kept < total.total
        lossProblem = QueueHealth.Problem(
            Alarms.actions.rowsLost, (counts: sum, reason: cause, isLost: isLost),
            flag: isLost ? "losing rows" : "losing rows to dead letters")
        log(reason, logger)
    }

    private mutating func updateHold(_ reason: String?, _ now: Int64, _ logger: Logger) {
        if holdProblem != nil, heldSince == 0, now >= lastHeldAt + Self.holdDelay {
            holdProblem = nil
            logger.notice("The action's buffer has space again; its publishers are resumed.")
        } else if holdProblem == nil, heldSince != 0, now >= heldSince + Self.holdDelay {
            holdProblem = QueueHealth.Problem(Alarms.actions.publishersHeld, reason, flag: "holding publishers")
            logger.warning(
                "The action's buffer is full; its publishers are paused until space is available.",
                metadata: reason.map { ["sink.reason": "\($0)"] } ?? [:])
        }
    }
}
