import Buffers
import Consensus
import Mesh
import Synchronization

/// Serves requests to join and leave. The leader records each one's intent, and answers when the reconciler has fulfilled
/// it. Other nodes name the leader. Thread-safe. [ADR-0047]
final class MembershipServer: Sendable {
    /// Milliseconds that a join waits for the node's previous run to be declared down, beyond the mesh's timeout.
    private static let predecessorMargin: Int64 = 1000
    private static let pollInterval = 20
    /// Each node has at most one request under way, but a repeated one may overlap with its first.
    private static let maxPending = 4 * MetaLimits.places

    /// A request that has no answer yet. Times are monotonic milliseconds.
    private struct Pending {
        let request: MembershipRequest
        let reply: @Sendable (MembershipReply) -> Void
        let receivedAt: Int64
        var ledAt: Int64
        var isChecked = false
        /// Its intent may be recorded, so a failure does not show that nothing was done.
        var hasBegun = false
        /// The member's departure, as this request has last seen or recorded it.
        var departure: Departure?
    }

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let reconciler: MembershipReconciler
    private let queue: any TaskQueue
    private let pendingCount = Atomic(0)

    init(_ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine, reconciler: MembershipReconciler) {
        self.context = context
        self.phase = phase
        self.engine = engine
        self.reconciler = reconciler
        queue = context.runtime.makeQueue("membership")
    }

    func start() {
        for method in [MeshMethod.join, .leave] {
            context.mesh.handle(method) { [weak self] _, body, reply in
                guard let self else { return reply(.failure(.refused("stopping"))) }
                do throws(MetaFormatError) {
                    accept(try MembershipRequest(decoding: body)) { reply(.success($0.encoded)) }
                } catch { reply(.failure(.refused(error.description))) }
            }
        }
    }

    /// Serves a request of this node. Blocks.
    func serve(_ request: MembershipRequest) -> MembershipReply {
        let done = context.runtime.makeSemaphore()
        let answer = Mutex(MembershipReply.failed(Self.isStopping))
        accept(request) { reply in
            answer.withLock { $0 = reply }
            done.signal()
        }
        context.calls.wait(for: done)
        return answer.withLock { $0 }
    }

    /// Waits until the requests that have arrived have recorded their intents.
    func drain() { queue.sync {} }

    private func accept(_ request: MembershipRequest, _ reply: @escaping @Sendable (MembershipReply) -> Void) {
        guard pendingCount.add(1, ordering: .relaxed).newValue <= Self.maxPending else {
            pendingCount.subtract(1, ordering: .relaxed)
            return reply(.failed(.refused(reason: "too many nodes are joining or leaving", next: "try again")))
        }
        let now = context.runtime.now
        queue.async { self.poll(Pending(request: request, reply: reply, receivedAt: now, ledAt: now)) }
    }

    private func poll(_ pending: Pending) {
        var pending = pending
        let reply: MembershipReply?
        do throws(MetaFailure) { reply = try advance(&pending) } catch { reply = .failed(error) }
        guard let reply else {
            return queue.async(afterMilliseconds: Self.pollInterval) { [pending] in self.poll(pending) }
        }
        pendingCount.subtract(1, ordering: .relaxed)
        pending.reply(reply)
    }

    /// - Returns: nil while the request waits.
    private func advance(_ pending: inout Pending) throws(MetaFailure) -> MembershipReply? {
        guard !context.calls.isStopping else { throw Self.isStopping }
        // A joining node may have become the leader by the very change that admits it.
        let isOwn = pending.request.join?.id == phase.identity.id
        guard isOwn || pending.hasBegun || !phase.current.isSwitching else {
            throw .refused(reason: "\(context.name) is itself joining or leaving", next: "try again in a minute")
        }
        guard engine.status?.state == .leader else { return try redirect(pending) }
        pending.ledAt = context.runtime.now
        if let join = pending.request.join, !isOwn, !exchange(&pending.isChecked, with: true) {
            try checkReachable(join)
        }
        while true {
            let plan = reconciler.plan
            switch RequestReview(
                pending.request, plan, replaceable: reconciler.replaceable, previous: pending.departure)
            {
            case .propose(let command): try context.store.change(command)
            case .record(let departure, let id):
                try reconciler.record(departure, id: id)
                pending.departure = departure
            case .wait(let obstacle):
                let state = plan.facts.state
                pending.departure = state.members[pending.request.name].flatMap { state.departures[$0.id] }
                pending.hasBegun = true
                try checkDeadline(of: pending, obstacle)
                return nil
            case .done(let notes): return accepted(plan.facts, notes: notes)
            case .refuse(let failure):
                guard mayBePredecessor(failure, pending, plan.facts.state) else { throw failure }
                return nil
            }
            pending.hasBegun = true
            reconciler.wake()
        }
    }

