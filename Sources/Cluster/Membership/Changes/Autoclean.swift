import Buffers
import Consensus
import Synchronization

/// On the leader, removes replicants that have been down for too long. Thread-safe. [EMQX: cluster.autoclean]
final class Autoclean: Sendable {
    typealias Remove = @Sendable (_ name: String) throws(MetaFailure) -> Void

    /// Milliseconds after which a replicant that is down gives its place in a full cluster to a new one.
    private static let replaceAfter: Int64 = 60_000

    private let context: ClusterContext
    private let engine: MetaEngine
    private let members: MemberDirectory
    private let clock = Mutex(AbsenceClock())

    init(_ context: ClusterContext, engine: MetaEngine, members: MemberDirectory) {
        self.context = context
        self.engine = engine
        self.members = members
    }

    /// The replicant whose place a new one gets when all are taken.
    var replaceable: ClusterMember? {
        let (all, alive, now) = (context.store.state.members.values, members.alive, context.runtime.now)
        return clock.withLock { $0.longestMissed(all, alive: alive, now: now, limit: Self.replaceAfter) }
    }

    /// Polls until the node stops.
    func start(remove: @escaping Remove) {
        guard let limit = context.options.autocleanMilliseconds else { return }
        context.schedule(afterMilliseconds: Int(max(100, min(60_000, limit / 10)))) { [weak self] in
            self?.removeOverdue(limit, remove)
            self?.start(remove: remove)
        }
    }

    private func removeOverdue(_ limit: Int64, _ remove: Remove) {
        // A new leader counts from its election.
        guard engine.status?.state == .leader else { return clock.withLock { $0 = AbsenceClock() } }
        let (all, alive, now) = (context.store.state.members.values, members.alive, context.runtime.now)
        for member in clock.withLock({ $0.overdue(all, alive: alive, now: now, limit: limit) }) {
            do throws(MetaFailure) {
                try remove(member.name)
                context.logger.notice(
                    "A replicant that stayed down was removed from the cluster.",
                    metadata: ["cluster.node": "\(member.name)"])
            } catch {
                context.logger.warning(
                    "Cannot remove a replicant that stayed down.",
                    metadata: ["cluster.node": "\(member.name)", "error": "\(error)"])
            }
        }
    }
}
