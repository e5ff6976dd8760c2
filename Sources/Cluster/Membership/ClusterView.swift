package import Consensus
package import Mesh

/// What the session log needs to know of a node's cluster.
package struct ClusterView: Equatable, Sendable {
    package var id: UInt64
    package var name: String
    package var role: NodeRole
    /// 0 for a node that has founded or joined nothing.
    package var clusterID: UInt64 = 0
    /// The node is not joining or leaving.
    package var isSettled = false
    /// It is on its own, and waits until it finds its cluster or may found one.
    package var isDiscovering = false
    /// It is joining a cluster whose rules, users and settings it has not applied yet.
    package var isJoining = false
    /// It was removed, or the cluster was recovered without it.
    package var isExcluded = false
    /// It has applied what the cluster had committed at its start.
    package var isCurrent = false
    package var isLeader = false
    /// Those that have the cluster's log, which after a recovery are fewer than the member list names.
    package var cores: [ConsensusMember] = []
    package var memberCount = 1
    package var featureLevel: UInt32 = 0
    /// See ``MetaState/sessionFounder``.
    package var founder: UInt64 = 0

    /// The view of a node that has founded or joined nothing.
    package init(id: UInt64, name: String, role: NodeRole) {
        self.id = id
        self.name = name
        self.role = role
    }
}
