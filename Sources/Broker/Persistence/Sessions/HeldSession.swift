import Buffers
import DequeModule
import RowQueue
import Sessions

/// A session as its holder knows it from the log: its epoch, and the messages that the leader has fed it. Belongs to the
/// session, so to its shard.
///
/// A message keeps its position in the queue until the client has acknowledged it, and its packet identifier follows from
/// the position, so sending writes nothing.
final class HeldSession: PersistedSession {
    struct Entry {
        let position: UInt64
        let message: QueuedMessage
    }

    let epoch: UInt64
    /// See ``SessionStatus/connection``.
    var connection: UInt32 = 0
    /// Fed for this connection and not sent yet.
    var buffer: Deque<Entry> = []
    /// Messages below this position have been fed for this connection.
    var fedBelow: UInt64 = 0
    /// Messages below this position may have been sent: DUP. [MQTT-3.3.1-1]
    var sentBelow: UInt64 = 0
    /// The same as of the start of this connection.
    var resendBelow: UInt64 = 0
    /// Sent on an earlier connection, and neither acknowledged nor sent again; in order.
    var resend: Deque<(position: UInt64, qos: UInt8)> = []
    /// Those that the client acknowledged before they were sent again.
    var skipped: Set<UInt64> = []
    /// Queued messages that the leader has not fed.
    var unfed = 0
    var isCounted = true
    /// Acknowledgements that ``CommandWriter`` has not written yet.
    var acknowledged: Range<UInt64> = 0..<0
    /// The connections whose times the log does not have yet.
    var uncommittedConnections = 0
    /// The leader feeds more than may be in flight.
    var hasReadAhead = false
    /// Inbound QoS 2 messages whose rows survived a crash without their flows. See ``RowJournal``.
    var journaledFlows: [UInt16: RowJournal.Entry] = [:]
    /// See ``SessionImage/lastFlowNumber``.
    var lastFlowNumber: UInt64 = 0
    /// Tells the session from all others; computed for its first numbered flow.
    private var flowSeed: UInt64?

    init(epoch: UInt64) { self.epoch = epoch }

    @inline(__always)
    static func of(_ session: Session) -> HeldSession? {
        session.registration.map { unsafeDowncast($0 as AnyObject, to: HeldSession.self) }
    }

    var hasWaiting: Bool { !buffer.isEmpty }
    var queuedCount: Int { max(0, buffer.count + unfed - resend.count - skipped.count) }
    var resendCount: Int { resend.count }

    /// Two messages that share one are never in flight together.
    @inline(__always)
    static func packetIdentifier(_ position: UInt64) -> UInt16 { UInt16(position % 65_535 + 1) }

    /// The lowest number above the last one that ends with the packet identifier. The next holder gives a resent message the same
    /// number, because the log has recorded a prefix of the flows, and the client resends the others in order. [MQTT-4.6.0-1]
    func nextFlowNumber(_ identifier: UInt16) -> UInt64 {
        let number = lastFlowNumber & ~0xFFFF | UInt64(identifier)
        return number > lastFlowNumber ? number : number + 0x1_0000
    }

    /// See ``RepeatedMessages/ExactlyOnce/key``. It covers the content, because the number of a refused message is used again.
    /// - Parameter cluster: the id of the cluster, within which the numbers count.
    func key(of message: MessageView, flow number: UInt64, of session: Session, cluster: @autoclosure () -> UInt64)
        -> DeliveryID
    {
        let seed =
            flowSeed
            ?? stableHash(
                text: session.clientID,
                seed: withUnsafeBytes(of: (cluster(), session.createdAt)) { stableHash($0) })
        flowSeed = seed
        return DeliveryID(high: stableHash(message.payload, seed: stableHash(message.topic, seed: seed)), low: number)
    }

    /// - Returns: nil unless the client resends that flow's message.
    func takeJournaledFlow(_ identifier: UInt16, for message: MessageView) -> RowJournal.Entry? {
        guard !journaledFlows.isEmpty, let entry = journaledFlows.removeValue(forKey: identifier) else { return nil }
        return message.traits.isDuplicate && entry.checksum == RowJournal.checksum(of: message) ? entry : nil
    }

    /// The leader feeds the queue from its start for each connection.
    func resetFeed() {
        unfed += buffer.count
        (buffer, fedBelow, skipped, resendBelow) = ([], 0, [], sentBelow)
        connection &+= 1
    }
}
