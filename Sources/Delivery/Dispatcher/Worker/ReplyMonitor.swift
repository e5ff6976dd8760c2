import Logging
import Problems
import RowQueue

/// Reports replies that have failed or cannot be stored: at once, and then at most every ten seconds. Times are parameters, in
/// monotonic nanoseconds.
struct ReplyMonitor {
    private static let reportInterval: Int64 = 10 * .second
    /// The alarm ends so long after the last failure.
    private static let quietPeriod: Int64 = 60 * .second

    private(set) var problem: QueueHealth.Problem?
    private var unreported: String?
    private var failedAt: Int64 = 0
    private var nextReport = Int64.min

    /// When ``update(_:_:)`` has something to do.
    var due: Int64 { unreported != nil ? nextReport : problem != nil ? failedAt + Self.quietPeriod : .max }

    mutating func note(_ reason: String, _ now: Int64) {
        unreported = reason
        failedAt = now
    }

    /// - Returns: whether ``problem`` may have changed.
    mutating func update(_ now: Int64, _ logger: Logger) -> Bool {
        guard now >= due else { return false }
        guard let reason = unreported.take() else {
            problem = nil
            return true
        }
        nextReport = now + Self.reportInterval
        problem = QueueHealth.Problem(Alarms.actions.repliesFailed, reason, flag: "replies failing")
        logger.warning("A reply has failed.", metadata: ["sink.reason": "\(reason)"])
        return true
    }
}
