import Buffers
import Mesh
import MQTTCodec

/// Puts messages into the queues of persistent sessions.
protocol MessageQueuing: AnyObject {
    /// Queues a message for the persistent sessions that subscribe to its topic, or for a persistent member of a group.
    func publish(_ message: MessageView, group: SharedGroup?) -> StorageEffect
    /// Stores a message for the persistent sessions that the node has not heard of. See ``Congestion/routesLater``.
    func routeLater(_ message: MessageView) -> StorageEffect
}

/// Sends a persistent session's queue to its client.
protocol QueueSending: AnyObject {
    /// Sends queued messages while the client has room.
    func sendQueued(of session: Session, to writer: PacketWriter)
}

/// Moves messages between the queues of the members of shared groups.
protocol SharedBacklogMoving: AnyObject {
    /// Gives an offline session's queued messages of shared groups to the groups' online members, in later ticks.
    func passOnSharedBacklog(of session: Session)
}

/// Records how a persistent session's client acknowledges outbound messages.
protocol AcknowledgementRecording: AnyObject {
    /// Takes a message of an earlier connection off the resend list, since the client has acknowledged it.
    /// - Returns: its position; nil if there is none with that identifier and QoS.
    func takeUnsent(_ identifier: UInt16, qos: UInt8, of session: Session) -> UInt64?
    /// PUBACK, or PUBREC with an error.
    func acknowledged(position: UInt64, of session: Session)
    /// PUBREC.
    func received(_ identifier: UInt16, position: UInt64, of session: Session)
    /// PUBCOMP.
    func completed(_ identifier: UInt16, of session: Session)
}

/// Commits a client's PUBLISH together with its QoS 2 flow.
protocol InboundFlowRecording: AnyObject {
    /// Ties what is published next to a persistent session's QoS 2 flow, until ``finishPublish(_:_:of:writer:)`` or
    /// ``endInboundFlow(_:of:)``. [MQTT-4.3.3-10]
    /// - Parameter message: gets its earlier id if it is resent and its rows survived a crash.
    func beginInboundFlow(_ identifier: UInt16, for message: inout MessageView, of session: Session)
    /// Records the QoS 2 flow, and holds the acknowledgement until the message is committed. The acknowledgement of a
    /// message with ``StorageEffect/queued`` is the caller's to hold.
    /// - Returns: false if the message was not stored and must be refused.
    func finishPublish(_ packet: PublishView, _ storage: StorageEffect, of session: Session, writer: PacketWriter)
        -> Bool
    /// PUBREL, its timeout, or the message was refused.
    func endInboundFlow(_ identifier: UInt16, of session: Session)
}

/// Writes retained messages to the node's own WAL and to the session log.
protocol RetainedRecording: AnyObject {
    /// Called under the lock of the ``RetainedStore``, like the next two, so that the WAL has the same order.
    func save(retained message: Message, stamp: RetainedStamp) -> StorageEffect
    func deleteRetained(_ topic: Bytes, stamp: RetainedStamp?, existed: Bool) -> StorageEffect
    func deleteTombstone(_ topic: Bytes) -> StorageEffect
    /// Has the cores store a retained message, or the deletion if there is none.
    func replicate(retained message: MessageView?, topic: Bytes, _ stamp: RetainedStamp) -> StorageEffect
}

/// Writes delayed messages to the session log.
protocol DelayedRecording: AnyObject {
    /// The epoch of the session whose QoS 2 message is being published, if another node can take that session over and get
    /// the message again; otherwise 0. The session log applies the message's effects only under that epoch.
    var requiredEpoch: UInt64 { get }
    func save(delayed: DelayedMessage) -> StorageEffect
    func deleteDelayed(_ id: MessageID)
    /// Deletes a due message that `publish` publishes, so that the deletion is not committed before its effects.
    /// - Parameter publish: returns nil if it drops the message.
    /// - Returns: false if there was no room for its effects, so that it is not deleted.
    func takeDelayed(_ id: MessageID, publish: () -> StorageEffect?) -> Bool
}
