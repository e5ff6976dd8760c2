import Access
import Buffers
import Logging
import Synchronization

/// Runs one query on a bounded number of threads, with connections from a ``ConnectionPool``. The queue is bounded too, and
/// client addresses take turns in it.
///
/// While the database fails, an idle thread tries it every few seconds, so that the alarm ends without a client. Any thread.
final class QueryPool<Server: Database>: Sendable {
    typealias Completion = @Sendable (Result<[DatabaseRow], DatabaseError>) -> Void

    private struct Request: Sendable {
        var parameters: [[UInt8]]
        /// Monotonic milliseconds.
        var deadline: Int64
        var done: Completion
    }

    private enum Work {
        case query(Request)
        case probe
        case closeIdleConnections
    }

    private struct State {
        var queue = Turns<Request>()
        var threads = 0
        var idleThreads = 0
        /// Monotonic milliseconds; nil while the database works.
        var nextProbe: Int64? = 0
        /// When the connection that was used last will have been idle for too long; nil if that has been handled.
        var nextIdleCheck: Int64?
        var isStopped = false
    }

    private static var maxQueued: Int { 16_384 }
    private static var probeInterval: Int64 { 2000 }

    let health: SourceHealth
    let query: Server.Query
    private let lines: LogThrottle
    private let settings: QuerySettings<Server>
    private let hasPassword: Bool
    private let connections: ConnectionPool<Server>
    private let repeater: QueryRepeater
    /// Guards `state` across waits; the mutex only makes it `Sendable`.
    private let monitor = Monitor()
    private let state = Mutex(State())

    /// - Parameter failure: the log line about a failed query.
    init(_ settings: QuerySettings<Server>, failure: Logger.Message, _ resources: AccessResources) throws(AccessFailure)
    {
        var settings = settings
        settings.server.tls = try resources.withFiles(settings.server.tls)
        self.settings = settings
        query = try Server.Query(settings.query)
        hasPassword = settings.query.placeholders.contains(.password)
        lines = resources.lines
        connections = resources.databases.pool(
            where: { $0.server.connects(like: settings.server) },
            orMake: { ConnectionPool(settings.server, lines: resources.lines) })
        health = SourceHealth(failure, lines: lines)
        repeater = QueryRepeater(timeout: settings.timeout.inMilliseconds)
        if let advice = query.advice {
            lines.warning(
                "A query for \(Server.title) may grant more than intended.", metadata: ["problem": "\(advice)"])
        }
        do throws(AccessFailure) {
            try repeater.start()
            try monitor.withLock { () throws(AccessFailure) in try addThread() }
        } catch {
            repeater.stop()
            throw error
        }
    }

    var clientCertificateFile: String? { settings.server.tls.isEnabled ? settings.server.tls.certificateFile : nil }

    /// - Parameter done: called once, on any thread.
    func query(for address: String, _ value: (AccessTemplate.Placeholder) -> [UInt8]?, _ done: @escaping Completion) {
        guard let parameters = query.parameters(value) else { return done(.success([])) }
        let request = Request(parameters: parameters, deadline: deadline, done: done)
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
        guard isQueued else { return finish(.failure(DatabaseError(.timeout, "too many queries are queued")), done) }
        if needsThread { tryToAddThread() }
    }

