import MQTTCodec
import Replication

/// Disconnects the clients that a node cannot serve without the session log's leader, or while it is unfit. Confined to its shard.
///
/// A node without a leader cannot tell a lost quorum from a partition. In a partition other nodes take over its sessions,
/// queue messages for them and let them expire, so persistent subscribers have to connect elsewhere in time. If the quorum
/// was lost, they could not, and their expiry intervals begin when the leader is back.
final class LeaderLoss {
    static let reason = "server_unavailable"
    /// Timer ticks for which an unfit node waits to be fenced, so that other nodes publish its clients' wills.
    private static let fenceTicks = 1

    private let context: ShardContext
    private let holder: SessionHolder
    private let sessions: SessionTable
    private let connections: ConnectionTable
    /// The epochs of the disconnected sessions; nil while the log is available.
    private var disconnected: [UInt64]?
    private var unfitTicks = 0

    init(holder: SessionHolder, sessions: SessionTable, connections: ConnectionTable, context: ShardContext) {
        (self.holder, self.sessions, self.connections, self.context) = (holder, sessions, connections, context)
    }

    func timerTick(_ state: SessionLogState, isUnfit: Bool) {
        unfitTicks = isUnfit ? unfitTicks + 1 : 0
        if state.mode == .cutOff || unfitTicks > Self.fenceTicks {
            for connection in connections.all where connection.state == .connected {
                connection.close(reason: Self.reason, code: .useAnotherServer)
            }
        }
        if state.isServed { return restartExpiry() }
        if disconnected == nil, state.isUnavailable, state.hasPeers { disconnectSubscribers() }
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
            session.leftAt = context.wall
            holder.save(session)
            sessions.beginExpiry(of: session)
        }
    }
}
