import Buffers
import Dispatcher
import Logging
import Problems
import Synchronization

/// Turns the sources' reports into alarms and log lines. Any thread.
final class SourceReporter: Sendable {
    private let alarms: AlarmTable
    private let timers: any TaskQueue
    private let logger: Logger
    /// By source id. Only the timer of the last loss ends the alarm.
    private let losses = Mutex<[String: Int]>([:])

    init(_ alarms: AlarmTable, runtime: any Runtime, logger: Logger) {
        self.alarms = alarms
        self.logger = logger
        timers = runtime.makeQueue("source-alarms")
    }

    func report(_ report: SourceReport, source id: String) {
        switch report {
        case .disconnected(let reason):
            let alarm = Alarms.rules.sourceDisconnected
            alarms.set(alarm.id(of: id), to: reason.map { alarm((source: id, reason: $0)) })
        case .lostSession: reportLostSession(of: id)
        case .lacksBridge:
            logger.warning(
                "A source is not connected as a bridge, so retained copies may become stale. Use MQTT 5.",
                metadata: ["source.id": "\(id)"])
        case .dropped(let reason):
            logger.error("A source has dropped a message.", metadata: ["source.id": "\(id)", "error": "\(reason)"])
        case .repaired(let defect):
            logger.warning(
                "A source has removed an invalid property from a message.",
                metadata: ["source.id": "\(id)", "error": "\(defect)"])
        }
    }

    private func reportLostSession(of id: String) {
        let problem = Alarms.rules.sourceSessionLost(id)
        logger.error("The remote broker has lost a source's session.", metadata: ["source.id": "\(id)"])
        alarms.activate(problem)
        let count = losses.withLock { losses in
            losses[id, default: 0] += 1
            return losses[id]
        }
        timers.async(afterMilliseconds: Int(SourceReport.lostSessionPeriod)) { [self] in
            if losses.withLock({ $0[id] }) == count { alarms.deactivate(problem.id) }
        }
    }
}
