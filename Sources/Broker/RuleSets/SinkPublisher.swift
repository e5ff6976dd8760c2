import Dispatcher
import RowQueue
import RuleEngine

/// Publishes what sinks make of their rows: replies, and the dead letters of `dead_letter: {republish: …}`.
enum SinkPublisher {
    static func make(for rules: RuleDistributor) -> MessagePublisher {
        { [weak rules] messages, completion in
            // Always the first shard, so that consecutive calls keep their order.
            guard let shard = rules?.shards.first else { return completion(false) }
            shard.execute { shard in
                shard.pipeline.publishEvents()
                var storage: StorageEffect = []
                for (index, message) in messages.enumerated() {
                    let effect = withExtendedLifetime(message) { publish(message, on: shard) }
                    guard !effect.contains(.refused) else {
                        // They may have a fate from an earlier call.
                        for left in messages[index...] { left.fate = nil }
                        guard index > 0 else { return completion(false) }
                        break
                    }
                    storage.formUnion(effect)
                }
                guard let commits = shard.commits, !storage.isEmpty else { return completion(true) }
                commits.whenCommitted(storage, completion)
            }
        }
    }

    /// It is refused where a client's message would be.
    private static func publish(_ outgoing: OutgoingMessage, on shard: Shard) -> StorageEffect {
        let made = outgoing.content
        if let problem = made.problem(maxTopicLevels: shard.context.settings.maxTopicLevels) {
            outgoing.fate = .invalid(reason: problem)
            return []
        }
        let route = shard.routes.route(for: made.topic).takeUnretainedValue()
        let isRefused = shard.admission.refuses(
            on: route, qos: made.qos, isRetained: made.retain, hasPayload: !made.payload.isEmpty)
        guard !isRefused else { return .refused }
        // The commit includes the rows that rules make of it, also at QoS 0.
        let rows: StorageEffect = route.rules != nil || route.transforms || made.qos == 0 ? .written : []
        let hops = if case .reply(let hops) = outgoing.kind { hops } else { MessageTraits.deadLetterHops }
        let ruleID = outgoing.ruleID
        let publisher = Publisher(clientID: ruleID, username: nil, peerHost: "", peerName: "", ruleID: ruleID)
        let message = made.message(by: publisher, hops: hops, isUnacknowledged: true, on: shard.context)
        if let parent = outgoing.parent { shard.rules.tracer.note(message.header.id, madeOf: parent) }
        let outcome = shard.pipeline.publish(message, as: .retriable)
        if !rows.isEmpty { shard.rules.pending.awaitCommit(replicated: false) }
        outgoing.fate =
            outcome.rejection.map { .invalid(reason: $0.explanation) } ?? .published(SourceMessageID(message.header.id))
        return outcome.storage.union(rows)
    }
}
