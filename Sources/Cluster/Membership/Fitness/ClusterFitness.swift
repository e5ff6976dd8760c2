package import Mesh

/// What one node may do, and why not.
package struct Fitness: Sendable, Equatable {
    package let facts: NodeFacts
    /// What the facts show at this moment.
    package let faults: [Fault]
    /// The duties that other nodes can take over.
    package let replaceable: Duties

    /// With those that the node still acts on.
    package var reasons: [Fault] {
        faults + facts.verdict.faults.filter { fault in !faults.contains { $0.kind == fault.kind } }
    }

    package var mayVote: Bool { !reasons.duties.contains(.vote) }
}

/// Decides from the nodes' facts which of them may serve, vote, lead and hold leases. Pure: nodes with the same facts come
/// to the same result. A node without facts is not judged, is no reason to judge another, and replaces none. [ADR-0036]
package struct ClusterFitness: Sendable, Equatable {
    private static let maxClockSkew: UInt64 = 15_000

    package private(set) var nodes: [String: Fitness] = [:]
    /// The cores without a fault whose session store is current; sorted.
    package private(set) var fitCores: [String] = []

    package init() {}

    /// - Parameter members: the roles of all members, also of those without facts.
    package init(_ facts: [NodeFacts], members: [String: NodeRole], timeouts: ClusterTimeouts) {
        var faults: [String: [Fault]] = [:]
        for node in facts { faults[node.name] = Self.faults(of: node, members: members, timeouts) }
        // Being cut off is a result of broken links, so it does not decide which end steps back.
        let faulty = faults.filter { $0.value.contains { $0.kind != .cutOff && $0.kind.duties.contains(.serve) } }
        let cores = Set(members.filter { $0.value == .core }.keys)
        let links = BrokenLinks(among: facts.filter(\.isMember), cores: cores, faulty: Set(faulty.keys))
        for (name, peers) in links.losers {
            faults[name]?.append(Fault(.unlinked, peers.joined(separator: ", ")))
        }
        let fit = facts.filter { $0.isMember && faults[$0.name] == [] && $0.verdict == FitnessVerdict() }
        fitCores = fit.filter { $0.role == .core && $0.sessions.applied != nil }.map(\.name).sorted()
        for node in facts {
            nodes[node.name] = Fitness(
                facts: node, faults: faults[node.name] ?? [], replaceable: replaceableDuties(of: node, by: fit))
        }
    }

    /// Nil if the node's facts are unknown.
    package subscript(name: String) -> Fitness? { nodes[name] }

    /// Some member is reached by one node and not by another, so it is running.
    package var hasBrokenLinks: Bool {
        let all = nodes.values.map(\.facts).filter(\.isMember)
        return Set(all.flatMap(\.unlinked)).contains { name in all.contains { !$0.unlinked.contains(name) } }
    }

    /// The members that a node's messages do not reach, and those whose messages do not reach it; sorted.
    package func missingLinks(of node: NodeFacts) -> (outbound: [String], inbound: [String]) {
        let others = nodes.values.map(\.facts)
        return (
            node.unlinked.union(others.filter(node.isUnheard).map(\.name)).sorted(),
            node.unlinked.union(others.filter { $0.isUnheard(by: node) }.map(\.name)).sorted()
        )
    }

    private func replaceableDuties(of node: NodeFacts, by fit: [NodeFacts]) -> Duties {
        guard node.isMember, fitCores.contains(where: { $0 != node.name }) else { return [] }
        // A node does not step back while the others are slow too, and does not return for an election.
        let isBack = node.verdict.suspended.contains(.serve)
        let isServed = fit.contains {
            $0.name != node.name && $0.isOpen && ($0.service == .prompt || $0.service == .waiting && isBack)
        }
        return isServed ? [.serve, .lead, .lease] : [.lead, .lease]
    }

    /// Those that need no other node's facts.
    private static func faults(of node: NodeFacts, members: [String: NodeRole], _ timeouts: ClusterTimeouts) -> [Fault]
    {
        var faults: [Fault] = []
        switch node.disk.state {
        case .ok: break
        case .stalled: faults.append(Fault(.diskStalled, node.disk.detail))
        case .full: faults.append(Fault(.diskFull))
        case .failed: faults.append(Fault(.diskFailed, node.disk.detail))
        }
        // A stalled disk is the likely cause, and has the better remedy.
        if node.hasStalledShard, node.disk.state != .stalled { faults.append(Fault(.stalled)) }
        guard node.isMember else { return faults }
        if node.service == .cutOff { faults.append(Fault(.cutOff)) }
        if node.meta.stuckMilliseconds >= timeouts.stall || node.meta.behindMilliseconds >= timeouts.lag {
            faults.append(Fault(.stale, "rules, settings and users"))
        } else if node.sessions.stuckMilliseconds >= timeouts.stall {
            faults.append(Fault(.stale, "sessions"))
        }
        if node.sessions.behindMilliseconds >= timeouts.lag { faults.append(Fault(.lagging)) }
        if let skew = node.clockSkewMilliseconds, skew.magnitude >= maxClockSkew {
            faults.append(Fault(.clock, "\((skew.magnitude + 500) / 1000) s \(skew > 0 ? "ahead" : "behind")"))
        }
        if isIsolated(node, members: members) { faults.append(Fault(.isolated)) }
        return faults
    }

    /// The silent nodes could have a quorum.
    private static func isIsolated(_ node: NodeFacts, members: [String: NodeRole]) -> Bool {
        guard node.service == .refusing, !node.silent.isEmpty else { return false }
        let silentCores = node.silent.count { members[$0] == .core }
        return 2 * silentCores > members.values.count { $0 == .core }
    }
}
