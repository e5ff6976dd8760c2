/// Back-pressure for what publishes without a connection: sources and the results of stateful rules. Such a producer waits
/// when a message that its rules have republished went to a destination that cannot keep up. Confined to its shard.
struct ProducerHolds {
    /// By producer. Without `rules`, it waits for shards, links or the WAL.
    private var held: [String: (rules: RuleSetRunner?, installs: Int)] = [:]

    mutating func note(_ outcome: PublishPipeline.Outcome, of producer: String, _ stage: RuleStage) {
        if outcome.isCongested { held[producer] = (outcome.congestedRules, stage.sets.installs) }
    }

    mutating func holds(_ producer: String, _ stage: RuleStage, _ flow: FlowControl) -> Bool {
        held = held.filter { $0.value.installs == stage.sets.installs }
        guard let hold = held[producer] else { return false }
        if hold.rules?.isCongested ?? flow.isAnyBehind() { return true }
        held[producer] = nil
        return false
    }
}
