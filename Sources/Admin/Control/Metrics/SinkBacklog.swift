import Broker
import Dispatcher
import Replication
import Sinks

/// The rows of some sinks that have no outcome yet: queued, waiting for a retry, or in flight.
struct SinkBacklog {
    let rows: Int
    let oldestAgeMs: Int?

    init(_ sinks: [SinkStatus]) {
        rows = sinks.reduce(0) { $0 + $1.counters.queuing + $1.counters.inflight }
        oldestAgeMs = sinks.compactMap(\.oldestAge).max().map { Int($0 / .milliseconds(1)) }
    }

    /// Without archives, which always hold the rows of their next write.
    init(deliveriesOf sinks: [SinkStatus]) { self.init(sinks.filter { $0.type != ArchiveSink.typeName }) }

    /// The nodes that count the replicated rows and dead letters: the session log's leader, and each queue's senders.
    /// - Returns: nil if nobody counts them, because the session log has no leader. Blocks for at most half a second.
    static func reporters(_ node: BrokerNode, _ sinks: [SinkStatus]) -> [String]? {
        guard let status = node.sessionLog?.status(), status.part != .lone else { return [] }
        return status.leader.map { [$0] + Set(sinks.filter { $0.clusterRows > 0 }.flatMap(\.senders)).sorted() }
    }
}
