import Buffers
import Consensus

/// On the leader, completes joins that a change of leader has interrupted, and raises the feature level. Thread-safe.
final class MembershipRepair: Sendable {
    private let context: ClusterContext
    private let engine: MetaEngine
    private let server: MembershipServer

    init(_ context: ClusterContext, engine: MetaEngine, server: MembershipServer) {
        self.context = context
        self.engine = engine
        self.server = server
    }

    /// Polls until the node stops.
    func start(_ clock: RepairClock = RepairClock()) {
        context.schedule(afterMilliseconds: context.options.repairMilliseconds) { [weak self] in
            guard let self else { return }
            var clock = clock
            for member in clock.due(interrupted, now: context.runtime.now) where !complete(member) {
                clock.failed(member, now: context.runtime.now)
            }
            raiseFeatureLevel()
            start(clock)
        }
    }

    /// Once all members run a later version, the cluster uses its features and refuses older nodes.
    private func raiseFeatureLevel() {
        guard engine.leaderStatus != nil, let level = MembershipPlan.raisedFeatureLevel(context.store.state) else {
            return
        }
        do throws(MetaFailure) {
            try context.store.change(.raiseFeatureLevel(level))
            context.logger.notice(
                "The cluster's feature level has changed.", metadata: ["cluster.level": "\(level)"])
        } catch {
            context.logger.warning("Cannot raise the feature level; retrying.", metadata: ["error": "\(error)"])
        }
    }

    private var interrupted: [ClusterMember] {
        engine.leaderStatus.map { MembershipPlan.interrupted(server.view($0)) } ?? []
    }

    /// - Returns: false if it has failed.
    private func complete(_ member: ClusterMember) -> Bool {
        let join = MembershipRequest.Join(
            name: member.name, id: member.id, role: member.role, address: member.address, version: member.version,
            featureLevel: member.featureLevel, time: context.time, clusterID: context.store.state.clusterID)
        switch server.serve(.join(join), if: { interrupted.contains(member) }) {
        case nil, .leader: return true
        // The new leader takes care of it.
        case .failed where engine.status?.state != .leader: return true
        case .accepted:
            context.logger.notice(
                "A core whose join was interrupted is now a voter.", metadata: ["cluster.node": "\(member.name)"])
            return true
        case .failed(let failure):
            context.logger.warning(
                "Cannot promote a core to voter; retrying in five minutes.",
                metadata: ["cluster.node": "\(member.name)", "error": "\(failure)"])
            return false
        }
    }
}
