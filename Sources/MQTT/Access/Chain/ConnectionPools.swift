import Synchronization

/// The pools of database connections that a node's entries share. A pool ends with the last entry that uses it. Any thread.
package final class ConnectionPools: Sendable {
    private struct Entry {
        weak var pool: (any AnyObject & Sendable)?
    }

    private let entries = Mutex<[Entry]>([])

    /// The first pool of this type that fits, or else a new one.
    package func pool<Pool: AnyObject & Sendable>(where fits: (Pool) -> Bool, orMake make: () -> Pool) -> Pool {
        entries.withLock { entries in
            entries.removeAll { $0.pool == nil }
            if let pool = entries.compactMap({ $0.pool as? Pool }).first(where: fits) { return pool }
            let pool = make()
            entries.append(Entry(pool: pool))
            return pool
        }
    }
}
