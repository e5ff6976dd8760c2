import Cluster
import MQTTCodec
import Topics

/// Clients that connect here and may have sessions on other nodes.
extension SessionLinks {
    /// A connection that waits for its client's session.
    struct Waiting {
        var shard: Int
        var connection: any SessionClient
        var packet: ConnectPacket
        /// Monotonic milliseconds.
        var since: Int64
    }

    /// Milliseconds that a client waits for its session. A node that is silent is down after three seconds; beyond that something is
    /// wrong, or the session is very large.
    private static let patience: Int64 = 8000

    /// Whether no other node has a session of the client, or asks for it.
    func isFree(_ clientID: String) -> Bool {
        let (client, hash) = (ByteString(clientID), ClientDirectory.hash(clientID))
        return state.withLock { $0.takeovers.isFree(client, hash) }
    }

    /// Whether a client may have its session at once. Otherwise other nodes are asked, and the connection waits.
    func admits(_ connection: any SessionClient, _ packet: ConnectPacket, on shard: PersistentShard) -> Bool {
        let client = ByteString(packet.clientID)
        let hash = ClientDirectory.hash(packet.clientID)
        var isFree = false
        decide { state in
            lookAtClock(shard.now, &state)
            if state.takeovers.isFree(client, hash) {
                isFree = true
                return []
            }
            state.lastTicket += 1
            state.waiting[state.lastTicket] = Waiting(
                shard: shard.index, connection: connection, packet: packet, since: shard.now)
            let connect = TakeoverStateMachine.Connect(
                ticket: state.lastTicket, owner: connection.owner,
                purpose: packet.cleanStart ? .cleanStart : .connect,
                time: HybridClock.reading(wall: shard.wall))
            return state.takeovers.connect(client, connect)
        }
        return isFree
    }

    func admit(_ client: ByteString, _ ticket: UInt64) {
        guard let waiting = state.withLock({ $0.waiting.removeValue(forKey: ticket) }) else {
            decide { $0.takeovers.admitted(client) }
            return
        }
        nonisolated(unsafe) let connection = waiting.connection  // comes back to its shard
        let packet = waiting.packet
        node.shards[waiting.shard].execute { [self] shard in
            if connection.isAwaitingSession { shard.core.opener.openLocally(for: connection, packet: packet) }
            decide { $0.takeovers.admitted(client) }
        }
    }

    func refuse(_ ticket: UInt64, isOtherUser: Bool) {
        answer(ticket) { connection, packet in
            if isOtherUser { connection.refuseSession(packet) } else { connection.refuse(.quotaExceeded, packet) }
        }
    }

    /// A later connection of the client has won.
    func end(_ ticket: UInt64) {
        answer(ticket) { connection, _ in connection.close(reason: "takenover", code: .sessionTakenOver) }
    }

    /// Twice a second: who has waited too long for other nodes hears so, and may try again.
    func refuseOverdue(now: Int64) {
        let overdue = state.withLock { $0.waiting.filter { now - $0.value.since > Self.patience } }
        for (ticket, waiting) in overdue {
            let clientID = waiting.packet.clientID
            node.lines.log(
                .warning, "A client's session did not come from another node in time; the client is refused.",
                metadata: ["client.id": "\(clientID.escaped)"])
            answer(ticket) { connection, packet in connection.refuse(.serverUnavailable, packet) }
            decide { $0.takeovers.giveUp(ByteString(clientID), ticket: ticket) }
        }
    }

    private func answer(_ ticket: UInt64, _ body: @escaping @Sendable (any SessionClient, ConnectPacket) -> Void) {
        guard let waiting = state.withLock({ $0.waiting.removeValue(forKey: ticket) }) else { return }
        nonisolated(unsafe) let connection = waiting.connection  // comes back to its shard
        let packet = waiting.packet
        node.shards[waiting.shard].execute { _ in
            if connection.isAwaitingSession { body(connection, packet) }
        }
    }
}
