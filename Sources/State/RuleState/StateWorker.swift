import Buffers
import RowQueue
import Windows

/// What the worker's thread owns. On the leader, it supervises every state in the log. [ADR-0040]
final class StateWorker {
    /// Milliseconds between searches for queues that have been dropped.
    private static let scanInterval: Int64 = 10_000

    private let context: WorkerContext
    private var leadership: Int?
    /// In the order of their names, so that a simulation repeats.
    private var supervisors: [StateSupervisor] = []
    /// The same by rule.
    private var successions: [Succession] = []
    private var byQueue: [UInt64: StateSupervisor] = [:]
    private var missingRules: Set<String> = []
    private var nextScan: Int64 = 0

    init(_ context: WorkerContext) { self.context = context }

    private var isLeading: Bool { leadership != nil }

    /// Nil unless this node leads.
    var report: LeaderReport? {
        guard isLeading else { return nil }
        return LeaderReport(
            full: supervisors.filter(\.isFull).map(\.name),
            live: supervisors.filter { $0.isActive || $0.run?.isDrained != true }.map(\.name))
    }

    /// - Parameters:
    ///   - isChanged: the rules or the log's conditions have changed.
    ///   - grown: the ids of the queues with new entries.
    /// - Returns: the monotonic time of the next pass.
    func pass(_ rules: StateRuleSet?, isChanged: Bool, grown: Set<UInt64>) -> Int64 {
        let log = context.log
        let isUsable = log.conditions.intersection([.served, .refusing]) == .served
        let current = isUsable && rules != nil ? log.leadership : nil
        let isNew = exchange(&leadership, with: current) != current
        if isNew { (supervisors, successions, byQueue) = ([], [], [:]) }
        defer { reportMissingRules() }
        guard let rules, current != nil else { return .max }
        let now = context.runtime.now
        if isNew || isChanged || now >= nextScan || grown.contains(where: { byQueue[$0] == nil }) {
            scan(rules, now: now)
        }
        for id in grown { byQueue[id]?.due = 0 }
        var due = supervisors.isEmpty ? Int64.max : nextScan
        for succession in successions {
            // A version's step may leave work for the others.
            let isDue = succession.versions.contains { $0.due <= now || $0.run?.hasAnswer == true }
            for supervisor in succession.versions {
                if isDue { supervisor.step(rules, in: succession, at: context.runtime.read()) }
                due = min(due, supervisor.due)
            }
        }
        return due
    }

    private func reportMissingRules() {
        let missing = Set(supervisors.lazy.filter { $0.run?.lacksRule == true }.map(\.name.ruleID))
        let known = exchange(&missingRules, with: missing)
        for id in missing.symmetricDifference(known).sorted() {
            context.host.setMissing(missing.contains(id), rule: id)
        }
    }

    private func scan(_ rules: StateRuleSet, now: Int64) {
        nextScan = now + Self.scanInterval
        var ids = rules.channels.mapValues { _ in [StateName.Part: UInt64]() }
        for queue in context.log.stateQueues { ids[queue.state, default: [:]][queue.part] = queue.id }
        let known = Dictionary(uniqueKeysWithValues: supervisors.map { ($0.name, $0) })
        byQueue = [:]
        supervisors = ids.sorted { $0.key < $1.key }.map { name, ids in
            let supervisor = known[name] ?? StateSupervisor(name, context)
            supervisor.ids = ids
            supervisor.assign(rules.channels[name])
            for id in ids.values { byQueue[id] = supervisor }
            return supervisor
        }
        let earlier = Dictionary(uniqueKeysWithValues: successions.map { ($0.versions[0].name.ruleID, $0) })
        let byRule = Dictionary(grouping: supervisors, by: \.name.ruleID).sorted { $0.key < $1.key }
        successions = byRule.map { id, versions in
            let succession = earlier[id] ?? Succession()
            succession.update(versions, now: now)
            return succession
        }
    }

    /// - Parameter done: gets nil unless this node runs the rule's state. See ``StateRun/forget(_:done:)``.
    func forget(_ key: String, of ruleID: String, done: @escaping (Bool?) -> Void) {
        let supervisor = supervisors.first { $0.isActive && $0.name.ruleID == ruleID }
        if supervisor?.forget(key, done: done) != true { done(nil) }
    }

    /// Nil unless this node leads.
    func place(of id: StateTraceID, isMessage: Bool, in ruleID: String) -> StatePlace? {
        isLeading
            ? TraceProbe(id, isMessage: isMessage).place(in: supervisors.filter { $0.name.ruleID == ruleID }) : nil
    }

    /// Nil unless this node leads.
    func status(of ruleID: String, key: String?, limit: Int) -> StateStatus? {
        guard isLeading else { return nil }
        var status = StateStatus()
        for supervisor in supervisors where supervisor.name.ruleID == ruleID {
            status.problem = status.problem ?? supervisor.problem
            guard let run = supervisor.run else {
                status.queuedBytes += supervisor.queuedBytes
                if !supervisor.isActive { status.draining += 1 }
                continue
            }
            if supervisor.isActive { status.report = run.state.report(key: key, limit: limit) }
            if !supervisor.isActive, !run.isDrained { status.draining += 1 }
            do throws(StateQueues.Interruption) {
                status.queuedBytes += try run.queuedBytes()
                status.resultBytes += try run.queues.size(of: run.queues.results).bytes
            } catch { return nil }
        }
        return status
    }
}
