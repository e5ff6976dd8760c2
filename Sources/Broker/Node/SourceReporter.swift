import Buffers
import Dispatcher
import Logging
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
        case .disconnected(nil): alarms.deactivate("source_disconnected/\(id)")
        case .disconnected(let reason?):
            alarms.activate(
                "source_disconnected/\(id)", details: ["source_id": .text(id)],
                message: "the source \(id) is disconnected: \(reason). Next: check the remote broker and the connector")
        case .lostSession: reportLostSession(of: id)
        case .lacksBridge:
            logger.warning(
                "A source is not connected as a bridge, so retained copies may become stale. Set proto_ver: v5.",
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
        let name = "source_session_lost/\(id)"
        logger.error("The remote broker has lost a source's session.", metadata: ["source.id": "\(id)"])
        alarms.activate(
            name, details: ["source_id": .text(id)],
            message:
                "the remote broker had lost the session of the source \(id), so the messages published while it was "
                + "disconnected are missing. Next: enable persistence at that broker, and check its session expiry")
        let count = losses.withLock { losses in
            losses[id, default: 0] += 1
            return losses[id]
        }
        timers.async(afterMilliseconds: Int(SourceReport.lostSessionPeriod)) { [self] in
            if losses.withLock({ $0[id] }) == count { alarms.deactivate(name) }
        }
    }
}
