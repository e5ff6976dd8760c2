/// How long a node has been serving, since it started or joined. Times are Unix milliseconds of the cluster time, and
/// do not change once they are set, so all nodes compare the same numbers. [ADR-0036]
package struct Seniority: Sendable, Equatable {
    /// When it was first ready; nil until then.
    package var readyAt: Int64?
    /// When it first had a client after that; nil until then.
    package var firstClientAt: Int64?
    /// The members to which it has not had a link yet.
    package var neverLinked: Set<String> = []
}

/// Measures this node's ``Seniority``. Pure.
struct SeniorityMeter {
    private var id: UInt64?
    private var seniority = Seniority()

    /// - Parameter id: the node's, which a join changes.
    mutating func update(_ facts: NodeFacts, id: UInt64, hasClients: Bool, wall: Int64) -> Seniority {
        guard facts.isMember else { return Seniority() }
        if exchange(&self.id, with: id) != id {
            seniority = Seniority()
            seniority.neverLinked = facts.unlinked
        }
        seniority.neverLinked.formIntersection(facts.unlinked)
        if facts.isOpen {
            seniority.readyAt = seniority.readyAt ?? wall
            if hasClients { seniority.firstClientAt = seniority.firstClientAt ?? wall }
        }
        return seniority
    }
}

extension NodeFacts {
    /// Milliseconds. Nodes that became ready within this time have started together.
    private static let startTolerance: Int64 = 1000

    /// Whether this node came later than the other one, and has either never reached it, or has no clients to lose.
    func isNewcomer(to other: NodeFacts) -> Bool {
        let (own, theirs) = (seniority, other.seniority)
        let readyAt = own.readyAt ?? .max
        if own.neverLinked.contains(other.name), theirs.readyAt ?? .max < readyAt &- Self.startTolerance { return true }
        // The other node would be cut off from the leader before this one had resigned.
        return !sessions.isLeader && own.firstClientAt == nil && theirs.firstClientAt ?? .max < readyAt
    }
}
