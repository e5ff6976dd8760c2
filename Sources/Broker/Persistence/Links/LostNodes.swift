import Mesh

/// Remembers for a while the nodes whose links have gone down. Thread-safe. [ADR-0012]
///
/// Such a node may still serve clients, until it or this node stops being ready. Its routes stay in the router meanwhile,
/// unreachable, so that its subscribers' messages are held or counted. Its retained messages come by way of other nodes.
final class LostNodes: Sendable {
    /// Milliseconds between two comparisons of the retained messages.
    private static let comparisonInterval: Int64 = 5000
    /// Milliseconds for which a node is remembered, unless messages are held for it.
    static let standardDuration: Int64 = 15_000

    private struct Lost {
        let node: RemoteNode
        var routes: PeerRoutes
        /// Monotonic milliseconds.
        var nextComparison: Int64
        /// It is forgotten with the first comparison from then on.
        let expiresAt: Int64
    }

    private let router: Router
    /// By slot. Routes are removed under the lock, so that a node's new routes follow the removal of its old ones.
    private let nodes = Guarded<[Int: Lost]>([:])

    init(router: Router) { self.router = router }

    func add(_ node: RemoteNode, routes: PeerRoutes, now: Int64, duration: Int64) {
        nodes.withLock { nodes in
            assert(nodes[node.slot] == nil, "A node comes up before it goes down again.")
            nodes[node.slot] = Lost(
                node: node, routes: routes, nextComparison: now + Self.comparisonInterval, expiresAt: now + duration)
        }
    }

    /// Call it before the slot is reachable again.
    func forget(_ slot: Int) { nodes.withLock { forget(slot, in: &$0) } }

    /// For a node that has returned. The routes stay in the router.
    func takeRoutes(of slot: Int) -> PeerRoutes? { nodes.withLock { $0.removeValue(forKey: slot)?.routes } }

    /// Call it twice a second.
    /// - Returns: whether the retained messages are to be compared with the remaining nodes.
    func timerTick(now: Int64) -> Bool {
        nodes.withLock { nodes in
            let due = nodes.filter { now >= $0.value.nextComparison }.keys.sorted()
            for slot in due {
                nodes[slot]?.nextComparison = now + Self.comparisonInterval
                if now >= nodes[slot]?.expiresAt ?? .max { forget(slot, in: &nodes) }
            }
            return !due.isEmpty
        }
    }

    private func forget(_ slot: Int, in nodes: inout [Int: Lost]) {
        guard var lost = nodes.removeValue(forKey: slot) else { return }
        router.apply(lost.routes.drop(), from: lost.node)
    }
}
