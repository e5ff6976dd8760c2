package import Buffers
package import Sessions
package import Storage

/// The broker, as the session log sees it. Called from any thread; no call may block unless it says so.
package protocol SessionLogDelegate: AnyObject, Sendable {
    var shardCount: Int { get }
    /// Bytes in the fullest shard's mailbox.
    var backlog: Int { get }
    /// A rule wants the messages that full queues drop.
    var wantsDroppedMessages: Bool { get }

    /// The node has not received all retained messages since it joined or started.
    var lacksRetained: Bool { get }
    /// The messages in memory are near their limit.
    var isMemoryFull: Bool { get }
    /// Whether the shards need ``ShardEvent/members(group:_:)``. Constant.
    var wantsGroupMembers: Bool { get }

    /// Passes encoded ``ShardEvent``s to a shard, in order. Calls come one at a time, like those of the next two.
    /// - Parameter isUrgent: false if they need not wake the shard.
    func deliver(_ events: Bytes, to shard: Int, isUrgent: Bool)
    func setFilters(_ changes: [(key: FilterKey, isPresent: Bool)])
    /// The node was fenced; precedes the shards' events.
    func dropDelayedMessages()
    /// ``SessionLogClient/state`` has changed. Must not call the client, like the next.
    func stateChanged(to state: SessionLogState)
    /// The node is joining another cluster, or has left one.
    func clusterChanged(hasLeft: Bool)

    /// Applies a committed change of the retained messages. On every core, in the log's turns. Must not block.
    func mergeRetained(_ change: Bytes)
    /// Blocks until the merged changes are on disk.
    func syncRetained() throws(StorageError)
    /// Whether a queued message has that id.
    func isMessage(_ body: Bytes, id: Bytes) -> Bool

    func report(_ event: StorageEvent)
    func report(_ findings: [Finding])
    /// The Raft log cannot be opened, because it is damaged or lacks entries.
    /// - Parameter reason: with the file and the next step.
    func reportDamagedRaftLog(_ reason: String)
}
