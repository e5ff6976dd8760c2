import NodeConfig
package import Replication
import RowQueue

extension BrokerNode {
    /// Counts the persistent sessions' queued messages. Blocks; not for a shard's thread.
    /// - Returns: nil if this node has no current copy of the sessions.
    package func sessionBacklog() -> SessionBacklog? {
        guard let sessionLog else { return SessionBacklog() }
        let limits = (adoptedZone.withLock { $0 } ?? settings).queueLimits
        return SessionBacklog(
            of: sessionLog, room: core.queues.budget.sessionRoom,
            limit: Room(bytes: limits.bytes, entries: limits.messages)
        ) { StoredMessageCodec.decode($0)?.traits.receivedAt }
    }
}
