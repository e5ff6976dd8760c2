import Buffers
import Cluster
import MQTTCodec

/// Everything that outlives a process or spans nodes, as one shard uses it: persistent sessions, their migration between
/// nodes, and the stored copies of retained and delayed messages.
///
/// A shard without storage and without a cluster has none. The message path calls it only after it has tested a flag or a
/// mask, such as ``Session/persisted`` or ``Route/storedShards``. Confined to its shard.
protocol SessionPersistence: OutputHolder, RowStore {
    // MARK: The tick

    /// Releases the output whose writes have reached the WAL, and updates ``Congestion``.
    func releaseOutput()
    /// Commits this tick's writes.
    func commitTick()
    var hasUncommittedWrites: Bool { get }
    /// Arranges for the WAL to wake the shard.
    func finishTick()
    func timerTick()
    /// The shard's loop has ended.
    func close()

    // MARK: Waiting for the WAL

    var refusesWrites: Bool { get }
    /// Holds the writer's output until the WAL has this tick's writes.
    func hold(_ writer: PacketWriter)
    /// Holds a repeated acknowledgement until the WAL has all that the shard waits for.
    func holdUntilAllLogged(_ writer: PacketWriter)
    /// Calls `body` when the WAL has this shard's writes; never if the disk fails.
    func whenLogged(_ body: @escaping () -> Void)
    /// Calls `body` when every shard and node has committed or refused what it was sent in this tick.
    func whenStored(_ body: @escaping (_ isStored: Bool) -> Void)
    /// The same, and a success waits for the WAL.
    func whenStoredAndLogged(_ body: @escaping (_ isStored: Bool) -> Void)
    /// The acknowledgement of a message also waits for these shards, which store it.
    /// - Parameter isRelayed: the publisher is not on this shard.
    func awaitShards(_ shards: UInt64, isRelayed: Bool) -> StorageEffect
    /// The acknowledgement waits for a session that is moving to this shard.
    func awaitInboundMove() -> StorageEffect
    /// The session with that ``MovingSessions/lastTurn`` has arrived or ended.
    func inboundMoveEnded(turn: UInt64)

    // MARK: Sessions

    /// False while a starting node waits for the other nodes.
    var acceptsClients: Bool { get }
    /// Whether a client may have a session on a node that cannot be asked.
    var mayHaveUnreachableSessions: Bool { get }
    /// Whether another node has or wants the client's session.
    func isKnownElsewhere(_ clientID: String) -> Bool
    /// Whether the client of a restored session may have reconnected to another node.
    func mayBeOnlineElsewhere(_ session: Session) -> Bool
    /// - Returns: false if other nodes are asked for the session first. The connection is resumed or refused later.
    func admits(_ client: any SessionClient, _ packet: ConnectPacket) -> Bool
    /// Tells the other nodes of a new session.
    /// - Returns: false if CONNACK has to wait for them; `announced` is called then.
    func announce(_ session: Session, isPersistent: Bool, announced: @escaping () -> Void) -> Bool
    /// Persists a session that outlives its connection, and holds the CONNACK.
    /// - Returns: false if the store refuses it.
    func clientEntered(_ session: Session, writer: PacketWriter) -> Bool
    func clientLeft(_ session: Session)
    func saveRecord(of session: Session)
    /// - Returns: false if the store refuses it.
    func save(_ subscription: Subscription, of session: Session) -> Bool
    func forget(_ subscription: Subscription, of session: Session)
    /// Deletes an ending session, and redispatches the messages of its shared groups.
    func delete(_ session: Session)
    /// The node has no session of this client any more.
    func withdraw(_ clientID: String)
    /// False while the session waits for other shards, whose answers come to this one.
    func canMove(_ session: Session) -> Bool
    func willLeaveShard(_ session: Session)
    func didEnterShard(_ session: Session)

    // MARK: Outbound messages of persistent sessions

    /// Persists a QoS 1 or 2 message, and sends it if the client has room.
    func offer(
        _ message: MessageView, _ publication: inout Publication, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers, to session: Session)
    /// Sends queued messages while the client has room.
    func sendQueued(of session: Session, to writer: PacketWriter)
    /// The queue position that the next persisted message gets.
    func nextPosition(of session: Session) -> UInt64
    /// Takes a message of an earlier connection off the resend list, since the client has acknowledged it.
    /// - Returns: its position; nil if there is none with that identifier and QoS.
    func takeUnsent(_ identifier: UInt16, qos: UInt8, of session: Session) -> UInt64?
    /// PUBACK, or PUBREC with an error.
    func acknowledged(position: UInt64, of session: Session)
    /// PUBREC.
    func received(_ identifier: UInt16, position: UInt64, of session: Session)
    /// PUBCOMP.
    func completed(_ identifier: UInt16, of session: Session)
    /// Handles a shared group's message that a previous run has delivered, or assigned to a node.
    /// - Returns: false if a member is to be chosen as usual.
    func dispatchRecovered(_ message: MessageView, _ publication: inout Publication, group: GroupSnapshot) -> Bool

    // MARK: Inbound messages

    /// Names the QoS 2 flow of a persistent session in the message and the publication. [MQTT-4.3.3-10]
    func beginInboundFlow(
        _ packet: PublishView, _ message: inout MessageView, _ publication: inout Publication, of session: Session)
    /// Records the QoS 2 flow, and holds the acknowledgement until the WAL has the message.
    /// - Returns: false if the message was not stored and must be refused.
    func finishPublish(
        _ packet: PublishView, _ message: MessageView, _ publication: Publication, of session: Session,
        writer: PacketWriter
    ) -> Bool
    /// PUBREL, or the message was refused.
    func endInboundFlow(_ identifier: UInt16, of session: Session)
    /// Ends the flows that ``Session/awaitingRelease`` no longer has.
    func endExpiredInboundFlows(of session: Session)

    // MARK: Retained and delayed messages

    /// Called under the lock of the ``RetainedStore``, like the next two, so that the WAL has the same order.
    func save(retained message: Message) -> StorageEffect
    func deleteRetained(_ topic: Bytes, stamp: RetainedStamp?, existed: Bool) -> StorageEffect
    func deleteTombstone(_ topic: Bytes) -> StorageEffect
    /// The ``MessageTraits/exchange`` by which a delayed message is recognized after a crash.
    func flow(ofDelayed message: MessageView) -> UInt64
    func save(delayed: DelayedMessage) -> StorageEffect
    func deleteDelayed(_ id: MessageID)
    var canPublishDelayed: Bool { get }
    /// Calls `publish` when it is safe to, and deletes the messages once their receivers have stored them.
    func publishDelayed(_ due: [DelayedMessage], _ publish: @escaping () -> Void)
}
