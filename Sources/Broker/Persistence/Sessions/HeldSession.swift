import DequeModule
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
    /// Acknowledgements that ``CommandWriter`` has not written yet.
    var acknowledged: Range<UInt64> = 0..<0
    /// The leader feeds more than may be in flight.
    var hasReadAhead = false
    /// Inbound QoS 2 messages whose rows survived a crash without their flows. See ``RowJournal``.
    var journaledFlows: [UInt16: RowJournal.Entry] = [:]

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
