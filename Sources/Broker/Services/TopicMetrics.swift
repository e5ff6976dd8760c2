import Synchronization
import Topics

/// The topics of `topic_metrics` on this node, with their rates. Any thread. [EMQX: topic metrics]
package final class TopicMetrics: Sendable {
    /// Times are milliseconds since 1970.
    package struct Status: Sendable, Codable {
        package let topic: String
        /// When this node began to count.
        package let createdAt: Int64
        package var resetAt: Int64?
        /// In the order of ``TopicMetrics/names``.
        package var counts = TopicCounters.names.map { _ in 0 }
        /// Per second, in the order of ``TopicMetrics/names``.
        package var rates = TopicCounters.names.map { _ in 0.0 }
    }

    private struct State {
        /// A status has the counts of the last sample.
        var entries: [ByteString: (counters: TopicCounters, status: Status)] = [:]
        var table: CountedTopics?
        /// Monotonic milliseconds.
        var sampledAt: Int64?
    }

    package static let names = TopicCounters.names
    /// Milliseconds, of the rates' moving average.
    private static let window = 5000.0

    private let state = Mutex(State())

    /// Nil without topics. It is replaced when they change.
    var table: CountedTopics? { state.withLock { $0.table } }

    package var statuses: [Status] {
        state.withLock { $0.entries }.values.map { entry in
            var status = entry.status
            status.counts = entry.counters.counts
            return status
        }
    }

    /// Topics that stay keep their counts.
    func adopt(_ topics: some Sequence<String>, wall: Int64) {
        let wanted = Set(topics.map(ByteString.init))
        state.withLock { state in
            guard wanted != Set(state.entries.keys) else { return }
            state.entries = state.entries.filter { wanted.contains($0.key) }
            for topic in wanted where state.entries[topic] == nil {
                state.entries[topic] = (TopicCounters(topic: topic.text), Status(topic: topic.text, createdAt: wall))
            }
            state.table = CountedTopics(state.entries.values.map(\.counters))
        }
    }

    /// - Parameter topic: nil for all.
    package func reset(_ topic: String?, wall: Int64) {
        state.withLock { state in
            for (key, entry) in state.entries where topic.map({ ByteString($0) == key }) ?? true {
                entry.counters.reset()
                state.entries[key]?.status = Status(topic: key.text, createdAt: entry.status.createdAt, resetAt: wall)
            }
        }
    }

    /// Updates the rates.
    func sample(now: Int64) {
        state.withLock { state in
            guard let last = exchange(&state.sampledAt, with: now), now > last else { return }
            let elapsed = Double(now - last)
            let weight = min(1, elapsed / Self.window)
            state.entries = state.entries.mapValues { entry in
                var status = entry.status
                for (index, count) in entry.counters.counts.enumerated() {
                    let rate = Double(count - status.counts[index]) * 1000 / elapsed
                    status.rates[index] += (rate - status.rates[index]) * weight
                    status.counts[index] = count
                }
                return (entry.counters, status)
            }
        }
    }
}
