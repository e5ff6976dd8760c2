import Cluster
import MQTTCodec
import Topics

/// Exclusive filters that clients of two nodes have, as after a time in which these did not see each other. [ADR-0019]
extension SessionLinks: ExclusivePeers {
    var exclusive: ExclusiveTable { node.router.exclusive }

    func post(_ message: ExclusiveMessage, to slot: Int) -> Bool {
        mesh.post(message.batch, to: slot, lane: .sessions) != 0
    }

    /// Another node's client had the filter first: the subscription here ends. So does the connection, since nothing else tells a client
    /// that it has to ask again.
    func end(_ hold: ExclusiveHold, for holder: ByteString) {
        guard let (session, owner) = node.registry.find(hold.client.text) else { return }
        node.shards[owner].execute { [self] shard in
            guard shard.sessions.isSettled(session) else {
                // It changes shards or nodes, or is just ending.
                shard.links?.later(50) { _ in self.end(hold, for: holder) }
                return
            }
            let filter = ExclusiveFilter.text(hold.filter.text)
            // It may have got the filter anew meanwhile.
            guard let subscription = session.subscriptions[ByteString(filter)], !exclusive.has(subscription) else {
                return
            }
            shard.sessions.end(subscription, of: session)
            shard.lines.log(
                .warning, "An exclusive subscription has ended: a client of another node had it first.",
                metadata: [
                    "client.id": "\(session.clientID.escaped)", "mqtt.filter": "\(filter.escaped)",
                    "holder.id": "\(holder.text.escaped)",
                ])
            session.connection?.close(reason: ReasonCode.quotaExceeded.eventName, code: .quotaExceeded)
        }
    }
}
