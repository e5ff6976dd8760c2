import Logging
import RowQueue

/// Counts the rows that have failed permanently since the last one was delivered, and raises an alarm for a run of them.
struct RefusalMonitor {
    private static let alarmThreshold = 3

    private(set) var rows = 0
    private(set) var problem: QueueHealth.Problem?

    /// - Returns: whether ``problem`` has changed.
    mutating func note(_ report: DeliveryScheduler.Report, sink: String, _ logger: Logger) -> Bool {
        guard !report.hasDelivered else {
            rows = 0
            guard problem != nil else { return false }
            problem = nil
            logger.notice("The receiver accepts rows again.")
            return true
        }
        guard let (count, reason) = report.failed else { return false }
        rows += count
        guard rows >= Self.alarmThreshold else { return false }
        if problem == nil {
            logger.warning("The receiver refuses every row.", metadata: ["sink.reason": "\(reason)"])
        }
        let known = problem
        problem = QueueHealth.Problem(
            kind: "rows_refused", flag: "refusing rows",
            message:
                "every row is refused (last answer: \(reason)); see sluice ctl sinks show '\(sink)', fix the action or "
                + "the receiver, and run sluice ctl dlq replay --sink '\(sink)'")
        return problem != known
    }
}
