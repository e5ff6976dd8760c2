package import Cluster
import Glibc

extension BrokerNode {
    /// Has this node exchange routes, messages and retained topics with the nodes that the mesh reaches.
    ///
    /// Before ``start(_:accepts:)``, from which on the other nodes hear of this one's subscriptions. The mesh ends before
    /// ``stop()``.
    ///
    /// - Parameters:
    ///   - highWaterMark: bytes towards one node at which publishers are no longer read from.
    ///   - comparisonInterval: milliseconds between comparisons of the routes' hashes.
    package func attach(
        mesh: any MeshLinks, highWaterMark: Int? = nil, comparisonInterval: Int64 = 30_000
    ) {
        let links = NodeLinks(
            mesh: mesh, node: persistence, highWaterMark: highWaterMark ?? type(of: mesh).highWaterMark,
            comparisonInterval: comparisonInterval)
        persistence.links = links
        router.links = links
        router.exclusive.links = links.sessions
        retained.replicate(origin: withBytes(name) { topicHash($0) })
        links.handleRouteHash()
        handleExclusives(mesh)
    }

    /// Whether clients are let in: in a cluster only when the other nodes have been heard, or waited for.
    package var letsClientsIn: Bool { persistence.letsClientsIn }

    /// Whether this node has reached another one since its start.
    package var hasMetOthers: Bool { links?.hasMetOthers.load(ordering: .relaxed) ?? false }

    /// Waits until this node knows what these others subscribe to, and which clients they have: before that, it would acknowledge
    /// messages that their persistent sessions miss, and give clients new sessions in place of their own. Blocks.
    /// - Returns: those that have not told it in time.
    package func awaitRoutes(of nodes: Set<String>, until deadline: ContinuousClock.Instant) -> Set<String> {
        guard let links else { return [] }
        while true {
            let missing = nodes.subtracting(links.current.withLock { $0 }.intersection(links.sessions.completeNodes))
            if missing.isEmpty || ContinuousClock.now >= deadline { return missing }
            usleep(2000)
        }
    }

    /// Names of other nodes that seem to have a session of the client: they tell each other by hashes.
    package func otherNodes(withClient clientID: String) -> [String] {
        links?.sessions.nodes(withClient: clientID) ?? []
    }

    /// Has another node take a client's session over, with all that is in it, as if the client had connected there. Its connection here
    /// ends. Who wants to send a client elsewhere calls ``redirect(_:_:)`` first: the session follows the client by itself, and this
    /// is for those that do not come back. From any thread; returns before it has gone: ``clients`` tells.
    /// - Returns: false when that node can't be reached.
    package func moveSession(of clientID: String, to node: String) -> Bool {
        links?.sessions.invite(clientID, to: NodeName(node)) ?? false
    }
}
