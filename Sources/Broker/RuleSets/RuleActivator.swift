import Dispatcher
import RowQueue
import RuleFiles
import RuleState
import Storage

/// Gives a rule set to the shards and to the state worker, and lets the state of the rules that end drain. Any thread.
struct RuleActivator {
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

    /// The part that can fail.
    func prepare(_ loaded: LoadedRules) throws(SinkFailure) {
        guard loaded.definition.rules.contains(where: { $0.state != nil }) else { return }
        do { try temporaryLog?.open() } catch { throw SinkFailure("the rules' state cannot be stored: \(error)") }
    }

    /// - Parameters:
    ///   - installed: called when every shard uses the rules.
    ///   - drained: called when the rules that have ended have given their last rows.
    func activate(
        _ snapshot: RuleSnapshot, of loaded: LoadedRules, _ version: RuleSetVersion,
        installed: @escaping @Sendable () -> Void = {}, drained: @escaping @Sendable () -> Void = {}
    ) {
        var states = StateRuleSet(snapshot.states, version: version)
        states.broken = Set(loaded.broken.keys.filter { $0.hasPrefix("rule:") }.map { String($0.dropFirst(5)) })
        states.resources = loaded.definition.resources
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

    /// Ends the stateful rules that `loaded` removes together with a sink, and waits until that sink has delivered their last
    /// rows. They would become dead letters otherwise. Blocks.
    ///
    /// It does nothing if a rule is added too, since neither would see the messages meanwhile. The queue of a renamed rule
    /// follows it anyway.
    func drainRemovedRules(before loaded: LoadedRules, _ version: RuleSetVersion) {
        let active = distributor.active
        let set = loaded.definition
        let removed = active.rules.filter { rule in
            rule.isEnabled && rule.state != nil && set.rule(rule.id) == nil && loaded.broken["rule:\(rule.id)"] == nil
        }
        let sinks = removed.flatMap(\.workers).filter { set.action($0.queue.action.id) == nil }
        guard !sinks.isEmpty, !distributor.shards.isEmpty, set.rules.allSatisfy({ active.rule($0.id) != nil }) else {
            return
        }
        let runtime = queues.runtime
        let deadline = runtime.now + Self.removalTimeout
        let done = runtime.makeSemaphore()
        let rest = RuleSnapshot(
            rules: active.rules.filter { rule in !removed.contains { $0 === rule } }, checks: active.checks,
            generation: active.generation)
        activate(rest, of: loaded, version, drained: { done.signal() })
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
