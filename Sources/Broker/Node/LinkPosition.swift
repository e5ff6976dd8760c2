import Buffers
import Mesh

/// A link's position says how far another node has followed this node's routes and retained messages.
package struct LinkPosition: Codable, Sendable {
    let node: String
    let posted, acknowledged: Int
    /// It is true once this node has received the routes and retained messages that the other one had when the link came up.
    let synced: Bool
}

extension BrokerNode {
    /// Waits until the shards have finished their present work, and then posts a mark to each linked node.
    package func markLinks() throws(ShardTimeout) -> [LinkPosition] {
        _ = try collect { [$0.endTick()] }
        guard let links else { return [] }
        return links.mesh.peers.map { peer in
            LinkPosition(
                node: peer.name.text, posted: Int(links.mesh.post(StateBatch.mark.signal, to: peer.slot, lane: .state)),
                acknowledged: Int(links.acknowledgedState.withLock { $0[peer.slot] } ?? 0),
                synced: links.current.withLock { $0.contains(peer.name.text) } && links.retainedSync.hasAnswer(of: peer)
            )
        }
    }
}
