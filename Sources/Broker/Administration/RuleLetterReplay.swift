import Buffers
package import Dispatcher
package import RowQueue

/// Evaluates the dead letters of rules again, each for its own rule alone. A dead letter is removed when what the rule has
/// made of it is committed. It blocks, so it is not for a shard's thread. [ADR-0043]
package struct RuleLetterReplay {
    /// Returns the outcomes of the first dead letters, or none if the rule's actions had no room in time.
    package typealias Evaluator = ([DeadLetter]) throws(SinkFailure) -> [LetterOutcome]

    private enum Step: Sendable {
        /// For the first dead letters.
        case committed([LetterOutcome])
        case postponed
        case unknown
    }

    /// Milliseconds for which it waits for a full buffer or a busy session log.
    private static let maxWait: Int64 = 5000
    private static let lettersPerTick = 64

    /// Dead letters that were evaluated, or would be in a dry run.
    package private(set) var replayed = 0
    /// Those that stay, by reason.
    package private(set) var skipped: [String: Int] = [:]

    private let node: BrokerNode
    private let sinks: SinkRuntime
    private let findEvaluator: (_ ruleID: String) throws(SinkFailure) -> Evaluator?
    /// For the rules that this node cannot run.
    private var evaluators: [String: Evaluator?] = [:]
    /// The rules whose actions have had no room. Later dead letters must not overtake the earlier ones.
    private var blocked: Set<String> = []

    /// - Parameters:
    ///   - limit: on those that are replayed, the oldest first.
    ///   - findEvaluator: finds another node for a rule that this one cannot run.
    package init(
        _ filter: DeadLetterFilter, limit: Int, isDryRun: Bool, node: BrokerNode, sinks: SinkRuntime,
        findEvaluator: @escaping (_ ruleID: String) throws(SinkFailure) -> Evaluator?
    )
        throws(SinkFailure)
    {
        self.findEvaluator = findEvaluator
        self.node = node
        self.sinks = sinks
        var filter = filter
        filter.owners.formIntersection(.rules)
        try sinks.queues.deadLetters.forEachPage(matching: filter) { page throws(SinkFailure) in
            var rest = page[...]
            while !rest.isEmpty, replayed < limit {
                let letters = Array(rest.prefix(min(Self.lettersPerTick, limit - replayed)))
                rest = rest.dropFirst(try replay(letters, isDryRun: isDryRun))
            }
            return replayed < limit
        }
    }

    /// - Parameter letters: of one rule.
    /// - Returns: how many of them it has dealt with.
    private mutating func replay(_ letters: [DeadLetter], isDryRun: Bool) throws(SinkFailure) -> Int {
        let id = letters[0].ruleID
        guard let rule = node.activeRules.rule(id), rule.isEnabled else {
            return skip(
                letters.count,
                "the rule \(id) is not running; enable it or define a rule with that id, then replay again")
        }
        guard let evaluate = try evaluator(of: rule) else {
            return skip(
                letters.count,
                "neither \(node.name) nor another node that answers can run the rule \(id); "
                    + "give a node the value that sluice ctl alarms list names, then replay again")
        }
        guard !isDryRun else {
            replayed += letters.count
            return letters.count
        }
        let start = sinks.queues.runtime.read().wall
        let outcomes = blocked.contains(id) ? [] : try evaluate(letters)
        guard !outcomes.isEmpty else {
            blocked.insert(id)
            return skip(letters.count, "an action of the rule \(id) has no room; replay again when it has drained")
        }
        var done: [(letter: DeadLetter, steps: [UInt8])] = []
        for (letter, outcome) in zip(letters, outcomes) {
            switch outcome {
            case .replayed(let steps): done.append((letter, steps))
            case .stays(let reason): _ = skip(1, reason)
            }
        }
        try sinks.remove(replayed: done, at: start)
        replayed += done.count
        return outcomes.count
    }

    private mutating func evaluator(of rule: InstalledRule) throws(SinkFailure) -> Evaluator? {
        guard rule.loadError != nil else {
            return { [node, sinks] letters throws(SinkFailure) in try Self.run(letters, through: rule, node, sinks) }
        }
        if let known = evaluators[rule.id] { return known }
        let found = try findEvaluator(rule.id)
        evaluators[rule.id] = .some(found)
        return found
    }

    package static func canEvaluate(ruleID: String, on node: BrokerNode) -> Bool { runningRule(ruleID, node) != nil }

    private static func runningRule(_ id: String, _ node: BrokerNode) -> InstalledRule? {
        node.activeRules.rule(id).flatMap { $0.isEnabled && $0.loadError == nil ? $0 : nil }
    }

    /// The ``Evaluator`` for another node's dead letters.
    package static func evaluate(_ letters: [DeadLetter], of id: String, node: BrokerNode, sinks: SinkRuntime)
        throws(SinkFailure) -> [LetterOutcome]
    {
        guard let rule = runningRule(id, node) else {
            throw SinkFailure("the rule \(id) is no longer running; replay again")
        }
        return try run(letters, through: rule, node, sinks)
    }

    private static func run(
        _ letters: [DeadLetter], through rule: InstalledRule, _ node: BrokerNode, _ sinks: SinkRuntime
    )
        throws(SinkFailure) -> [LetterOutcome]
    {
        let clock = sinks.queues.runtime
        let deadline = clock.now + Self.maxWait
        while clock.now < deadline, let shard = node.shards.first {
            let left = deadline - clock.now
            let call = ShardCall<Step>(on: shard) { shard, finish in
                let demand = { shard.admission.demand(sinks: rule.workers) }
                let test = { shard.admission.obstacle(to: demand(), of: .replay(ruleID: rule.id)) }
                shard.admission.request(until: shard.context.now + left, test) {
                    if $0 { Self.run(letters, through: rule, on: shard, finish) } else { finish(.postponed) }
                }
            }
            switch (try? call.waitForCommit()) ?? .unknown {
            case .committed(let outcomes): return outcomes
            case .postponed: clock.sleep(milliseconds: 10)
            case .unknown:
                throw SinkFailure(
                    "the replay stopped, because the rows of the rule \(rule.id) were not stored; "
                        + "see sluice ctl alarms list, then replay again")
            }
        }
        return []
    }

    private static func run(
        _ letters: [DeadLetter], through rule: InstalledRule, on shard: Shard,
        _ finish: @escaping @Sendable (Step) -> Void
    ) {
        let stage = shard.rules
        var room = rule.workers.map(\.roomForReplay).min() ?? .max
        guard room > 0, rule.state?.refusesMessages != true else { return finish(.postponed) }
        shard.pipeline.publishEvents()
        var outcomes: [LetterOutcome] = []
        var derived = PublishPipeline.Outcome()
        for letter in letters where room > 0 {
            var outcome = stage.replayer.replay(letter, through: rule)
            let republished = shard.pipeline.publishReplayed(after: derived.storage)
            if case .replayed = outcome, let rejection = republished.rejection {
                outcome = .stays(
                    "a republish of the rule \(rule.id) was rejected, because \(rejection.explanation); "
                        + "correct the rule, or purge the dead letters")
            }
            outcomes.append(outcome)
            derived.add(derived: republished)
            room -= letter.frame.count
        }
        shard.admission.charge(derived.obstacle, to: .replay(ruleID: rule.id))
        stage.pending.awaitCommit(replicated: rule.workers.contains(where: \.requiresReplication))
        stage.handOver()
        guard !derived.storage.contains(.refused) else { return finish(.unknown) }
        guard let commits = shard.commits else { return finish(.committed(outcomes)) }
        commits.whenCommitted(derived.storage) { [outcomes] in finish($0 ? .committed(outcomes) : .unknown) }
    }

    private mutating func skip(_ count: Int, _ reason: String) -> Int {
        skipped[reason, default: 0] += count
        return count
    }
}
