import Buffers

/// Everything that outlives a process or spans nodes, as one shard uses it: the session log, and the node's own WAL with
/// its retained messages and rows. ``Shard`` gives each component the roles that it calls. [ADR-0028] [ADR-0031]
///
/// A shard without storage has none. The message path calls a role only after it has tested a flag, such as
/// ``Route/storedQoS``. All roles are confined to their shard.
struct PersistenceRoles {
    let lifecycle: any PersistenceLifecycle
    let committer: any TickCommitting
    let commits: any CommitOrdering
    let status: any StorageStatus
    let grants: any SessionGranting
    let records: any SessionRecording
    let ownership: any SessionOwnership
    let presence: any PresenceOrdering
    let queues: any MessageQueuing
    let sender: any QueueSending
    let sharedBacklogs: any SharedBacklogMoving
    let acknowledgements: any AcknowledgementRecording
    let inboundFlows: any InboundFlowRecording
    let retained: any RetainedRecording
    let delayed: any DelayedRecording
    let rows: any RowStore
}

/// The events of a shard's loop that its persistence follows.
protocol PersistenceLifecycle: AnyObject {
    /// Handles encoded events of the session log.
    func receive(events: Bytes)
    /// Arranges for the WAL to wake the shard.
    func finishTick()
    func timerTick()
    /// The shard has not run for long, so what it knows of the session log may be stale. At the start of a tick.
    func resumeAfterStall()
    /// The node is stopping, so the queued broadcasts cannot wait for their turn.
    func flushQueuedBroadcasts()
    /// The shard's loop has ended.
    func close()
}

/// What the storage can take at the moment.
protocol StorageStatus: AnyObject {
    /// Whether a QoS 1 or 2 message has to be refused, before anybody has it.
    /// - Parameter route: nil for a delayed message.
    func refuses(on route: Route?, qos: UInt8, isRetained: Bool, hasPayload: Bool, beginsFlow: Bool) -> Bool
    /// Whether messages are stored instead of refused, and no other node may have taken this one's work over.
    var isWritable: Bool { get }
    /// See ``NodeState/admission``.
    var acceptsClients: Bool { get }
    /// Whether other nodes may have a client's session.
    var hasPeers: Bool { get }
}
