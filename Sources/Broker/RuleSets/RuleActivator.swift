import Dispatcher
package import RowQueue
package import RuleEngine
package import RuleState

/// Gives a rule set to the shards and to the state worker, and lets the state of the rules that end drain. Any thread.
package struct RuleActivator: Sendable {
    /// Milliseconds for which a removal waits for a rule's last rows.
    private static let removalTimeout: Int64 = 5000
    /// Milliseconds after which the reports of all nodes show a row that has been queued.
    private static let reportDelay: Int64 = 750

    private let distributor: RuleDistributor
    private let results: ResultRouter
    private let state: StateService
    private let temporaryLog: TemporaryLog?
    private let queues: RowQueues
    private let environment: [String: String]

    init(_ node: NodeCore) {
        distributor = node.rules
        results = node.results
        state = node.state
        temporaryLog = node.temporaryLog
        queues = node.queues
        environment = node.ruleEnvironment
    }

    /// Call it before stateful rules are activated.
    package func prepareState() throws(SinkFailure) {
        do { try temporaryLog?.open() } catch { throw SinkFailure("the rules' state cannot be stored: \(error)") }
    }

    /// - Parameters:
    ///   - installed: called when every shard uses the rules.
    ///   - drained: called when the rules that have ended have given their last rows.
    package func activate(
        _ rules: [InstalledRule], validations: [PayloadValidation], transformations: [MessageTransformation],
        generation: Int, of set: RuleSetOutline,
        _ version: RuleSetVersion, installed: @escaping @Sendable () -> Void, drained: @escaping @Sendable () -> Void
    ) {
        let checks = InstalledCheck.all(
            set.resources.payloads.declarations, validations, transformations, replacing: distributor.active.checks)
        let snapshot = RuleSnapshot(rules: rules, checks: checks, generation: generation)
        activate(snapshot, of: set, version, installed: installed, drained: drained)
    }

    private func activate(
        _ snapshot: RuleSnapshot, of set: RuleSetOutline, _ version: RuleSetVersion,
        installed: @escaping @Sendable () -> Void = {}, drained: @escaping @Sendable () -> Void
    ) {
        var states = StateRuleSet(snapshot.states, version: version)
        states.broken = set.brokenRules
        states.resources = set.resources
        states.environment = environment
        let release = results.retain(
            ended: distributor.active.rules.filter { $0.isEnabled && $0.state.map { !states.has($0.name) } == true })
        distributor.install(snapshot)
        distributor.whenInstalled { [state, states] in
            installed()
            state.install(states) {
                release()
                drained()
            }
        }
    }

    /// Ends the stateful rules that `set` removes together with a sink, and waits until that sink has delivered their last
    /// rows. They would become dead letters otherwise. Blocks.
    ///
    /// It does nothing if a rule is added too, since neither would see the messages meanwhile. The queue of a renamed rule
    /// follows it anyway.
    package func drainRemovedRules(before set: RuleSetOutline, _ version: RuleSetVersion) {
        let active = distributor.active
        let removed = active.rules.filter { rule in
            rule.isEnabled && rule.state != nil && !set.rules.contains(rule.id) && !set.brokenRules.contains(rule.id)
        }
        let sinks = removed.flatMap(\.workers).filter { !set.actions.contains($0.queue.action.id) }
        guard !sinks.isEmpty, !distributor.shards.isEmpty, set.rules.allSatisfy({ active.rule($0) != nil }) else {
            return
        }
        let runtime = queues.runtime
        let deadline = runtime.now + Self.removalTimeout
        let done = runtime.makeSemaphore()
        let rest = RuleSnapshot(
            rules: active.rules.filter { rule in !removed.contains { $0 === rule } }, checks: active.checks,
            generation: active.generation)
        activate(rest, of: set, version, drained: { done.signal() })
        guard done.wait(milliseconds: Int(Self.removalTimeout)) else { return }
        distributor.settle()
        if queues.shared.conditions.contains(.hasPeers) { runtime.sleep(milliseconds: Self.reportDelay) }
        func hasRows(_ sink: SinkHandle) -> Bool {
            let counters = sink.status().counters
            return sink.queue.clusterRows + counters.queuing + counters.inflight > 0
        }
        while runtime.now < deadline, sinks.contains(where: hasRows) { runtime.sleep(milliseconds: 10) }
    }
}
