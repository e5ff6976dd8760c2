import Dispatcher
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
}
