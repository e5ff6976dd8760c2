import Logging
import Problems
import RowQueue

/// Raises an alarm while many rows are delivered without any effect. Times are parameters, in monotonic nanoseconds.
struct UnaffectedMonitor {
    /// The rows are counted for this time from an unaffected one on. The alarm ends after such a time with few of them.
    private static let period: Int64 = 60 * .second
    private static let minRows = 10
    /// One row in so many.
    private static let minShare = 10

    private(set) var problem: QueueHealth.Problem?
    /// When ``update(_:_:)`` has something to do.
    private(set) var due = Int64.max
    private let isEnabled: Bool
    private var delivered = 0
    private var unaffected = 0

    init(isEnabled: Bool = false) { self.isEnabled = isEnabled }

    private var areMany: Bool { unaffected >= Self.minRows && unaffected * Self.minShare >= delivered }

    mutating func note(_ ended: RowExit.Report, _ now: Int64) {
        if isEnabled, ended.unaffected > 0, due == .max { due = now + Self.period }
        guard due != .max else { return }
        delivered += ended.delivered
        unaffected += ended.unaffected
    }

    /// - Returns: whether ``problem`` has changed.
    mutating func update(_ now: Int64, _ logger: Logger) -> Bool {
        let hadProblem = problem != nil
        if areMany, !hadProblem {
            logger.warning("Many rows have no effect on the server.", metadata: ["sink.records": "\(unaffected)"])
            problem = QueueHealth.Problem(
                Alarms.actions.rowsUnaffected, (unaffected: unaffected, delivered: delivered),
                flag: "rows without effect")
        }
        if now >= due {
            if !areMany { problem = nil }
            due = problem == nil ? .max : now + Self.period
            delivered = 0
            unaffected = 0
        }
        return hadProblem != (problem != nil)
    }
}
