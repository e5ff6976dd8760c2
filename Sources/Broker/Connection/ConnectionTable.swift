/// The connections of one shard and their deadlines. Confined to its shard.
final class ConnectionTable {
    /// A connection whose peer has closed while its packets still wait for a rate limit, a decision, a session or room.
    private struct Abandoned {
        let connection: Connection
        let bytes: Int
        let deadline: Int64
    }

    /// For all abandoned connections, which no listener counts. Input beyond it is lost; none of it was acknowledged.
    static let maxAbandonedBytes = 64 << 20
    private static let connectionBytes = 4096
    /// Milliseconds. It also bounds the delay of such a client's will.
    private static let abandonedTimeout: Int64 = 30_000

    /// Those that have not begun to close.
    private(set) var all: Set<Connection> = []

    private let context: ShardContext
    private let wheel: DeadlineWheel
    private var abandoned: [Abandoned] = []
    private var abandonedBytes = 0

    init(context: ShardContext) {
        self.context = context
        wheel = DeadlineWheel(now: context.now)
    }

    func insert(_ connection: Connection, deadline: Int64) {
        context.assertConfined()
        all.insert(connection)
        wheel.add(connection, at: deadline)
    }

    func remove(_ connection: Connection) {
        all.remove(connection)
        wheel.remove(connection)
    }

    /// - Parameter deadline: monotonic milliseconds; `.max` for none.
    func setDeadline(_ deadline: Int64, of connection: Connection) {
        if deadline == .max { wheel.remove(connection) } else { wheel.add(connection, at: deadline) }
    }

    func checkDeadlines() { wheel.advance(to: context.now) { $0.checkDeadline() } }

    /// - Returns: false if there is no room.
    func addAbandoned(_ connection: Connection, bytes: Int) -> Bool {
        let size = bytes + Self.connectionBytes
        // Unauthenticated connections may use a quarter of the budget.
        let limit = connection.state == .authenticating ? Self.maxAbandonedBytes / 4 : Self.maxAbandonedBytes
        guard abandonedBytes + size <= limit else { return false }
        abandonedBytes += size
        abandoned.append(Abandoned(connection: connection, bytes: size, deadline: context.now + Self.abandonedTimeout))
        return true
    }

    /// Forgets the abandoned connections that have ended, and ends those that are overdue.
    func sweepAbandoned() {
        abandoned.removeAll { $0.connection.state.hasEnded }
        abandonedBytes = abandoned.reduce(0) { $0 + $1.bytes }
        for entry in abandoned.prefix(while: { $0.deadline <= context.now }) { entry.connection.abortAbandoned() }
    }

    /// The shard has ended.
    func discardAll() {
        for connection in wheel.removeAll() + all { connection.discard() }
        all = []
        abandoned = []
    }
}
