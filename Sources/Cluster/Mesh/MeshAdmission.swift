/// What a node says of its part in a cluster.
package struct MeshStanding: Sendable, Equatable {
    package var role: NodeRole
    package var nodeID: UInt64
    /// 0: in no cluster yet.
    package var clusterID: UInt64
    package var epoch: UInt64
    /// See ``MeshHello``.
    package var membersAsOf: UInt64
}

/// Whether another node is of this one's cluster, as far as this one knows. Pure.
package struct MeshAdmission: Sendable {
    package var own: MeshStanding
    /// Ids of the other members; 0 where any is let in.
    package var members: [NodeName: UInt64] = [:]
    /// Ids of those that were.
    package var removed: Set<UInt64> = []

    /// - Returns: why it is not let in; nil when it is.
    package func refusal(of name: NodeName, _ other: MeshStanding) -> MeshRefusal? {
        if removed.contains(other.nodeID) { return .removed }
        if other.clusterID != own.clusterID { return .otherCluster }
        // A replicant has no vote: it takes over what a core has that was recovered, and its epoch.
        if other.epoch < own.epoch, other.role == .core { return .oldEpoch }
        if other.epoch > own.epoch, own.role == .core { return .newerEpoch }
        guard let id = members[name] else {
            // A node that has just been let in knows nobody yet: it trusts the cluster's number.
            return knowsMore(other) || members.isEmpty && own.clusterID != 0 ? nil : .unknown
        }
        return id == 0 || id == other.nodeID || knowsMore(other) ? nil : .otherID
    }

    /// Whether that node has a later state of the cluster. A node that was away may know nothing of the one that leads now, and learns
    /// of it only by letting it in.
    func knowsMore(_ other: MeshStanding) -> Bool {
        own.clusterID != 0 && other.clusterID == own.clusterID && other.membersAsOf > own.membersAsOf
    }

    /// Whether one that was let in is still a member, or was let in for knowing more than this node does even now.
    package func mayStay(_ name: NodeName, _ other: MeshStanding) -> Bool {
        guard !removed.contains(other.nodeID) else { return false }
        if knowsMore(other) { return true }
        guard let id = members[name] else { return members.isEmpty }
        return id == 0 || id == other.nodeID
    }
}

extension MeshHello {
    var standing: MeshStanding {
        MeshStanding(role: role, nodeID: nodeID, clusterID: clusterID, epoch: epoch, membersAsOf: membersAsOf)
    }
}

extension MeshCore {
    var admission: MeshAdmission {
        MeshAdmission(
            own: MeshStanding(
                role: options.role, nodeID: options.nodeID, clusterID: options.clusterID, epoch: options.epoch,
                membersAsOf: options.membersAsOf), members: members.mapValues(\.nodeID), removed: removed)
    }
}
