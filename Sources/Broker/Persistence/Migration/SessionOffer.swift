import Buffers
import MQTTCodec
import Topics

/// What another node has to know of a session to subscribe for it, before its messages come:
///
///     milliseconds until it ends (8, -1 for never) · until its will is published (8, -1 for none)
///     since nobody else can have what comes for it (8, -1: somebody can) · record count (4) · record
///     since it came to this node (8, -1: it began here) · count of nodes that can reach this one (1) · their names (counted)
///     filter (counted) · options (7) · whether a right was needed (1) · the filter of that right (counted), for each subscription
///
/// Times cross as what is left, so that no clock has to agree with another.
struct SessionOffer {
    var expiresIn: Int64
    var willIn: Int64
    var keptFor: Int64
    var record: SessionRecord
    var heldFor: Int64
    /// What these nodes publish comes to the session.
    var reachedBy: [String] = []
    var subscriptions: [SubscriptionRecord] = []

    /// Milliseconds since the client left, as far as anything depends on that.
    var absentFor: Int64 {
        if expiresIn >= 0 { return max(0, Int64(record.expiryInterval) * 1000 - expiresIn) }
        guard willIn >= 0, let will = record.will else { return 0 }
        return max(0, Int64(will.delay) * 1000 - willIn)
    }

    static func encode(
        _ session: Session, now: Int64, wall: Int64, sentBelow: UInt64, reachedBy nodes: [String]
    ) -> [UInt8] {
        let buffer = OutputBuffer(capacity: 256)
        buffer.append(littleEndian: session.expiresAt == .max ? -1 : max(0, session.expiresAt - now))
        buffer.append(littleEndian: session.willAt.map { max(0, $0 - now) } ?? -1)
        buffer.append(littleEndian: session.keptSince == .max ? -1 : max(0, wall - session.keptSince))
        let record = OutputBuffer(capacity: 256)
        SessionRecord(session, leftAt: session.leftAt, sentBelow: sentBelow, stays: []).append(to: record)
        buffer.append(littleEndian: UInt32(record.count))
        buffer.append(record.bytes)
        buffer.append(littleEndian: FormerPlace.of(session).map { max(0, wall - $0.leftAt) } ?? -1)
        buffer.append(UInt8(clamping: nodes.count))
        for node in nodes.prefix(255) { buffer.append(counted: node) }
        for entry in session.subscriptions.values.lazy.map(SubscriptionRecord.init) {
            buffer.append(counted: entry.filter)
            entry.append(to: buffer)
        }
        return Array(buffer.bytes)
    }

    /// - Returns: nil when these are not the bytes of one.
    init?(_ bytes: Bytes, clientID: String) {
        var reader = StoredReader(bytes)
        expiresIn = reader.integer(Int64.self)
        willIn = reader.integer(Int64.self)
        keptFor = reader.integer(Int64.self)
        guard let record = SessionRecord(reader.take(Int(reader.integer(UInt32.self))), clientID: clientID) else {
            return nil
        }
        self.record = record
        heldFor = reader.integer(Int64.self)
        for _ in 0..<reader.byte() { reachedBy.append(reader.text()) }
        while reader.rest.count > 0, !reader.hasFailed {
            let filter = reader.text()
            guard let entry = SubscriptionRecord(filter: filter, &reader),
                withBytes(filter, { TopicSyntax.isFilter($0) })
            else {
                return nil
            }
            subscriptions.append(entry)
        }
        // What is added to a clock must not overflow.
        guard !reader.hasFailed, [expiresIn, willIn, keptFor, heldFor].allSatisfy({ (-1..<1 << 50).contains($0) })
        else {
            return nil
        }
    }
}
