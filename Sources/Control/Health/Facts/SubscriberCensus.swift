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
    private let latest = Mutex<(counts: [String: Int], validUntil: Int64)>(([:], .min))

    init(node: BrokerNode) { clients = ClientAdministration(node) }

    /// By ``Health/State``.
    func counts() throws -> [String: Int] {
        try latest.withLock { latest in
            let start = MonotonicClock.milliseconds
            guard start >= latest.validUntil else { return latest.counts }
            var states: [Health.State: Int] = [:]
            try clients.forEachSubscriber { states[Health.reason(ofSubscriber: $0).state, default: 0] += 1 }
            let end = MonotonicClock.milliseconds
            latest = (Health.State.counts { states[$0] ?? 0 }, end + min(60_000, (end - start) * Self.reuseFactor))
            return latest.counts
        }
    }
}

extension Health.State {
    /// A number for every state, by its name.
    static func counts(_ count: (Self) -> Int) -> [String: Int] {
        Dictionary(uniqueKeysWithValues: allCases.map { ($0.rawValue, count($0)) })
    }
}
