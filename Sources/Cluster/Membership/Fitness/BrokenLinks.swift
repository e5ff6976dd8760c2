/// The pairs of running nodes that cannot exchange messages, and which nodes have to step back so that all others can. Pure.
struct BrokenLinks {
    private let faulty: Set<String>
    private var nodes: [String: NodeFacts] = [:]
    /// By node; symmetric, and without empty sets.
    private var peers: [String: Set<String>] = [:]

    /// A link is broken if both ends miss it, which a dead node does not report, or if a Raft stream loses its messages.
    /// - Parameter faulty: the nodes that may not serve for another reason.
    init(among facts: [NodeFacts], faulty: Set<String>) {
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
        var remaining = peers
        var losers: [String: [String]] = [:]
        while let (name, others) = remaining.max(by: { rank($0.key, $0.value.count) < rank($1.key, $1.value.count) }) {
            losers[name] = others.sorted()
            remaining[name] = nil
            remaining = remaining.mapValues { $0.subtracting([name]) }.filter { !$0.value.isEmpty }
        }
        return losers
    }

    /// The highest steps back first: a node with another fault, one that is not ready, then the one with more broken links, one that has
    /// stepped back already, the one whose part is smaller, and the later name.
    private func rank(_ name: String, _ brokenLinks: Int) -> (Int, Int, Int, Int, String) {
        guard let node = nodes[name] else { preconditionFailure("Only nodes with facts have broken links.") }
        let part = node.sessions.isLeader ? 0 : node.meta.isLeader ? 1 : node.role == .core ? 2 : 3
        let unavailability = faulty.contains(name) ? 2 : node.isOpen ? 0 : 1
        return (unavailability, brokenLinks, node.verdict.suspended.contains(.serve) ? 1 : 0, part, name)
    }
}
