import Buffers
import MQTTCodec
import Mesh

/// Everything that outlives a process or spans nodes, as one shard uses it: the session log, and the node's own WAL with
/// its retained messages and rows. [ADR-0031]
///
/// A shard without storage has none. The message path calls it only after it has tested a flag, such as
/// ``Route/storedQoS``. Confined to its shard.
protocol SessionPersistence: OutputHolder, RowStore {
    // MARK: The tick

    /// Handles encoded events of the session log.
    func receive(events: Bytes)
    /// Releases the output whose writes are committed, and updates ``Congestion``.
    func releaseOutput()
    /// Commits this tick's writes.
    func commitTick()
    var hasUncommittedWrites: Bool { get }
    /// Arranges for the WAL to wake the shard.
    func finishTick()
    func timerTick()
    /// The shard has not run for long, so what it knows of the session log may be stale. At the start of a tick.
    func resumeAfterStall()
    /// The shard's loop has ended.
    func close()

    // MARK: Waiting for commits

    /// Whether a QoS 1 or 2 message has to be refused, before anybody has it.
    /// - Parameter route: nil for a delayed message.
    func refuses(on route: Route?, qos: UInt8, isRetained: Bool, hasPayload: Bool, beginsFlow: Bool) -> Bool
    /// Holds the writer's output until the session's changes are committed.
    func hold(_ writer: PacketWriter)
    /// Calls `body` when the shard's writes are committed, or their outcome is unknown.
    func whenCommitted(_ body: @escaping (_ isCommitted: Bool) -> Void)
    /// Runs a task once the broadcasts that are queued so far are in the tick's batch; at once if there are none.
    /// - Parameter ifLost: replaces the task if their outcome, or that of the tick's writes, becomes unknown.
    func afterQueuedBroadcasts(_ task: @escaping () -> Void, ifLost: (() -> Void)?)
    /// The node is stopping, so the queued broadcasts cannot wait for their turn.
    func flushQueuedBroadcasts()
    /// Whether messages are stored instead of refused, and no other node may have taken this one's work over.
    var isWritable: Bool { get }

    // MARK: Sessions

    /// See ``NodeState/admission``.
    var acceptsClients: Bool { get }
    /// Whether other nodes may have a client's session.
    var hasPeers: Bool { get }
    /// Whether other nodes may have taken over this node's sessions without its knowledge.
    var mayHaveLostSessions: Bool { get }
    /// Why a CONNECT cannot have a session at the moment; nil if it can.
    func refusal(of packet: ConnectPacket) -> ReasonCode?
    /// Whether a client that has no session on this node gets a new one without asking the log.
    func mayCreateSession(for packet: ConnectPacket) -> Bool
    /// Asks the log for the client's session. The connection is resumed or refused later.
    func requestSession(for client: any SessionClient, _ packet: ConnectPacket)
    /// Records the connection, and holds the CONNACK of a persistent session.
    /// - Returns: false if a new persistent session cannot be stored.
    func clientEntered(_ session: Session, writer: PacketWriter) -> Bool
    func clientLeft(_ session: Session)
    func saveRecord(of session: Session)
    /// - Returns: false if it cannot be stored.
    func save(_ subscription: Subscription, of session: Session) -> Bool
    /// Submits the shard's writes so far, so that they precede in the session log what other shards submit from now on.
    func submitEarly()
    func forget(_ subscription: Subscription, of session: Session)
    /// Deletes an ending session.
    func delete(_ session: Session)
    /// Runs a task at once, or if other nodes may have taken the session over, when it is known that they have not.
    func ifStillHeld(_ session: Session, run task: @escaping () -> Void)
    /// Whether the node from which an offline session was taken may still be sending to its client.
    func mayBeServedElsewhere(_ session: Session) -> Bool
    func willLeaveShard(_ session: Session)
    func didEnterShard(_ session: Session)

    // MARK: Outbound messages of persistent sessions