    private func accepted(_ facts: MembershipFacts, notes: [String]) -> MembershipReply {
        var cluster = MembershipReply.Cluster(facts.state, notes: notes, alive: facts.alive)
        if cluster.members.count <= 1 { cluster.standing = phase.current.standing }
        return .accepted(cluster)
    }

    /// A leave that is blocked is withdrawn, so that the node does not leave at some later time that nobody expects.
    private func checkDeadline(of pending: Pending, _ obstacle: MetaFailure?) throws(MetaFailure) {
        // Before the caller's own timeout.
        let isLate = context.runtime.now - pending.receivedAt >= context.options.joinTimeoutMilliseconds * 3 / 4
        guard isLate || obstacle?.mayEndByItself == false else { return }
        guard let obstacle, pending.request.join == nil, let member = context.store.state.members[pending.request.name]
        else {
            throw .outcomeUnknown(
                reason: obstacle?.reason ?? "the change is not complete yet",
                next: "sluice ctl cluster status shows its progress")
        }
        try reconciler.record(nil, id: member.id)
        reconciler.wake()
        throw obstacle
    }

    /// A wiped node can return before the mesh has noticed that the member at its address is gone.
    private func mayBePredecessor(_ failure: MetaFailure, _ pending: Pending, _ state: MetaState) -> Bool {
        guard let join = pending.request.join, failure == .isRunning(join.name) else { return false }
        return state.members[join.name]?.address == join.address
            && context.runtime.now - pending.receivedAt < context.options.timeouts.silence + Self.predecessorMargin
    }

    /// A core that the leader cannot dial would never receive the Raft log.
    private func checkReachable(_ join: MembershipRequest.Join) throws(MetaFailure) {
        guard join.role == .core else { return }
        switch context.calls.connect(join.address, timeoutMilliseconds: Int(context.options.timeouts.answer)) {
        case .success(let peer) where peer.name.text == join.name: return
        case .failure(.timedOut): throw context.pauses.explain(.isSlow(join.address))
        default:
            throw context.pauses.explain(
                .refused(
                    reason: "\(context.name) cannot reach \(join.name) at \(join.address)",
                    next: "check cluster.listen and cluster.advertise of \(join.name), and the firewall"))
        }
    }

    /// - Returns: nil during an election.
    private func redirect(_ pending: Pending) throws(MetaFailure) -> MembershipReply? {
        let (state, status) = (context.store.state, engine.status)
        let isReplicant = context.options.role == .replicant
        if let name = isReplicant ? context.linkedCore?.text : status?.leader, name != context.name,
            isReplicant || state.isMember(name)
        {
            // If it could not reach that leader, the caller would take this for a refusal, although the change goes on.
            guard !pending.hasBegun else {
                throw .outcomeUnknown(reason: "\(name) has become the leader", next: "try again")
            }
            return .leader(name: name, address: state.members[name]?.address ?? "")
        }
        if isReplicant, state.clusterID == 0, phase.identity.joining.isEmpty { throw .loneReplicant(context.name) }
        let election = min(context.options.timeouts.longestElection, Int64(context.options.joinTimeoutMilliseconds))
        if status != nil, context.runtime.now - pending.ledAt < election { return nil }
        let (reason, next) = ("\(context.name) reaches no leader", "run sluice ctl cluster status on \(context.name)")
        throw pending.hasBegun ? .outcomeUnknown(reason: reason, next: next) : .refused(reason: reason, next: next)
    }

    private static let isStopping = MetaFailure.outcomeUnknown(reason: "the node is stopping", next: "try again")
}
