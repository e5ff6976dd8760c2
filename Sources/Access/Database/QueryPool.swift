import Buffers
import Logging
import PostgreSQL
import Synchronization

/// Runs one query on a bounded number of threads, each with a connection. The queue is bounded too, and client addresses
/// take turns in it.
///
/// While the database fails, an idle thread tries it every few seconds, so that the alarm ends without a client. Any thread.
final class QueryPool: Sendable {
    typealias Completion = @Sendable (Result<[PostgreSQLConnection.Row], PostgreSQLError>) -> Void

    private struct Request: Sendable {
        var parameters: [[UInt8]]
        /// Monotonic milliseconds.
        var deadline: Int64
        var done: Completion
    }

    private enum Work {
        case query(Request)
        case probe
    }

    private struct State {
        var queue = Turns<Request>()
        var threads = 0
        var idleThreads = 0
        /// Monotonic milliseconds; nil while the database works.
        var nextProbe: Int64? = 0
        var isStopped = false
    }

    private static let maxQueued = 16_384
    private static let probeInterval: Int64 = 2000
    private static let statementName = "sluice_access"

    let health: SourceHealth
    private let lines: LogThrottle
    private let settings: QuerySettings
    private let template: SQLTemplate
    /// Guards `state` across waits; the mutex only makes it `Sendable`.
    private let monitor = Monitor()
    private let state = Mutex(State())

    /// - Parameter failure: the log line about a failed query.
    init(
        _ settings: QuerySettings, allowed: Set<Template.Placeholder>, failure: Logger.Message,
        _ resources: AccessResources
    ) throws(AccessFailure) {
        var settings = settings
        settings.server.tls = try resources.withFiles(settings.server.tls)
        self.settings = settings
        template = try SQLTemplate(settings.query, allowed: allowed)
        lines = resources.lines
        health = SourceHealth(failure, lines: lines)
        try monitor.withLock { () throws(AccessFailure) in try addThread() }
    }

    /// - Parameter done: called once, on any thread.
    func query(for address: String, _ value: (Template.Placeholder) -> [UInt8]?, _ done: @escaping Completion) {
        let request = Request(parameters: template.parameters(value), deadline: deadline, done: done)
        let (isQueued, needsThread) = monitor.withLock {
            state.withLock { state in
                // One address gets at most three quarters of the queue.
                guard !state.isStopped, state.queue.count < Self.maxQueued,
                    state.queue.count(of: address) < Self.maxQueued * 3 / 4
                else { return (false, false) }
                state.queue.append(request, for: address)
                monitor.wakeOne()
                return (true, state.queue.count > state.idleThreads)
            }
        }
        guard isQueued else { return finish(.failure(PostgreSQLError(.timeout, "too many queries are queued")), done) }
        guard needsThread else { return }
        do throws(AccessFailure) { try monitor.withLock { () throws(AccessFailure) in try addThread() } } catch {
            // The threads that run take the request.
            health.failed("\(error)")
        }
    }

    /// The threads end after the queued requests.
    func stop() {
        monitor.withLock {
            state.withLock { $0.isStopped = true }
            monitor.wakeAll()
        }
    }

    private var deadline: Int64 { MonotonicClock.milliseconds + settings.timeout.inMilliseconds }

    private func addThread() throws(AccessFailure) {
        guard state.withLock({ $0.threads < settings.poolSize }) else { return }
        try NamedThread("access-sql", orThrow: AccessFailure.noThread) { [self] in run() }.detach()
        state.withLock { $0.threads += 1 }
    }

    // MARK: On a thread of the pool

    private func run() {
        var connection: PostgreSQLConnection?
        while let work = nextWork() {
            switch work {
            case .query(let request):
                finish(Result { () throws(PostgreSQLError) in try rows(request, on: &connection) }, request.done)
            case .probe:
                connection = nil
                let result = Result { () throws(PostgreSQLError) in connection = try connect(deadline) }
                finish(result.map { [] }) { _ in }
            }
        }
    }

    /// Nil when the pool has stopped.
    private func nextWork() -> Work? {
        monitor.withLock {
            while true {
                if let request = state.withLock({ $0.queue.popFirst() }) { return .query(request) }
                let (isStopped, nextProbe) = state.withLock { ($0.isStopped, $0.nextProbe) }
                if isStopped { return nil }
                let wait = nextProbe.map { $0 - MonotonicClock.milliseconds }
                if let wait, wait <= 0 {
                    state.withLock { $0.nextProbe = nil }
                    return .probe
                }
                state.withLock { $0.idleThreads += 1 }
                if let wait { monitor.wait(milliseconds: wait) } else { monitor.wait() }
                state.withLock { $0.idleThreads -= 1 }
            }
        }
    }

    private func rows(_ request: Request, on connection: inout PostgreSQLConnection?) throws(PostgreSQLError)
        -> [PostgreSQLConnection.Row]
    {
        guard request.deadline > MonotonicClock.milliseconds else {
            throw PostgreSQLError(.timeout, "the query timed out in the queue")
        }
        let isReused = connection != nil
        let open = if let connection { connection } else { try connect(request.deadline) }
        connection = open
        do throws(PostgreSQLError) {
            return settings.server.preparesStatements
                ? try open.rows(prepared: Self.statementName, request.parameters, deadline: request.deadline)
                : try open.rows(of: template.sql, request.parameters, deadline: request.deadline)
        } catch {
            guard !error.concernsValue else { throw error }
            connection = nil
            // The server may have restarted, or a table may have changed under the prepared statement.
            guard isReused, error.kind != .timeout else { throw error }
            return try rows(request, on: &connection)
        }
    }

    private func connect(_ deadline: Int64) throws(PostgreSQLError) -> PostgreSQLConnection {
        let connection = try PostgreSQLConnection(settings.server, deadline: deadline)
        let prepares = settings.server.preparesStatements
        if prepares {
            // A query that waits for a lock would otherwise keep its server process after the connection is dropped.
            let limit = "SET statement_timeout = \(settings.timeout.inMilliseconds)"
            _ = try connection.rows(of: limit, [], deadline: deadline)
        }
        try connection.prepare(template.sql, named: prepares ? Self.statementName : "", deadline: deadline)
        return connection
    }

    private func finish(_ result: Result<[PostgreSQLConnection.Row], PostgreSQLError>, _ done: Completion) {
        if case .failure(let error) = result, error.kind == .data {
            lines.warning(
                "A row in PostgreSQL does not match the query.", metadata: ["error": "\(error.description.escaped)"])
        }
        var nextProbe: Int64?
        if case .failure(let error) = result, !error.concernsValue {
            health.failed(error.description.escaped)
            nextProbe = MonotonicClock.milliseconds + Self.probeInterval
        } else {
            health.succeeded()
        }
        monitor.withLock { state.withLock { $0.nextProbe = nextProbe } }
        done(result)
    }
}
