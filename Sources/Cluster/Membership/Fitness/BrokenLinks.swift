/// The pairs of running nodes that cannot exchange messages, and which nodes have to step back so that all others can. Pure.
struct BrokenLinks {
    private let cores: Set<String>
    private let faulty: Set<String>
    private var nodes: [String: NodeFacts] = [:]
    /// By node; symmetric, and without empty sets.
    private var peers: [String: Set<String>] = [:]

    /// A link is broken if both ends miss it, which a dead node does not report, or if a Raft stream loses its messages.
    /// - Parameters:
    ///   - cores: also those without facts.
    ///   - faulty: the nodes that may not serve for another reason.
    init(among facts: [NodeFacts], cores: Set<String>, faulty: Set<String>) {
        self.cores = cores
        self.faulty = faulty
        for node in facts { nodes[node.name] = node }
        for node in facts {
            for name in node.unlinked.union(node.meta.sendsTo).union(node.sessions.sendsTo) {
                guard let other = nodes[name], name != node.name,
                    node.unlinked.contains(name) && other.unlinked.contains(node.name) || node.isUnheard(by: other)
                else { continue }
                peers[node.name, default: []].insert(name)
                peers[name, default: []].insert(node.name)
            }
        }
    }

    /// By node that steps back, the sorted other ends of its broken links.
    var losers: [String: [String]] {
        guard !peers.isEmpty else { return [:] }
        let serving = Set(nodes.values.filter { !$0.verdict.suspended.contains(.serve) }.map(\.name))
        // No newcomer makes way for a node that steps back anyway.
        let chosen = choose(sparing: serving.subtracting(choose(sparing: serving).keys))
        return cores.contains { chosen[$0] == nil && canLead($0) } ? chosen : choose(sparing: [])
    }

    private func canLead(_ core: String) -> Bool {
        guard let node = nodes[core], !faulty.contains(core) else { return false }
        return 2 * cores.subtracting(node.unlinked).subtracting(peers[core] ?? []).count > cores.count
    }

    /// - Parameter spared: the nodes for which their newcomers step back.
    private func choose(sparing spared: Set<String>) -> [String: [String]] {
        var remaining = peers
        var losers: [String: [String]] = [:]
        while let (name, others) = remaining.max(by: { rank($0.key, $0.value, spared) < rank($1.key, $1.value, spared) }
        ) {
            losers[name] = others.sorted()
            remaining[name] = nil
            remaining = remaining.mapValues { $0.subtracting([name]) }.filter { !$0.value.isEmpty }
        }
        return losers
    }

    /// The highest steps back first: a node with another fault, one that is not ready, a newcomer, then the one with more broken
    /// links, one that has stepped back already, the one whose part is smaller, and the later name.
    private func rank(_ name: String, _ others: Set<String>, _ spared: Set<String>) -> (Int, Int, Int, Int, Int, String)
    {
        guard let node = nodes[name] else { preconditionFailure("Only nodes with facts have broken links.") }
        let part = node.sessions.isLeader ? 0 : node.meta.isLeader ? 1 : node.role == .core ? 2 : 3
        let isNewcomer = others.intersection(spared).compactMap { nodes[$0] }.contains { node.isNewcomer(to: $0) }
        let unavailability = faulty.contains(name) ? 2 : node.isOpen ? 0 : 1
        let hasSteppedBack = node.verdict.suspended.contains(.serve)
        return (unavailability, isNewcomer ? 1 : 0, others.count, hasSteppedBack ? 1 : 0, part, name)
    }
}
