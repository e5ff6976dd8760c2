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
    private static var maxCheckTime: Int64 { 2000 }

    private let memory: ServerMemory
    private let search: AddressSearch<SentinelQuestion>
    private let startedAt = MonotonicClock.milliseconds
    private var isCheck = false

    /// Nil for a single server.
    init?(_ server: RedisServer, _ purpose: RedisPurpose, deadline: Int64) throws(RedisError) {
        guard let name = server.primaryName else { return nil }
        memory = server.memory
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
            memory.state.withLock { [startedAt] in
                $0.sentinel = answer.endpoint
                $0.schedule.noteAnswer(primary, startedAt: startedAt, now: MonotonicClock.milliseconds)
            }
            return primary
        } catch {
            let recent = memory.state.withLock { [startedAt] in
                $0.schedule.noteSilence(startedAt: startedAt, now: MonotonicClock.milliseconds)
            }
            guard isCheck, let recent else { throw error }
            return recent
        }
    }
}

/// The sentinels' last answer, and when to ask again. Pure: times are parameters, in monotonic milliseconds.
struct SentinelSchedule {
    private static var interval: ClosedRange<Int64> { 1000...10_000 }
    /// For so long after a sentinel has named it, a primary is used although none answers.
    private static var maxAge: Int64 { 30_000 }

    private(set) var primary: RedisPrimary?
    private(set) var nextCheck: Int64 = 0
    private var answeredAt: Int64 = 0

    /// Whether the caller has to ask. While connections are in steady use, the others go on meanwhile.
    mutating func claimCheck(_ now: Int64) -> Bool {
        guard now >= nextCheck else { return false }
        if now < nextCheck + Self.interval.lowerBound { postpone(until: now + Self.interval.lowerBound) }
        return true
    }

    mutating func noteAnswer(_ primary: RedisPrimary, startedAt: Int64, now: Int64) {
        self.primary = primary
        answeredAt = now
        noteEnd(startedAt: startedAt, now: now)
    }

    /// - Returns: the primary, if it may still be used.
    mutating func noteSilence(startedAt: Int64, now: Int64) -> RedisPrimary? {
        noteEnd(startedAt: startedAt, now: now)
        return now < answeredAt + Self.maxAge ? primary : nil
    }

    /// Silent sentinels must not take more than a small part of the time.
    private mutating func noteEnd(startedAt: Int64, now: Int64) {
        postpone(until: now + min(max(5 * (now - startedAt), Self.interval.lowerBound), Self.interval.upperBound))
    }

    private mutating func postpone(until time: Int64) { nextCheck = min(time, answeredAt + Self.maxAge) }
}
