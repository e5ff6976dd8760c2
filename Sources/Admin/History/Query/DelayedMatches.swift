import Archive
import Broker
import Control

/// The messages that a search may be looking for, and that no archive has yet because they wait for their delay. Their
/// payloads are not searched. [ADR-0052]
struct DelayedMatches: ControlMessage {
    private static let maxListed = 100

    private var count: Int
    /// When the first has arrived, in milliseconds since 1970.
    private var since: Int64
    /// Those that are due first.
    private var listed: [CoverageGap.DelayedMessage]

    /// Nil if the node has none.
    init?(_ filter: ArchiveFilter, on node: BrokerNode) {
        let period = filter.period
        guard filter.series != .trace, filter.sources == nil, filter.events?.contains(RecordedEvent.publish) ?? true,
            period.earliest <= period.latest
        else { return nil }
        let found: [DelayedStatus] =
            if let id = filter.id {
                node.delayedMessage(id: id.uppercased()).map { [$0] } ?? []
            } else {
                node.delayedMessages(
                    to: filter.topic.map(Self.target), from: filter.client, arrivedIn: period.earliest...period.latest)
            }
        guard let first = found.map(\.publishedAt).min() else { return nil }
        count = found.count
        since = first
        listed = found.prefix(Self.maxListed).map {
            .init(
                id: $0.id, node: node.name, clientid: $0.clientID ?? "", topic: $0.topic, receivedAt: $0.publishedAt,
                dueAt: $0.expectedAt)
        }
    }

    /// A user may search for the topic as it was published, with `$delayed/<seconds>/`.
    private static func target(of filter: String) -> String {
        guard filter.hasPrefix("$delayed/") else { return filter }
        let parts = filter.split(separator: "/", maxSplits: 2, omittingEmptySubsequences: false)
        return parts.count == 3 ? String(parts[2]) : "#"
    }

    /// One gap for those of all nodes; nil if there are none.
    static func gap(of all: [DelayedMatches]) -> CoverageGap? {
        guard let since = all.map(\.since).min() else { return nil }
        var gap = CoverageGap(.delayed, since: since, until: nil, count: all.reduce(0) { $0 + $1.count })
        gap.delayed = Array(all.flatMap(\.listed).sorted { ($0.dueAt, $0.id) < ($1.dueAt, $1.id) }.prefix(maxListed))
        return gap
    }
}
