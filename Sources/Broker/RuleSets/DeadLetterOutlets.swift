import Dispatcher
import NodeConfig
import RowQueue
import RuleEngine

/// Connects the sinks' dead letters to the node: its alarms, and its message path for `dead_letter: {republish: …}`.
enum DeadLetterOutlets {
    private static let alarm = "dead_letters_dropped"

    static func apply(_ limits: DeadLetterSettings, to node: NodeCore) {
        node.queues.deadLetters.rules.maxBytes = limits.maxBytesPerRule(maxPacketSize: node.maxPacketSize)
        node.queues.deadLetters.limit(maxAge: limits.maxAge, maxBytes: limits.maxBytes) {
            [alarms = node.alarms] losses in
            guard let losses else {
                alarms.deactivate(alarm)
                return
            }
            alarms.activate(
                alarm,
                details: [
                    "expired": .integer(losses.expired), "over_limit": .integer(losses.overLimit),
                    "over_rule_limit": .integer(losses.overRuleLimit), "unstored": .integer(losses.unstored),
                ],
                message: "dead letters were dropped: \(losses.expired) older than rules.dead_letters.max_age, "
                    + "\(losses.overLimit) over max_bytes, \(losses.overRuleLimit) over max_bytes_per_rule, "
                    + "\(losses.unstored) not written to disk; "
                    + "replay or purge the rest (sluice ctl dlq list), or raise the limits")
        }
    }

    static func makePublisher(for rules: RuleDistributor) -> DeadLetterPublisher {
        { [weak rules] action, row, templates, parent, completion in
            guard let shard = rules?.shards.first else { return completion(false) }
            // The message is built on the shard, which gives it its id, so the row is copied there.
            let stored = StoredValue(row)
            let (time, ruleID, undefinedAs) = (templates.eventMilliseconds, templates.ruleID, templates.undefinedAs)
            shard.execute { shard in
                let templates = TemplateContext(
                    arena: Arena(), eventMilliseconds: time, ruleID: ruleID, undefinedAs: undefinedAs)
                defer { withExtendedLifetime(templates) {} }
                guard let row = try? stored.value(in: templates.arena),
                    let made = try? action.message(row: row, event: RepublishEvent(), context: templates),
                    made.problem(maxTopicLevels: shard.context.settings.maxTopicLevels) == nil,
                    let storage = publish(made, by: ruleID, parent: parent, on: shard)
                else { return completion(false) }
                guard let persistence = shard.persistence else { return completion(true) }
                persistence.whenCommitted(storage, completion)
            }
        }
    }

    /// - Returns: nil if the message is refused, as a client's would be.
    private static func publish(_ made: RepublishedMessage, by ruleID: String, parent: ArchivedParent?, on shard: Shard)
        -> StorageEffect?
    {
        shard.pipeline.publishEvents()
        let route = shard.routes.route(for: made.topic).takeUnretainedValue()
        let isRefused = shard.persistence?.refuses(
            on: route, qos: made.qos, isRetained: made.retain, hasPayload: !made.payload.isEmpty, beginsFlow: false)
        guard isRefused != true else { return nil }
        let publisher = Publisher(clientID: ruleID, username: nil, peerHost: "", peerName: "", ruleID: ruleID)
        let message = made.message(
            by: publisher, hops: MessageTraits.deadLetterHops, isUnacknowledged: true, on: shard.context)
        if let parent { shard.rules.tracer.note(deadLetter: message.view, of: parent) }
        let outcome = shard.pipeline.publish(message)
        // The commit includes the rows that rules make of it, also at QoS 0.
        shard.rules.pending.awaitCommit(replicated: false)
        return outcome.rejection == nil && !outcome.storage.contains(.refused) ? outcome.storage : nil
    }
}