    /// The threads end after the queued requests.
    func stop() {
        repeater.stop()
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

    private func tryToAddThread() {
        do throws(AccessFailure) { try monitor.withLock { () throws(AccessFailure) in try addThread() } } catch {
            // The threads that run take the requests.
            health.failed("\(error)")
        }
    }

    // MARK: On the repeater's thread

    /// A failure is left to the first attempt.
    private func repeatQuery(_ request: Request, _ race: QueryRepeater.Race, startedAt: Int64) {
        let lease = try? connections.lease(usedAfter: startedAt, deadline: request.deadline) {
            !repeater.isDecided(race)
        }
        guard let lease else { return }
        guard !repeater.isDecided(race) else { return connections.release(lease) }
        let result = Result { () throws(DatabaseError) in try rows(for: request, on: lease.connection) }
        if case .failure(let error) = result, !error.concernsValue { return connections.discard(lease) }
        connections.release(lease)
        guard repeater.decide(race) else { return }
        // The thread of the first attempt may be blocked until the deadline, so it is replaced.
        update { $0.threads -= 1 }
        tryToAddThread()
        finish(result, request.done)
    }

    // MARK: On a thread of the pool

    private func run() {
        while let work = nextWork() {
            switch work {
            case .query(let request):
                let start = MonotonicClock.milliseconds
                let race = QueryRepeater.Race { [self] in repeatQuery(request, $0, startedAt: start) }
                let result = withConnection(request.deadline, race) { connection throws(DatabaseError) in
                    try rows(for: request, on: connection)
                }
                guard repeater.decide(race) else { return }
                finish(result, request.done)
            case .probe:
                let deadline = deadline
                let result = withConnection(deadline) { connection throws(DatabaseError) in
                    try query.validate(on: connection, deadline: deadline)
                }
                // No client's value is involved, so the query is at fault.
                finish(result.map { [] }.mapError { DatabaseError(.statement, $0.description) }) { _ in }
            case .closeIdleConnections: connections.closeIdleConnections()
            }
        }
    }

    private func rows(for request: Request, on connection: Server.Query.Connection) throws(DatabaseError)
        -> [DatabaseRow]
    {
        try query.rows(request.parameters, on: connection, deadline: request.deadline, lines: lines)
    }

    /// Nil when the pool has stopped.
    private func nextWork() -> Work? {
        monitor.withLock {
            while true {
                if let request = state.withLock({ $0.queue.popFirst() }) { return .query(request) }
                let (isStopped, nextProbe, nextIdleCheck) = state.withLock {
                    ($0.isStopped, $0.nextProbe, $0.nextIdleCheck)
                }
                if isStopped { return nil }
                let now = MonotonicClock.milliseconds
                if let nextIdleCheck, nextIdleCheck <= now {
                    state.withLock { $0.nextIdleCheck = nil }
                    return .closeIdleConnections
                }
                if let nextProbe, nextProbe <= now {
                    state.withLock { $0.nextProbe = nil }
                    return .probe
                }
                let wait = [nextProbe, nextIdleCheck].compactMap { $0 }.min().map { $0 - now }
                state.withLock { $0.idleThreads += 1 }
                if let wait { monitor.wait(milliseconds: wait) } else { monitor.wait() }
                state.withLock { $0.idleThreads -= 1 }
            }
        }
    }

    private func withConnection<Value>(
        _ deadline: Int64, _ race: QueryRepeater.Race? = nil,
        _ body: (Server.Query.Connection) throws(DatabaseError) -> Value
    ) -> Result<Value, DatabaseError> {
        var isRetry = false
        while true {
            let lease: ConnectionPool<Server>.Lease
            do { lease = try connections.lease(deadline: deadline) } catch { return .failure(error) }
            if let race, let lastUse = lease.lastUse, !isRetry {
                repeater.watch(race, lastUse: lastUse, deadline: deadline)
            }
            let result = Result { () throws(DatabaseError) in try body(lease.connection) }
            guard case .failure(let error) = result, !error.concernsValue else {
                connections.release(lease)
                return result
            }
            connections.discard(lease)
            // A restart has closed all idle connections. After a failover, another connection may reach another server.
            guard lease.lastUse != nil, error.kind == .connection || error.kind == .statement && !isRetry else {
                return result
            }
            isRetry = true
        }
    }

    private func finish(_ result: Result<[DatabaseRow], DatabaseError>, _ done: Completion) {
        let result = result.mapError { error in
            guard hasPassword, error.concernsValue else { return error }
            return DatabaseError(error.kind, "the error is not shown, since it may quote a password")
        }
        switch result {
        case .success: succeeded()
        // It says nothing about the database: the client library may have refused it.
        case .failure(let error) where error.kind == .parameter || error.kind == .request:
            lines.warning(
                "The query for \(Server.title) fails with a client's values.",
                metadata: ["error": "\(error.description.escaped)"])
        case .failure(let error) where error.kind == .data:
            lines.warning(
                "A row in \(Server.title) does not match the query.",
                metadata: ["error": "\(error.description.escaped)"])
            succeeded()
        case .failure(let error):
            health.failed(error.description.escaped)
            update { $0.nextProbe = MonotonicClock.milliseconds + Self.probeInterval }
        }
        update { $0.nextIdleCheck = MonotonicClock.milliseconds + ConnectionPool<Server>.idleTimeout }
        done(result)
    }

    private func succeeded() {
        health.succeeded()
        update { $0.nextProbe = nil }
    }

    private func update(_ change: (inout State) -> Void) { monitor.withLock { state.withLock { change(&$0) } } }
}
