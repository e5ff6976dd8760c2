import Buffers
import Consensus
import Mesh
import Synchronization

/// On the leader of the cluster's Raft log, takes that group's steps of the ``MembershipPlan``, one at a time. It also
/// removes replicants that stay down, and raises the feature level. Thread-safe. [ADR-0047] [EMQX: cluster.autoclean]
final class MembershipReconciler: Sendable {
    /// Milliseconds between passes while a member that is up has not reached its intent.
    private static let busyInterval = 50
    /// Milliseconds after a step that has failed.
    private static let retryInterval = 200
    /// Milliseconds after which a replicant that is down gives its place in a full cluster to a new one.
    private static let replaceAfter: Int64 = 60_000

    private struct State {
        /// Identifies the timer of the next pass.
        var timer: UInt64 = 0
        var absences = AbsenceClock()
        /// By id, monotonic milliseconds since which a departure has been blocked.
        var blockedSince: [UInt64: Int64] = [:]
        var lastFailure: MetaFailure?
    }

    private let context: ClusterContext
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let observer: MembershipObserver
    private let queue: any TaskQueue
    private let state = Mutex(State())

    init(_ context: ClusterContext, engine: MetaEngine, members: MemberDirectory, observer: MembershipObserver) {
        self.context = context
        self.engine = engine
        self.members = members
        self.observer = observer
        queue = context.runtime.makeQueue("reconciler")
    }

    var plan: MembershipPlan { MembershipPlan(observer.facts) }

    /// The replicant whose place a new node gets when all are taken.
    var replaceable: ClusterMember? {
        let (all, alive, now) = (context.store.state.members.values, members.alive, context.runtime.now)
        return state.withLock { $0.absences.longestMissed(all, alive: alive, now: now, limit: Self.replaceAfter) }
    }

    /// Records a departure, or withdraws it. Blocks.
    func record(_ departure: Departure?, id: UInt64) throws(MetaFailure) {
        try context.store.change(.setDeparture(departure, id: id))
    }

    /// Makes a pass at once, and then periodically until the node stops.
    func wake() { queue.async { [weak self] in self?.run() } }

    private func run() {
        guard !context.calls.isStopping else { return }
        let delay = pass()
        let timer = state.withLock { state in
            state.timer += 1
            return state.timer
        }
        queue.async(afterMilliseconds: delay) { [weak self] in
            if self?.state.withLock({ $0.timer }) == timer { self?.run() }
        }
    }

    /// - Returns: milliseconds until the next pass.
    private func pass() -> Int {
        let idle = context.options.reconcileMilliseconds
        guard let consensus = engine.consensus, engine.leaderStatus != nil else {
            // A new leader counts absences from its election, and the requests come to it again.
            state.withLock { $0 = State(timer: $0.timer) }
            return idle
        }
        let plan = plan
        do throws(MetaFailure) {
            if let step = plan.next(for: .meta) {
                try take(step, consensus)
                return 0
            }
            try withdrawAbandonedDepartures(plan)
            try removeAbsentReplicants()
            try raiseFeatureLevel()
        } catch {
            if state.withLock({ exchange(&$0.lastFailure, with: error) }) != error, engine.leaderStatus != nil {
                context.logger.warning("A membership change failed; retrying.", metadata: ["error": "\(error.reason)"])
            }
            return Self.retryInterval
        }
        let isBusy = plan.facts.state.members.values.contains { member in
            (plan.facts.alive.contains(member.id) || plan.facts.state.departures[member.id] == .forced)
                && plan.progress(of: member) != .done
        }
        return isBusy ? min(idle, Self.busyInterval) : idle
    }

    private func take(_ step: MembershipStep, _ consensus: any Consensus) throws(MetaFailure) {
        switch step {
        case .change(let group, let change):
            assert(group == .meta, "The session log's leader changes its own group.")
            try apply(change, to: consensus)
        case .remove(let member): try context.store.change(.finishDeparture(id: member.id, time: context.time))
        }
        state.withLock { $0.lastFailure = nil }
    }

    private func apply(_ change: MembershipChange, to consensus: any Consensus) throws(MetaFailure) {
        let done = context.runtime.makeSemaphore()
        let outcome = Mutex<Result<Void, ProposalError>>(.failure(.outcomeUnknown))
        consensus.change(change) { result in
            outcome.withLock { $0 = result }
            done.signal()
        }
        context.calls.wait(for: done)
        switch outcome.withLock({ $0 }) {
        case .success: return
        case .failure(.refused(let reason)): throw .refused(reason: reason, next: "")
        case .failure: throw .outcomeUnknown(reason: "the leader has changed", next: "")
        }
    }

    /// A request withdraws its own departure, unless it was lost with an earlier leader.
    private func withdrawAbandonedDepartures(_ plan: MembershipPlan) throws(MetaFailure) {
        let (known, now) = (plan.facts.state, context.runtime.now)
        let blocked = known.members.values.filter { member in
            known.departures[member.id].map { $0 != .draining } == true && plan.progress(of: member).failure != nil
        }
        let since = state.withLock { state in
            state.blockedSince = blocked.reduce(into: [:]) { $0[$1.id] = state.blockedSince[$1.id] ?? now }
            return state.blockedSince
        }
        let timeout = Int64(context.options.joinTimeoutMilliseconds)
        for id in since.filter({ now - $0.value >= timeout }).keys.sorted() { try record(nil, id: id) }
    }

    private func removeAbsentReplicants() throws(MetaFailure) {
        guard let limit = context.options.autocleanMilliseconds else { return }
        let (all, alive, now) = (context.store.state.members.values, members.alive, context.runtime.now)
        let overdue = state.withLock { $0.absences.overdue(all, alive: alive, now: now, limit: limit) }
        for member in overdue.sorted(by: { $0.name < $1.name }) {
            try context.store.change(.removeMember(name: member.name, id: member.id, time: context.time))
            context.logger.notice(
                "A replicant that stayed down was removed from the cluster.",
                metadata: ["cluster.node": "\(member.name)"])
        }
    }

    /// Once all members run a later version, the cluster uses its features and refuses older nodes.
    private func raiseFeatureLevel() throws(MetaFailure) {
        guard let level = MembershipPlan.raisedFeatureLevel(context.store.state) else { return }
        try context.store.change(.raiseFeatureLevel(level))
        context.logger.notice("The cluster's feature level has changed.", metadata: ["cluster.level": "\(level)"])
    }
}
