import Buffers
import Dispatcher
import MySQL
import RowQueue

/// The thread that talks to the server. The library looks names up and shakes hands for TLS with blocking calls, and the
/// protocol has one request at a time. So the sink's thread only hands jobs over, and never waits for this one.
struct MySQLWorker {
    private let settings: MySQLDatabase.Settings
    private let report: MySQLReport
    private var database: MySQLDatabase?

    /// It ends when the report is closed.
    /// - Parameter earlier: the last connection of the worker before it.
    static func start(_ settings: MySQLDatabase.Settings, after earlier: MySQLDatabase.Process?) throws(SinkFailure)
        -> MySQLReport
    {
        let report = try MySQLReport(process: earlier)
        try NamedThread("sink-mysql", orThrow: { SinkFailure("cannot start a thread: \(errorText($0))") }) {
            var worker = MySQLWorker(settings: settings, report: report)
            worker.run()
        }.detach()
        return report
    }

    private mutating func run() {
        while report.update() {
            guard let job = report.nextJob(within: MySQLDatabase.idleTimeout) else {
                disconnect()
                continue
            }
            let end: MySQLReport.End
            do { end = try store(job).map { .refused($0) } ?? .finished } catch {
                end = .failed(error, wasConnected: database != nil)
                // A new connection may reach another server, such as the new primary.
                if !error.isConflict || (try? database?.rollBack()) == nil { disconnect() }
            }
            let table = database?.table
            report.update {
                $0.table = table ?? $0.table
                $0.end = end
            }
            report.signal.signal()
        }
    }

    private mutating func store(_ job: MySQLJob) throws(MySQLError) -> MySQLRefusal? {
        if database?.session.isClosedByServer == true { disconnect() }
        let database = if let database { database } else { try connect() }
        return try MySQLRun(job: job, statement: settings.statement, database: database, report: report).run()
    }

    private mutating func connect() throws(MySQLError) -> MySQLDatabase {
        let opened = try MySQLDatabase(settings, after: report.process) { [report] socket in
            let sentBytes = TCPCounters(socket)?.sentBytes ?? 0
            return report.update { $0.status.sentBytes = sentBytes }
        }
        database = opened
        report.update {
            $0.process = opened.process
            $0.status.isConnected = true
            $0.status.progress += 1
        }
        return opened
    }

    private mutating func disconnect() {
        database = nil
        report.update { $0.status = ConnectionStatus(isConnected: false, progress: $0.status.progress) }
    }
}
