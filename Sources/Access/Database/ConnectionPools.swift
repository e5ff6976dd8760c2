import PostgreSQL
import Synchronization

/// Finds the ``ConnectionPool`` for a set of connection keys. A pool ends with the last entry that uses it. Any thread.
final class ConnectionPools: Sendable {
    private struct Entry {
        let server: PostgreSQLServer
        weak var pool: ConnectionPool?
    }

    private let entries = Mutex<[Entry]>([])

    func pool(for server: PostgreSQLServer, lines: LogThrottle) -> ConnectionPool {
        entries.withLock { entries in
            entries.removeAll { $0.pool == nil }
            if let pool = entries.first(where: { $0.server.connects(like: server) })?.pool { return pool }
            let pool = ConnectionPool(server, lines: lines)
            entries.append(Entry(server: server, pool: pool))
            return pool
        }
    }
}
