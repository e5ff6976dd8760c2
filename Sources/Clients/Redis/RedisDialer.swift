import Buffers
import ConfigSchema
import Synchronization

package enum RedisPurpose: Sendable {
    case reading
    /// It needs a primary, and replies tell only how commands have ended.
    case writing
}

/// Opens a connection: asks the sentinels if there are any, logs in and selects the database.
package final class RedisDialer: RedisTask {
    private let server: RedisServer
    private let purpose: RedisPurpose
    private let deadline: Int64
    private var query: SentinelQuery?
    private var search: AddressSearch<Login>?

    /// - Parameter deadline: in monotonic milliseconds. The sentinels get two thirds of the time at most.
    package init(_ server: RedisServer, _ purpose: RedisPurpose, deadline: Int64) throws(RedisError) {
        self.server = server
        self.purpose = purpose
        self.deadline = deadline
        if let primary = server.memory.state.withLock({ $0.schedule.watchedPrimary(MonotonicClock.milliseconds) }) {
            try startSearch(among: [primary.address])
            return
        }
        query = try SentinelQuery(server, purpose, deadline: deadline - (deadline - MonotonicClock.milliseconds) / 3)
        if query == nil { try startSearch(among: server.hosts) }
    }

    package var wait: SocketWait { query?.wait ?? search?.wait ?? SocketWait(nil, deadline: 0) }

    package func advance() throws(RedisError) -> RedisLink? {
        if let primary = try query?.advance() {
            query = nil
            try startSearch(among: [primary.address])
        }
        guard let found = try search?.advance() else { return nil }
        server.memory.state.withLock { $0.server = found.endpoint }
        if purpose == .writing { found.link.readOutlines() }
        return found.link
    }

    private func startSearch(among hosts: [ServerAddress]) throws(RedisError) {
        search = AddressSearch(
            hosts, preferred: server.memory.state.withLock { $0.server }, Login(server, purpose),
            tls: try server.tlsContext(), deadline: deadline)
    }
}
