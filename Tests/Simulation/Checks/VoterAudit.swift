import Replication

/// A core votes in the session log until the operator removes it. With fewer voters, a majority has too few copies.
final class VoterAudit {
    private unowned let world: World
    /// By core, the entry at which a leader first named it as a voter.
    private var votesSince: [String: UInt64] = [:]

    init(in world: World) { self.world = world }

    /// The cores that are known to have a copy of the session log.
    var count: Int { votesSince.count }

    /// The operator begins to remove the core.
    func release(_ node: SimulatedNode) { votesSince[node.name] = nil }

    /// A recovery has left one voter.
    func reset() { votesSince = [:] }

    func check(_ status: SessionLogStatus, of node: SimulatedNode) {
        // A new leader names no voters at first.
        guard status.leader == node.name, !status.voters.isEmpty, node.isBalanced, let applied = status.applied else {
            return
        }
        for core in world.nodes where core.role == .core && core.isBalanced {
            if status.voters.contains(core.name) {
                votesSince[core.name] = votesSince[core.name] ?? applied
            } else if let since = votesSince[core.name], since < applied {
                world.report(.voterRemoved, "\(core.name) is a member, and \(node.name) leads with \(status.voters)")
            }
        }
    }
}
