import Buffers
package import ConfigSchema
import Synchronization

/// What the sentinels say of the primary.
package struct RedisPrimary: Sendable {
    package let address: ServerAddress
    /// How many replicas must have a write for it to survive a failover: 0 if none could be promoted, nil if that is not known.
    package var replicas: Int?
}

/// Asks the sentinels for the primary. An old primary may go on answering after a failover, so connections that are in use
/// repeat this every second. Times are monotonic milliseconds.
package final class SentinelQuery: RedisTask {
    static var maxCheckTime: Int64 { 2000 }

    private let server: RedisServer
    private let purpose: RedisPurpose
    private let search: AddressSearch<SentinelQuestion>
    private let startedAt = MonotonicClock.milliseconds
    private var isCheck = false

    /// Nil for a single server.
    init?(_ server: RedisServer, _ purpose: RedisPurpose, deadline: Int64) throws(RedisError) {
        guard let name = server.primaryName else { return nil }
        self.server = server
        self.purpose = purpose
        search = AddressSearch(
            server.hosts, preferred: server.memory.state.withLock { $0.sentinel },
            SentinelQuestion(server, name: name, purpose), tls: try server.tlsContext(), deadline: deadline)
    }

    /// The check that has to precede the next use of a connection, if one is due. If no sentinel answers it, a recent answer
    /// stands.
    package static func check(_ server: RedisServer, _ purpose: RedisPurpose, deadline: Int64) throws(RedisError)
        -> SentinelQuery?
    {
        guard server.primaryName != nil, case let now = MonotonicClock.milliseconds,
            server.memory.state.withLock({ $0.schedule.claimCheck(now) })
        else { return nil }
        let query = try SentinelQuery(server, purpose, deadline: min(deadline, now + maxCheckTime))
        query?.isCheck = true
        return query
    }

    package var wait: SocketWait { search.wait }

    package func advance() throws(RedisError) -> RedisPrimary? {
        do throws(RedisError) {
            guard let answer = try search.advance() else { return nil }
            guard let primary = answer.greeting.primary else { preconditionFailure("The question has its answer.") }
            let endpoint = answer.endpoint
            let isLastResort = answer.greeting.isLastResort
            let current = server.memory.state.withLock { [startedAt] state in
                let now = MonotonicClock.milliseconds
                if state.schedule.noteAnswer(primary, isLastResort: isLastResort, startedAt: startedAt, now: now) {
                    state.sentinel = endpoint
                }
                return state.schedule.primary
            }
            if isCheck { SentinelWatch.startIfNeeded(server, purpose) }
            return current
        } catch {
            let recent = server.memory.state.withLock { [startedAt] in
                $0.schedule.noteSilence(startedAt: startedAt, now: MonotonicClock.milliseconds)
            }
            guard isCheck, let recent else { throw error }
            SentinelWatch.startIfNeeded(server, purpose)
            return recent
        }
    }
}
