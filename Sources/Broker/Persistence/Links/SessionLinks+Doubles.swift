import Cluster
import Topics

/// Clients that have sessions on two nodes, as after a time in which these did not see each other: one takes the other in.
extension SessionLinks {
    /// Of two clients on two nodes whose identifiers have one hash: then they are known not to be the same.
    private static let mostLooks = 20

    /// Has the shards say what they know of clients that other nodes have, too. Twice a second.
    func lookAtSuspects() {
        let suspects = state.withLock { state in
            let before = state.suspects
            state.suspects = before.filter { $0.value < Self.mostLooks && state.takeovers.isDouble($0.key) }
                .mapValues { $0 + 1 }
            return Set(state.suspects.keys)
        }
        if !suspects.isEmpty { for shard in node.shards { shard.execute { $0.compare(suspects) } } }
    }

    /// Whether a client with a session here may have another one: a node says so, or has not said yet.
    func mayHaveOther(_ clientID: String) -> Bool {
        if let links = node.links, links.away.load(ordering: .relaxed) != 0 { return true }
        return state.withLock { state in
            state.takeovers.isDouble(ClientDirectory.hash(clientID))
                || state.takeovers.reachable.contains { !state.takeovers.directory.isComplete(of: $0) }
        }
    }

    /// A session here has one of the same client on other nodes: the better one of each two takes the other in.
    func compare(_ clientID: String, _ hash: UInt64, time: UInt64, isOnline: Bool) {
        let message = TakeoverMessage.compare(client: ByteString(clientID), time: time, isOnline: isOnline)
        state.withLock { state in
            for slot in state.takeovers.reachable
            where state.takeovers.directory.nodes(with: hash) & 1 << UInt64(slot) != 0 {
                _ = mesh.post(message.batch, to: slot, lane: .sessions)
            }
        }
    }

    func compared(_ client: ByteString, time: UInt64, isOnline: Bool, with peer: MeshPeer) {
        guard let (session, owner) = node.registry.find(client.text) else { return }
        // One client it is, and no two whose identifiers have one hash: looked at until there is one session.
        state.withLock { $0.suspects[ClientDirectory.hash(client.text)] = 0 }
        node.shards[owner].execute { [self] shard in
            guard shard.sessions.isSettled(session) else { return }
            let isOnlineHere = session.connection != nil
            let isBetter =
                isOnlineHere == isOnline
                ? (session.claimedAt, node.name) > (time, peer.name.text) : isOnlineHere
            if isBetter {
                decide { $0.takeovers.merge(client, owner: session.owner, time: session.claimedAt, with: peer.slot) }
            }
        }
    }
}
