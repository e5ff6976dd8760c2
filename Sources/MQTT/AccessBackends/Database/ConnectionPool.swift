import Access
import Buffers

/// The connections to one database as one role. Entries with the same connection keys share them, so that under a
/// connection limit one entry cannot hold them all. Each caller uses one at a time, which bounds their number.
///
/// If the server refuses another connection, callers wait for the open ones, the earliest deadline first.
///
/// `@unchecked Sendable`: `monitor` guards the variables, and a connection that is in use belongs to its caller.
final class ConnectionPool<Server: Database>: @unchecked Sendable {
    typealias Connection = Server.Query.Connection

    struct Lease {
        let connection: Connection
        /// Nil for a new one. The server or a firewall may have closed it since.
        let lastUse: Int64?
    }

    private enum Turn {
        case reuse(Lease)
        case connect
    }

    /// Milliseconds after which all unused connections but one are closed, since other nodes may need the server's slots.
    static var idleTimeout: Int64 { 2000 }

    let server: Server
    private let lines: LogThrottle
    private let monitor = Monitor()
    /// The most recently used one is last. Times are monotonic milliseconds.
    private var idle: [(connection: Connection, since: Int64)] = []
    private var leased = 0
    /// The deadlines of the callers that wait.
    private var waiting: [Int64] = []
    /// Why the last attempt to connect failed, and when the last one began; nil if callers may connect at once.
    private var refusal: (error: DatabaseError, time: Int64)?

    init(_ server: Server, lines: LogThrottle) {
        self.server = server
        self.lines = lines
    }

    /// Blocks until the deadline at most. The caller ends the lease with ``release(_:)`` or ``discard(_:)``.
    func lease(deadline: Int64) throws(DatabaseError) -> Lease {
        while true {
            switch try monitor.withLock({ () throws(DatabaseError) in try waitForTurn(deadline) }) {
            case .reuse(let lease): return lease
            case .connect: if let new = try connect(deadline) { return Lease(connection: new, lastUse: nil) }
            }
        }
    }

    /// For a second attempt, which does not wait for its turn: a connection that has worked after `time`, or a new one.
    func lease(usedAfter time: Int64, deadline: Int64, keepsWaiting: () -> Bool) throws(DatabaseError) -> Lease {
        if let lease = monitor.withLock({ takeIdle(usedAfter: time) }) { return lease }
        let connection = try server.connect(deadline: deadline, keepsWaiting: keepsWaiting)
        monitor.withLock { leased += 1 }
        return Lease(connection: connection, lastUse: nil)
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
    private func takeIdle(usedAfter time: Int64) -> Lease? {
        guard let (connection, since) = idle.last, since > time else { return nil }
        idle.removeLast()
        leased += 1
        return Lease(connection: connection, lastUse: since)
    }

    /// With the lock held.
    private func waitForTurn(_ deadline: Int64) throws(DatabaseError) -> Turn {
        waiting.append(deadline)
        defer {
            if let index = waiting.firstIndex(of: deadline) { waiting.remove(at: index) }
            monitor.wakeAll()
        }
        while case let now = MonotonicClock.milliseconds, now < deadline {
            var wakeTime = deadline
            if waiting.min() == deadline {
                if let lease = takeIdle(usedAfter: .min) { return .reuse(lease) }
                // Each refusal costs the server a process or a thread, and a log line.
                let retryTime = refusal.map { $0.time + (hasConnections ? 1000 : 100) } ?? now
                if retryTime <= now {
                    refusal?.time = now
                    return .connect
                }
                wakeTime = min(retryTime, deadline)
            }
            monitor.wait(milliseconds: wakeTime - now)
        }
        throw DatabaseError(.timeout, "the query timed out in the queue" + (refusal.map { ": \($0.error)" } ?? ""))
    }

    /// - Returns: nil if the caller is to wait: the server is at its limit, or other connections are open.
    private func connect(_ deadline: Int64) throws(DatabaseError) -> Connection? {
        do throws(DatabaseError) {
            // If connections are open, the caller waits for those rather than for a pooler.
            let connection = try server.connect(deadline: deadline) { monitor.withLock { !hasConnections } }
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
                refusal = error.kind == .connectionLimit || hasConnections ? (error, MonotonicClock.milliseconds) : nil
                return refusal != nil
            }
            guard waits else { throw error }
            lines.warning(
                "Cannot open another connection to \(Server.title); access queries are queued.",
                metadata: ["error": "\(error.description.escaped)"])
            return nil
        }
    }
}
