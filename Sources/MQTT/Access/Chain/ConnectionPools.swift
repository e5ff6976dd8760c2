import Synchronization

/// Finds the ``ConnectionPool`` for a set of connection keys. A pool ends with the last entry that uses it. Any thread.
final class ConnectionPools: Sendable {
    private struct Entry {
        weak var pool: (any AnyObject & Sendable)?
    }

    private let entries = Mutex<[Entry]>([])

    func pool<Server: Database>(for server: Server, lines: LogThrottle) -> ConnectionPool<Server> {
        entries.withLock { entries in
            entries.removeAll { $0.pool == nil }
            let pools = entries.compactMap { $0.pool as? ConnectionPool<Server> }
            if let pool = pools.first(where: { $0.server.connects(like: server) }) { return pool }
            let pool = ConnectionPool(server, lines: lines)
            entries.append(Entry(pool: pool))
            return pool
        }
    }
}
