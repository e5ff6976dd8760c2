package import Dispatcher
import RowQueue
package import RuleEngine
package import Windows

/// Gives archived messages to a rule or to a sink, as if they had just been published, and a replay's results to a rule's
/// actions. Subscribers do not see the messages. [ADR-0053]
package struct MessageReplayer: Sendable {
    package struct Original: Sendable {
        package var draft: MessageInjector.Draft
        /// 32 hexadecimal digits.
        package var id = ""
        /// Milliseconds since 1970.
        package var receivedAt: Int64 = 0
        package var clientID = ""
        package var username: String?
        package var peerHost = ""
        /// The row's `detail`, which has the names of its Sparkplug aliases.
        package var detail = ""

        package init(_ draft: MessageInjector.Draft) { self.draft = draft }
    }

    package enum Target: Sendable {
        /// A rule that remembers nothing between messages.
        case rule(id: String)
        /// It gets what `SELECT *` gives.
        case sink(SinkHandle)
        /// Every rule, except those that archive or whose state computes their rows.
        case allRules
        /// The actions of a rule that does remember.
        case actions(ruleID: String)

        fileprivate var producer: PublishAdmission.Producer {
            switch self {
            case .rule(let id), .actions(let id): .replay(ruleID: id)
            case .sink, .allRules: .replay(ruleID: nil)
            }
        }
    }

    /// What a call has led to. The rows of sinks with a log are committed.
    package struct Receipt: Sendable {
        /// Those that may have got rows.
        package var sinks: [SinkHandle] = []
        /// One for each archived message.
        package var outcomes: [ReplayOutcome] = []
        /// The name of the last error, if an action has failed on a result.
        package var error: String?
        /// The messages that the results have become.
        package var republished: [(topic: String, bytes: Int)] = []
        /// The stateful rules that have not been given the republished results.
        package var bypassedRules: Set<String> = []

        package init() {}
    }

    package enum Failure: Error {
        /// Nothing was sent.
        case invalidTarget
        /// The rows may or may not be delivered.
        case notCommitted
    }

    /// Milliseconds for which one request waits for its turn.
    private static let maxWait: Int64 = 5000

    private let node: BrokerNode

    package init(_ node: BrokerNode) { self.node = node }

    // MARK: Targets

    /// The bytes that the fullest sink behind the target takes.
    package func room(_ target: Target) -> Int {
        guard case .sink(let worker) = target else {
            return rules(target).flatMap(\.workers).map(\.roomForReplay).min() ?? .max
        }
        return worker.roomForReplay
    }

    /// Whether a rule of the target has a republish action.
    package func republishes(_ target: Target) -> Bool {
        rules(target).flatMap(\.actions).contains { if case .republish = $0.unguarded { true } else { false } }
    }

    /// Whether the next messages may be replayed. Blocks until it is the replay's turn, or for some seconds.
    package func isAdmitted(_ target: Target) -> Bool {
        let sinks = if case .sink(let worker) = target { [worker] } else { rules(target).flatMap(\.workers) }
        if sinks.contains(where: \.wouldReorderRows) { return false }
        guard let shard = node.shards.first, republishes(target) else { return true }
        let call = ShardCall<Bool>(on: shard) { shard, finish in
            let admission = shard.admission
            admission.request(
                until: shard.context.now + Self.maxWait,
                { admission.obstacle(to: admission.demand(), of: target.producer) }, answer: finish)
        }
        // The caller asks again.
        return (try? call.wait(milliseconds: 10_000)) ?? false
    }

    /// Whether the target is an enabled rule of its kind, or a sink, that does not write to an archive.
    package func isValid(_ target: Target) -> Bool {
        switch target {
        case .sink(let worker): worker.archiveKey == 0
        case .rule, .actions: !rules(target).isEmpty
        case .allRules: true
        }
    }

    /// What a replay runs on state of its own; nil for a rule that remembers nothing, or that does not exist.
    package func statefulRule(_ id: String) -> StatefulRule? {
        guard let rule = node.activeRules.rule(id), rule.remembers else { return nil }
        if let state = rule.state { return state.rule }
        var settings = StateSettings()
        settings.filters = rule.gate?.settings ?? RowGateSettings()
        return StatefulRule(rule.compiled, settings)
    }

    /// Whether the actions of a rule get the message of a result, as those of a rule with only filters do.
    package func actionsReadMessages(of id: String) -> Bool { node.activeRules.rule(id)?.selectsRows != false }

    /// Whether the results of the rule would be lost: all its actions are disabled, or one cannot run on this node.
    package func lacksActions(of id: String) -> Bool {
        let actions = node.activeRules.rule(id)?.actions.map(\.unguarded) ?? []
        return actions.contains { if case .missing = $0 { true } else { false } }
            || !actions.isEmpty && actions.allSatisfy { if case .disabled = $0 { true } else { false } }
    }

    /// For a replay's own evaluations. It shares no `kv_store` with the shards.
    package func makeContext() -> EvaluationContext {
        EvaluationContext(node: node.name, environment: node.core.ruleEnvironment)
    }

    private func rules(_ target: Target) -> [InstalledRule] {
        node.activeRules.rules.filter { rule in
            let isWanted =
                switch target {
                case .rule(let id): rule.id == id && !rule.remembers
                case .actions(let id): rule.id == id && rule.remembers
                // A window, an alert or an analytic function would take them for new messages.
                case .allRules: rule.selectsRows
                case .sink: false
                }
            return isWanted && rule.isEnabled && !rule.workers.contains { $0.archiveKey != 0 }
        }
    }

    // MARK: Sending

    /// Blocks until the rows are committed; not for a shard's thread.
    /// - Parameter replay: the replay's number. A message has the same delivery ids whenever that replay sends it.
    package func replay(_ messages: [Original], to target: Target, replay: UInt64) throws(Failure) -> Receipt {
        let rules = rules(target)
        if case .rule = target, rules.isEmpty { throw .invalidTarget }
        let everything = Self.statement(for: target)
        return try commit(target) { shard, receipt in
            var used: [String: InstalledRule] = [:]
            let arena = Arena()
            for original in messages {
                let message = Self.message(original, on: shard)
                let key = DeliveryID(
                    high: stableHash(text: original.id, seed: replay), low: stableHash(text: original.id, seed: ~replay)
                )
                defer { withExtendedLifetime((message, arena)) {} }
                arena.reset()
                let definitions = SparkplugResolution.definitions(inDetail: original.detail, arena)
                let outcome = shard.rules.withDefinitions(definitions) {
                    if case .sink(let worker) = target, let everything {
                        return shard.rules.replayer.replay(message.view, selectedBy: everything, to: worker, id: key)
                    }
                    let taking = rules.filter { $0.takes(topic: message.view.topic) }
                    for rule in taking { used[rule.id] = rule }
                    shard.rules.repeats.note(message.view.id, as: .init(key: key))
                    return shard.rules.replayer.replay(message.view, through: taking)
                }
                receipt.outcomes.append(outcome)
            }
            receipt.sinks = if case .sink(let worker) = target { [worker] } else { used.values.flatMap(\.workers) }
            return shard.pipeline.publishReplayed()
        }
    }

    /// Blocks until the rows are committed; not for a shard's thread.
    /// - Parameter makeReader: called on the shard.
    package func replay(
        _ results: [ReplayedResult], toActionsOf id: String,
        makeReader: @escaping @Sendable () -> ReplayedResult.LineReader
    ) throws(Failure) -> Receipt {
        let target = Target.actions(ruleID: id)
        guard let rule = rules(target).first else { throw .invalidTarget }
        return try commit(target) { shard, receipt in
            let stage = shard.rules
            stage.pending.stateInputs.bypassed = []
            let counters = stage.replayer.replay(results, through: rule, reading: makeReader())
            receipt.republished = stage.deferred.outlines
            let derived = shard.pipeline.publishReplayed()
            stage.window.evaluateBacklog()
            receipt.sinks = rule.workers
            receipt.error = counters.lastFailure?.error.name
            receipt.bypassedRules = stage.pending.stateInputs.bypassed.take() ?? []
            return derived
        }
    }

    /// - Parameter body: makes the rows, and publishes the deferred messages.
    private func commit(
        _ target: Target, _ body: @escaping @Sendable (Shard, inout Receipt) -> PublishPipeline.Outcome
    ) throws(Failure) -> Receipt {
        // Always the first shard, so that consecutive calls keep their order.
        guard let shard = node.shards.first else { throw .notCommitted }
        let call = ShardCall<Receipt?>(on: shard) { shard, finish in
            shard.rules.window.evaluateBacklog()
            shard.pipeline.publishEvents()
            var receipt = Receipt()
            let derived = body(shard, &receipt)
            shard.admission.charge(derived.obstacle, to: target.producer)
            var noted: Set<ObjectIdentifier> = []
            for sink in receipt.sinks where noted.insert(ObjectIdentifier(sink)).inserted {
                sink.noteReplayedRows(of: shard.rules.sets.appender(of: sink))
            }
            shard.rules.pending.awaitCommit(replicated: receipt.sinks.contains(where: \.requiresReplication))
            shard.rules.handOver()
            guard !derived.storage.contains(.refused) else { return finish(nil) }
            guard let commits = shard.commits else { return finish(receipt) }
            commits.whenCommitted(derived.storage) { [receipt] in finish($0 ? receipt : nil) }
        }
        guard let receipt = try? call.waitForCommit() else { throw .notCommitted }
        return receipt
    }

    /// What makes the rows of a sink that gets messages without a rule; nil for other targets.
    private static func statement(for target: Target) -> CompiledRule? {
        guard case .sink(let worker) = target else { return nil }
        let options = CompileOptions(resources: RuleResources(payloads: worker.payloads))
        return CompiledRule.compile(sql: "SELECT * FROM \"#\"", id: "replay", options: options).rule
    }

    private static func message(_ original: Original, on shard: Shard) -> Message {
        let publisher = Publisher(
            clientID: original.clientID, username: original.username, peerHost: original.peerHost, peerName: "")
        return MessageInjector.makeMessage(
            original.draft, by: publisher, id: MessageID(hex: original.id), receivedAt: original.receivedAt, on: shard)
    }
}