    /// Queues a message for the persistent sessions that subscribe to its topic, or for a persistent member of a group.
    func publish(_ message: MessageView, group: SharedGroup?) -> StorageEffect
    /// Stores a message for the persistent sessions that the node has not heard of. See ``Congestion/routesLater``.
    func routeLater(_ message: MessageView) -> StorageEffect
    /// Gives an offline session's queued messages of shared groups to the groups' online members, in later ticks.
    func passOnSharedBacklog(of session: Session)
    /// Sends queued messages while the client has room.
    func sendQueued(of session: Session, to writer: PacketWriter)
    /// Takes a message of an earlier connection off the resend list, since the client has acknowledged it.
    /// - Returns: its position; nil if there is none with that identifier and QoS.
    func takeUnsent(_ identifier: UInt16, qos: UInt8, of session: Session) -> UInt64?
    /// PUBACK, or PUBREC with an error.
    func acknowledged(position: UInt64, of session: Session)
    /// PUBREC.
    func received(_ identifier: UInt16, position: UInt64, of session: Session)
    /// PUBCOMP.
    func completed(_ identifier: UInt16, of session: Session)

    // MARK: Inbound messages

    /// Ties what is published next to a persistent session's QoS 2 flow, until ``finishPublish(_:_:of:writer:)`` or
    /// ``endInboundFlow(_:of:)``. [MQTT-4.3.3-10]
    /// - Parameter message: gets its earlier id if it is resent and its rows survived a crash.
    func beginInboundFlow(_ identifier: UInt16, for message: inout MessageView, of session: Session)
    /// Records the QoS 2 flow, and holds the acknowledgement until the message is committed. The acknowledgement of a
    /// message with ``StorageEffect/queued`` is the caller's to hold.
    /// - Returns: false if the message was not stored and must be refused.
    func finishPublish(_ packet: PublishView, _ storage: StorageEffect, of session: Session, writer: PacketWriter)
        -> Bool
    /// The epoch of the session whose QoS 2 message is being published, if another node can take that session over and get
    /// the message again; otherwise 0. The session log applies the message's effects only under that epoch.
    var requiredEpoch: UInt64 { get }
    /// PUBREL, its timeout, or the message was refused.
    func endInboundFlow(_ identifier: UInt16, of session: Session)

    // MARK: Retained and delayed messages

    /// Called under the lock of the ``RetainedStore``, like the next two, so that the WAL has the same order.
    func save(retained message: Message, stamp: RetainedStamp) -> StorageEffect
    func deleteRetained(_ topic: Bytes, stamp: RetainedStamp?, existed: Bool) -> StorageEffect
    func deleteTombstone(_ topic: Bytes) -> StorageEffect
    /// Has the cores store a retained message, or the deletion if there is none.
    func replicate(retained message: MessageView?, topic: Bytes, _ stamp: RetainedStamp) -> StorageEffect
    func save(delayed: DelayedMessage) -> StorageEffect
    func deleteDelayed(_ id: MessageID)
    /// Deletes a due message that `publish` publishes, so that the deletion is not committed before its effects.
    /// - Parameter publish: returns nil if it drops the message.
    /// - Returns: false if there was no room for its effects, so that it is not deleted.
    func takeDelayed(_ id: MessageID, publish: () -> StorageEffect?) -> Bool
}

extension SessionPersistence {
    /// Runs a task in the batch that has the last of these effects.
    func after(_ effects: StorageEffect, run task: @escaping () -> Void, ifLost: (() -> Void)? = nil) {
        if effects.contains(.queued) { afterQueuedBroadcasts(task, ifLost: ifLost) } else { task() }
    }

    /// Calls `body` when these effects and the shard's writes are committed, or their outcome is unknown.
    func whenCommitted(_ effects: StorageEffect, _ body: @escaping (_ isCommitted: Bool) -> Void) {
        after(effects, run: { self.whenCommitted(body) }, ifLost: { body(false) })
    }
}
