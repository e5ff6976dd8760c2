package import Consensus
import Mesh

/// The members of one Raft group.
package struct GroupMembership: Sendable, Equatable {
    package var members: [ConsensusMember]
    /// 0 if it is not known.
    package var leaderID: UInt64

    package init(members: [ConsensusMember], leaderID: UInt64) {
        self.members = members
        self.leaderID = leaderID
    }

    package var voters: [ConsensusMember] { members.filter { $0.role == .voter } }

    package func role(of id: UInt64) -> ConsensusMember.Role? { members.first { $0.id == id }?.role }
}

/// The session log's group, as its leader has last announced it.
package enum SessionGroupFacts: Sendable, Equatable {
    case leaderless
    /// The node has no session log.
    case absent
    /// - group: the committed members.
    /// - sequence: the entries that the leader has applied.
    /// - applied: the same by id, for the members that have a current store and all retained messages.
    case led(GroupMembership, sequence: UInt64, applied: [UInt64: UInt64])

    var group: GroupMembership? { if case .led(let group, _, _) = self { group } else { nil } }
    var sequence: UInt64 { if case .led(_, let sequence, _) = self { sequence } else { 0 } }
}

/// The intents and the observed positions from which the ``MembershipPlan`` follows. Every node has them.
package struct MembershipFacts: Sendable {
    /// Has the intents: the members, their departures, and the removed ids.
    package var state: MetaState
    /// The group of the cluster's Raft log.
    package var meta: GroupMembership
    package var sessions: SessionGroupFacts
    /// The ids of this node and of the linked ones.
    package var alive: Set<UInt64>
    /// By id, why a core should not get a vote or lead.
    package var unfit: [UInt64: String] = [:]

    /// The cores without a departure, by name.
    package var stayingCores: [ClusterMember] {
        state.members.values.filter { $0.role == .core && state.departures[$0.id] == nil }.sorted { $0.name < $1.name }
    }

    func isRemoved(_ id: UInt64) -> Bool { state.removed.contains { $0.id == id } }
}
