import MQTTCodec
import Replication

/// Disconnects the clients that a node cannot serve without the session log's leader. Confined to its shard.
///
/// A node without a leader cannot tell a lost quorum from a partition. In a partition other nodes take over its sessions,
/// queue messages for them and let them expire, so persistent subscribers have to connect elsewhere in time. If the quorum
/// was lost, they could not, and their expiry intervals begin when the leader is back.
final class LeaderLoss {
    private static let reason = "server_unavailable"

    private unowned let holder: SessionHolder
    private unowned let shard: Shard
    /// The epochs of the disconnected sessions; nil while the log is available.
    private var disconnected: [UInt64]?

    init(holder: SessionHolder, shard: Shard) {
        self.holder = holder
        self.shard = shard
    }

    func timerTick(_ state: SessionLogState) {
        if state.contains(.served) { return restartExpiry() }
        if state.contains(.cutOff) {
            for connection in shard.connections where connection.state == .connected {
                connection.close(reason: Self.reason, code: .useAnotherServer)
            }
        }
        if disconnected == nil, state.isSuperset(of: [.unavailable, .hasPeers]) { disconnectSubscribers() }
    }

    private func disconnectSubscribers() {
        let subscribers = holder.sessions.filter { _, session in
            session.isPersistent && session.connection != nil && !session.subscriptions.isEmpty
        }
        for session in subscribers.values {
            session.connection?.close(reason: Self.reason, code: .useAnotherServer)
            session.expiresAt = .max
        }
        disconnected = Array(subscribers.keys)
    }

    private func restartExpiry() {
        for epoch in disconnected.take() ?? [] {
            guard let session = holder.sessions[epoch], session.connection == nil else { continue }
            session.leftAt = shard.context.wall
            holder.save(session)
            shard.sessions.beginExpiry(of: session)
        }
    }
}
