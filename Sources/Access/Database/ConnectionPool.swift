import Buffers
import PostgreSQL

/// The connections to one database as one role. Entries with the same connection keys share them, so that under a
/// connection limit one entry cannot hold them all. Each caller uses one at a time, which bounds their number.
///
/// If the server refuses another connection, callers wait for the open ones, the earliest deadline first.
///
/// `@unchecked Sendable`: `monitor` guards the variables, and a connection that is in use belongs to its caller.
final class ConnectionPool: @unchecked Sendable {
    struct Lease {
        let connection: PostgreSQLConnection
        /// The server may have closed it since its last use.
        let isReused: Bool
    }

    private enum Turn {
        case reuse(PostgreSQLConnection)
        case connect
    }

    /// Milliseconds after which all unused connections but one are closed, since other nodes may need the server's slots.
    static let idleTimeout: Int64 = 2000

    /// Milliseconds.
    private static let minServerWait: Int64 = 250

    private let server: PostgreSQLServer
    private let lines: LogThrottle
    private let monitor = Monitor()
    /// The most recently used one is last. Times are monotonic milliseconds.
    private var idle: [(connection: PostgreSQLConnection, since: Int64)] = []
    private var leased = 0
    /// The deadlines of the callers that wait.
    private var waiting: [Int64] = []
    /// Why the last attempt to connect failed, and when the last one began; nil if callers may connect at once.
    private var refusal: (error: PostgreSQLError, time: Int64)?

    init(_ server: PostgreSQLServer, lines: LogThrottle) {
        self.server = server
        self.lines = lines
    }

    /// Blocks until the deadline at most. The caller ends the lease with ``release(_:)`` or ``discard(_:)``.
    func lease(deadline: Int64) throws(PostgreSQLError) -> Lease {
        while true {
            switch try monitor.withLock({ () throws(PostgreSQLError) in try waitForTurn(deadline) }) {
            case .reuse(let connection): return Lease(connection: connection, isReused: true)
            case .connect: if let new = try connect(deadline) { return Lease(connection: new, isReused: false) }
            }
        }
    }

    func release(_ lease: Lease) {
        monitor.withLock {
            leased -= 1
            idle.append((lease.connection, MonotonicClock.milliseconds))
            monitor.wakeAll()
        }
        closeIdleConnections()
    }

    func discard(_ lease: Lease) {
        monitor.withLock {
            leased -= 1
            monitor.wakeAll()
        }
    }

    func closeIdleConnections() {
        let limit = MonotonicClock.milliseconds - Self.idleTimeout
        monitor.withLock { idle.removeFirst(idle.dropLast().count { $0.since <= limit }) }
    }

    /// With the lock held.
    private var hasConnections: Bool { leased > 0 || !idle.isEmpty }

    /// With the lock held.
    private func waitForTurn(_ deadline: Int64) throws(PostgreSQLError) -> Turn {
        waiting.append(deadline)
        defer {
            if let index = waiting.firstIndex(of: deadline) { waiting.remove(at: index) }
            monitor.wakeAll()
        }
        while case let now = MonotonicClock.milliseconds, now < deadline {
            var wakeTime = deadline
            if waiting.min() == deadline {
                if let connection = idle.popLast()?.connection {
                    leased += 1
                    return .reuse(connection)
                }
                // Each refusal costs the server a process and a log line.
                let retryTime = refusal.map { $0.time + (hasConnections ? 1000 : 100) } ?? now
                if retryTime <= now {
                    refusal?.time = now
                    return .connect
                }
                wakeTime = min(retryTime, deadline)
            }
            monitor.wait(milliseconds: wakeTime - now)
        }
        throw PostgreSQLError(.timeout, "the query timed out in the queue" + (refusal.map { ": \($0.error)" } ?? ""))
    }

    /// A connection that no server answers is dropped as soon as another one works.
    private func open(_ deadline: Int64) throws(PostgreSQLError) -> PostgreSQLConnection {
        let start = MonotonicClock.milliseconds
        let connection = try PostgreSQLConnection(server, deadline: deadline)
        // Connecting takes several round trips, so a slow link is not taken for a full pool.
        let interval = max(Self.minServerWait, MonotonicClock.milliseconds - start)
        let isServed = try connection.awaitServer(deadline: deadline, interval: interval) {
            monitor.withLock { !hasConnections }
        }
        guard isServed else { throw PostgreSQLError(.connection, "the pooler has no free connection to the server") }
        return connection
    }

    /// - Returns: nil if the caller is to wait: the server is at its limit, or other connections are open.
    private func connect(_ deadline: Int64) throws(PostgreSQLError) -> PostgreSQLConnection? {
        do throws(PostgreSQLError) {
            let connection = try open(deadline)
            monitor.withLock {
                leased += 1
                refusal = nil
                monitor.wakeAll()
            }
            return connection
        } catch {
            let waits = monitor.withLock {
                defer { monitor.wakeAll() }
                // An attempt that a deadline has cut short says nothing new about the server.
                guard error.kind != .timeout else { return refusal != nil }
                refusal = error.isConnectionLimit || hasConnections ? (error, MonotonicClock.milliseconds) : nil
                return refusal != nil
            }
            guard waits else { throw error }
            lines.warning(
                "Cannot open another connection to PostgreSQL; access queries are queued.",
                metadata: ["error": "\(error.description.escaped)"])
            return nil
        }
    }
}
