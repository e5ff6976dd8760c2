import Dispatcher
import Problems
import RowQueue
import RuleEngine
import RuleState
import Synchronization
import Windows

/// Takes the results of the rules' state to a shard, which runs the actions. Any thread. [ADR-0040]
final class ResultRouter: StateHost {
    private struct State {
        /// The rules that have ended, for as long as their state drains.
        var ended: [StateName: InstalledRule] = [:]
        /// By rule. The worker's thread counts in them.
        var counters: [String: (rule: InstalledRule, counters: RuleCounters)] = [:]
    }

    private let rules: RuleDistributor
    private let alarms: AlarmTable
    private let state = Mutex(State())

    init(_ rules: RuleDistributor, alarms: AlarmTable) {
        self.rules = rules
        self.alarms = alarms
    }

    /// Lets the last results of these rules go to their own actions.
    /// - Returns: ends that.
    func retain(ended: [InstalledRule]) -> @Sendable () -> Void {
        state.withLock { state in
            for rule in ended { if let name = rule.state?.name { state.ended[name] = rule } }
            state.counters = state.counters.filter { id, _ in !ended.contains { $0.id == id } }
        }
        return { [self] in
            state.withLock { state in state.ended = state.ended.filter { _, rule in !ended.contains { $0 === rule } } }
        }
    }

    func act(on results: ResultBatch, done: @escaping @Sendable (ResultBatch.Outcome) -> Void) {
        guard let rule = rule(of: results.state) else { return done(.noRule) }
        execute(for: results, done) { shard in
            let admission = shard.admission
            let leadership = results.leadership
            let test = { admission.obstacle(to: admission.demand(sinks: rule.workers), of: .results(ruleID: rule.id)) }
            admission.request(test) { isAdmitted in
                // Another node may have become the leader while these waited for their turn.
                guard isAdmitted, leadership == results.leadership, !rule.isFull else { return done(.postponed) }
                // An edit may also have stopped the rule's actions.
                guard self.rule(of: results.state) === rule else { return done(.postponed) }
                Self.run(results, rule, on: shard, done)
            }
        }
    }

    /// The version of the rule whose actions get the results of this state.
    private func rule(of name: StateName) -> InstalledRule? {
        let current = rules.active.rule(name.ruleID)
        let isCurrent = current?.isEnabled == true && current?.state?.name == name
        return isCurrent ? current : state.withLock { $0.ended[name] } ?? current
    }

    func discard(_ results: ResultBatch, done: @escaping @Sendable (ResultBatch.Outcome) -> Void) {
        execute(for: results, done) { shard in
            let recorder = Self.recordNotes(of: results, on: shard)
            results.forEach { result, _ in if let note = result.note { recorder.recordDrop(note) } }
            recorder.finish()
            shard.rules.storeRows()
            Self.remove(results, after: [], on: shard, done)
        }
    }

    /// Always on the same shard, which keeps a rule's results in order.
    private func execute(
        for results: ResultBatch, _ done: (ResultBatch.Outcome) -> Void, _ task: @escaping @Sendable (Shard) -> Void
    ) {
        let shards = rules.shards
        guard !shards.isEmpty else { return done(.postponed) }
        shards[Int(stableHash(text: results.state.ruleID) % UInt64(shards.count))].execute(task)
    }

    func setMissing(_ isMissing: Bool, rule id: String) {
        alarms.set(Alarms.rules.removed.id(of: id), to: isMissing ? Alarms.rules.removed(id) : nil)
    }

    func count(held: [GateVerdict: Int], of ruleID: String) {
        let counters = counters(of: ruleID)
        for (verdict, rows) in held { counters?.gate?.add(verdict, rows: rows) }
    }

    func countUnusedInputs(in context: EvaluationContext, of ruleID: String, at milliseconds: Int64) {
        guard context.unusable.count + context.missingKeys.count > 0, let counters = counters(of: ruleID) else {
            return
        }
        let event = RowEvent(timestamp: milliseconds)
        counters.takeUnusableValues(from: context, of: event)
        counters.takeMissingKeys(from: context, of: event)
    }

    /// Those of the state's worker.
    private func counters(of ruleID: String) -> RuleCounters? {
        guard let rule = rules.active.rule(ruleID) else { return nil }
        return state.withLock { state in
            if state.counters[ruleID]?.rule !== rule { state.counters[ruleID] = (rule, rule.makeCounters()) }
            return state.counters[ruleID]?.counters
        }
    }

    private static func run(
        _ results: ResultBatch, _ rule: InstalledRule, on shard: Shard,
        _ done: @escaping @Sendable (ResultBatch.Outcome) -> Void
    ) {
        let stage = shard.rules
        shard.pipeline.publishEvents()
        stage.window.evaluateBacklog()
        let runner = stage.sets.runner(of: rule)
        let event = ResultEvent()
        stage.presence.beginResults(of: results.leadership, now: stage.context.uptimeNanoseconds)
        let recorder = recordNotes(of: results, on: shard)
        results.forEach { result, id in
            var (record, message) = runner.event(of: result, id: id)
            let note = result.note
            if let note { record.messageID = SourceMessageID(note.subject.id) }
            func act() { stage.evaluator.act(on: result, runner, as: record, event: event, message: message) }
            if let note { recorder.record(note, act: act) } else { act() }
        }
        recorder.finish()
        stage.presence.endResults()
        let derived = shard.pipeline.publishDeferred()
        shard.admission.charge(derived.obstacle, to: .results(ruleID: rule.id))
        stage.pending.awaitCommit(replicated: rule.workers.contains(where: \.requiresReplication))
        stage.storeRows()
        remove(results, after: derived.storage, on: shard, done)
    }

    private static func recordNotes(of results: ResultBatch, on shard: Shard) -> StateRecorder {
        let stage = shard.rules
        let recorder = StateRecorder(
            ruleID: results.state.ruleID, on: stage, now: stage.context.nowNanoseconds / 1_000_000)
        results.forEachNote(recorder.record)
        return recorder
    }

    private static func remove(
        _ results: ResultBatch, after storage: StorageEffect, on shard: Shard,
        _ done: @escaping @Sendable (ResultBatch.Outcome) -> Void
    ) {
        guard let commits = shard.commits, let rows = shard.rowStore else {
            return results.remove { done($0 ? .committed : .unknown) }
        }
        // The results stay, and are acted on again.
        guard !storage.contains(.noRoom) else { return done(.unknown) }
        commits.after(
            storage,
            run: {
                rows.remove(results)
                commits.whenCommitted { done($0 ? .committed : .unknown) }
            }, ifLost: { done(.unknown) })
    }
}
