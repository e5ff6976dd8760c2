import Consensus
import Synchronization

/// Collects the ``MembershipFacts`` as this node sees them. Thread-safe; does not block.
final class MembershipObserver: Sendable {
    private struct Source {
        var sessions: @Sendable () -> SessionGroupFacts = { .absent }
    }

    private let context: ClusterContext
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let source = Mutex(Source())

    init(_ context: ClusterContext, engine: MetaEngine, members: MemberDirectory) {
        self.context = context
        self.engine = engine
        self.members = members
    }

    func describeSessions(_ sessions: @escaping @Sendable () -> SessionGroupFacts) {
        source.withLock { $0.sessions = sessions }
    }

    var facts: MembershipFacts { facts(sessions: source.withLock { $0 }.sessions()) }

    func facts(sessions: SessionGroupFacts) -> MembershipFacts {
        // The group first: a member enters the state before the group, and leaves it afterwards.
        let status = engine.status
        let state = context.store.state
        // A replicant does not see the cluster's Raft log, which follows the session log.
        let cores = state.members.values.filter { $0.role == .core }.map { core in
            ConsensusMember(
                id: core.id, name: core.name, role: sessions.group.map { $0.role(of: core.id) ?? .standby } ?? .voter)
        }
        var facts = MembershipFacts(
            state: state, meta: GroupMembership(members: status?.members ?? cores, leaderID: status?.leaderID ?? 0),
            sessions: sessions, alive: Set(members.alive.values))
        let fitness = context.fitness.current
        for core in cores {
            guard let node = fitness[core.name], !node.mayVote else { continue }
            facts.unfit[core.id] = node.reasons.map { "\($0)" }.joined(separator: "; ")
        }
        return facts
    }
}
