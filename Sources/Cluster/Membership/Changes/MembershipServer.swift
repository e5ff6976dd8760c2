import Buffers
import Consensus
import Synchronization

/// Serves requests to join and leave, one at a time. The leader carries them out step by step, and other nodes name the
/// leader. Thread-safe.
final class MembershipServer: Sendable {
    /// Milliseconds. Longer than the silence after which the mesh counts a node as down.
    private static let predecessorTimeout: Int64 = 4000

    private let context: ClusterContext
    private let phase: MembershipPhase
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let autoclean: Autoclean
    private let queue: any TaskQueue

    init(
        _ context: ClusterContext, phase: MembershipPhase, engine: MetaEngine, members: MemberDirectory,
        autoclean: Autoclean
    ) {
        self.context = context
        self.phase = phase
        self.engine = engine
        self.members = members
        self.autoclean = autoclean
        queue = context.runtime.makeQueue("membership")
    }

    func start() {
        for method in [MeshMethod.join, .leave] {
            context.mesh.handle(method) { [weak self] _, body, reply in
                guard let self else { return reply(.failure(.refused("stopping"))) }
                do throws(MetaFormatError) {
                    let request = try MembershipRequest(decoding: body)
                    queue.async { reply(.success(self.carryOut(request).encoded)) }
                } catch { reply(.failure(.refused(error.description))) }
            }
        }
    }

    /// Serves a request of this node. Blocks, like the next two.
    func serve(_ request: MembershipRequest) -> MembershipReply { queue.sync { carryOut(request) } }

    /// - Returns: nil if the condition no longer holds when the request's turn has come.
    func serve(_ request: MembershipRequest, if condition: () -> Bool) -> MembershipReply? {
        queue.sync { condition() ? carryOut(request) : nil }
    }

    /// Waits for the requests that have arrived.
    func drain() { queue.sync {} }

    func view(_ status: ConsensusStatus) -> MembershipView {
        MembershipView(
            state: context.store.state, members: status.members, leaderID: phase.identity.id, alive: members.alive,
            missed: autoclean.replaceable)
    }

    private func carryOut(_ request: MembershipRequest) -> MembershipReply {
        // A joining node may have become the leader by the very change that admits it.
        let isOwn = request.join?.id == phase.identity.id
        guard isOwn || !phase.current.isSwitching else {
            return .failed(
                .refused(reason: "\(context.name) is itself joining or leaving", next: "try again in a minute"))
        }
        guard let consensus = engine.consensus else { return redirect(to: nil) }
        if let join = request.join, !isOwn, consensus.status.state == .leader, let failure = checkReachable(join) {
            return .failed(failure)
        }
        if let join = request.join { awaitEndOfPredecessor(of: join) }
        var task = MembershipErrand(
            request, now: context.runtime.now, timeoutMilliseconds: context.options.joinTimeoutMilliseconds)
        while true {
            switch next(&task, consensus.status) {
            case .reply(.accepted(var cluster)):
                if cluster.members.count <= 1 { cluster.standing = phase.current.standing }
                return .accepted(cluster)
            case .reply(let reply): return reply
            case .wait(let milliseconds): context.runtime.sleep(milliseconds: Int64(milliseconds))
            case .propose(let command):
                do throws(MetaFailure) { try context.store.change(command) } catch { return .failed(error) }
            case .change(let change):
                guard let failure = apply(change, to: consensus) else { continue }
                if let reply = task.failed(failure) { return reply }
                context.runtime.sleep(milliseconds: Int64(MembershipErrand.pauseMilliseconds))
            }
        }
    }

    private func next(_ task: inout MembershipErrand, _ status: ConsensusStatus) -> MembershipErrand.Action {
        let now = context.runtime.now
        guard status.state != .leader else { return task.next(view(status), now: now) }
        let isKnown = status.leader.map { $0 != context.name } ?? false
        return task.next(elsewhere: redirect(to: status.leader), isKnown: isKnown, now: now)
    }

    /// A wiped node can return before the mesh has noticed that the member at its address is gone.
    private func awaitEndOfPredecessor(of join: MembershipRequest.Join) {
        guard let member = context.store.state.members[join.name], member.id != join.id, member.address == join.address
        else { return }
        _ = context.runtime.wait(until: context.runtime.now + Self.predecessorTimeout, every: 50) {
            members.alive[join.name] != member.id
        }
    }

    /// The engine would wait for a core that the leader cannot reach, and so would every other request.
    private func checkReachable(_ join: MembershipRequest.Join) -> MetaFailure? {
        guard join.role == .core else { return nil }
        if case .success(let peer) = context.calls.connect(join.address), peer.name.text == join.name { return nil }
        return .refused(
            reason: "\(context.name) cannot reach \(join.name) at \(join.address)",
            next: "check cluster.listen and cluster.advertise of \(join.name), and the firewall")
    }

    private func redirect(to leader: String?) -> MembershipReply {
        MembershipPlan.elsewhere(
            context.store.state, name: context.name, role: context.options.role,
            isJoining: !phase.identity.joining.isEmpty, leader: leader, core: context.linkedCore?.text)
    }

    /// - Returns: nil if it is committed.
    private func apply(_ change: MembershipChange, to consensus: any Consensus) -> MetaFailure? {
        let done = context.runtime.makeSemaphore()
        let outcome = Mutex<Result<Void, ProposalError>>(.success(()))
        consensus.change(change) { result in
            outcome.withLock { $0 = result }
            done.signal()
        }
        done.wait()
        return switch outcome.withLock({ $0 }) {
        case .success: nil
        case .failure(.refused(let reason)): .refused(reason: reason, next: "try again")
        case .failure(.notLeader): .refused(reason: "the leader has changed", next: "try again")
        case .failure(.outcomeUnknown): .outcomeUnknown(reason: "leadership was lost midway", next: "try again")
        }
    }
}
