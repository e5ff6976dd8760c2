import Buffers
import Dispatcher
package import Mesh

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
        core.attach(mesh: mesh, highWaterMark: highWaterMark, comparisonInterval: comparisonInterval)
        handleExclusives(mesh)
        mesh.handle(.findClient) { [registry] _, clientID, reply in
            reply(.success(registry.find(String(decoding: clientID, as: UTF8.self)) == nil ? [] : [1]))
        }
    }

    /// See ``NanosecondCounter/takeLane(node:after:)``.
    package func takeTimeLane(node: UInt64, after seniors: [UInt64]) {
        core.services.nanoseconds.takeLane(node: node, after: seniors)
    }

    /// The linked cores that have not confirmed that they store this node's retained messages; sorted.
    package var coresLackingRetained: [String] { links?.retainedSync.coresLackingOurs ?? [] }

    /// Whether it has acknowledged messages without a leader, and has not routed them yet.
    package var hasUnroutedMessages: Bool { core.persistence.unrouted?.isEmpty == false }

    /// An excluded node refuses clients, because nothing that it acknowledges would reach its cluster.
    package func setExcluded(_ isExcluded: Bool) { conditions.set([.excluded: isExcluded]) }

    /// Whether this node has reached another one since its start.
    package var hasMetOthers: Bool { links?.hasMetOthers.load(ordering: .relaxed) ?? false }

    /// Waits until this node knows what these others subscribe to. Blocks.
    /// - Parameter deadline: monotonic milliseconds.
    /// - Returns: those that have not told it in time.
    package func awaitRoutes(of nodes: Set<String>, until deadline: Int64) -> Set<String> {
        guard let links else { return [] }
        while true {
            let missing = nodes.subtracting(links.current.withLock { $0 })
            if missing.isEmpty || runtime.now >= deadline { return missing }
            runtime.sleep(milliseconds: 2)
        }
    }

    /// The other nodes that have a session of the client, if this one has none. Blocks for up to a second.
    package func otherNodes(withClient clientID: String) -> [String] {
        guard let mesh = links?.mesh, registry.find(clientID) == nil else { return [] }
        return mesh.callAll(.findClient, Array(clientID.utf8), timeoutMilliseconds: 1000, runtime: runtime).filter {
            $0.value == .success([1])
        }.keys.map(\.text)
    }
}
