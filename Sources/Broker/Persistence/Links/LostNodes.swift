import Mesh

/// Remembers for a while the nodes whose links have gone down. Thread-safe. [ADR-0012]
///
/// Such a node may still serve clients, until it or this node stops being ready. Its routes stay in the router meanwhile,
/// unreachable, so that the messages that its subscribers miss are counted. Its retained messages come by way of other nodes.
final class LostNodes: Sendable {
    /// Milliseconds between two comparisons of the retained messages.
    private static let comparisonInterval: Int64 = 5000
    /// A node is forgotten with the last of them.
    private static let comparisons = 3

    private struct Lost {
        let node: RemoteNode
        var routes: PeerRoutes
        /// Monotonic milliseconds.
        var nextComparison: Int64
        var comparisonsLeft = LostNodes.comparisons
    }

    private let router: Router
    /// By slot. Routes are removed under the lock, so that a node's new routes follow the removal of its old ones.
    private let nodes = Guarded<[Int: Lost]>([:])

    init(router: Router) { self.router = router }

    func add(_ node: RemoteNode, routes: PeerRoutes, now: Int64) {
        nodes.withLock { nodes in
            assert(nodes[node.slot] == nil, "A node comes up before it goes down again.")
            nodes[node.slot] = Lost(node: node, routes: routes, nextComparison: now + Self.comparisonInterval)
        }
    }

    /// Call it before the slot is reachable again.
    func forget(_ slot: Int) { nodes.withLock { forget(slot, in: &$0) } }

    /// Call it twice a second.
    /// - Returns: whether the retained messages are to be compared with the remaining nodes.
    func timerTick(now: Int64) -> Bool {
        nodes.withLock { nodes in
            let due = nodes.filter { now >= $0.value.nextComparison }.keys.sorted()
            for slot in due {
                nodes[slot]?.nextComparison = now + Self.comparisonInterval
                nodes[slot]?.comparisonsLeft -= 1
                if nodes[slot]?.comparisonsLeft == 0 { forget(slot, in: &nodes) }
            }
            return !due.isEmpty
        }
    }

    private func forget(_ slot: Int, in nodes: inout [Int: Lost]) {
        guard var lost = nodes.removeValue(forKey: slot) else { return }
        router.apply(lost.routes.drop(), from: lost.node)
    }
}
