import Broker
import Buffers
import Synchronization

/// Counts the node's sessions that have a subscription, by their state. Any thread but a shard's.
///
/// A count visits every session, so its result is reused for ``reuseFactor`` times as long as it took. A small node
/// answers with current numbers, and a large one spends a bounded share of its time on them.
final class SubscriberCensus: Sendable {
    private static let reuseFactor: Int64 = 50

    private let clients: ClientAdministration
    private let latest = Mutex<(counts: Result<[String: Int], any Error>, validUntil: Int64)>((.success([:]), .min))

    init(node: BrokerNode) { clients = ClientAdministration(node) }

    /// By ``Health/State``. A failure is reused too, so that polls do not queue up for a stalled shard.
    func counts() throws -> [String: Int] {
        try latest.withLock { latest in
            let start = MonotonicClock.milliseconds
            guard start >= latest.validUntil else { return latest.counts }
            var states: [Health.State: Int] = [:]
            let counts = Result {
                try clients.forEachSubscriber { states[Health.reason(ofSubscriber: $0).state, default: 0] += 1 }
                return Health.State.counts { states[$0] ?? 0 }
            }
            let end = MonotonicClock.milliseconds
            let longest: Int64 = if case .success = counts { 60_000 } else { 15_000 }
            latest = (counts, end + min(longest, (end - start) * Self.reuseFactor))
            return counts
        }.get()
    }
}

extension Health.State {
    /// A number for every state, by its name.
    static func counts(_ count: (Self) -> Int) -> [String: Int] {
        Dictionary(uniqueKeysWithValues: allCases.map { ($0.rawValue, count($0)) })
    }
}
