import Buffers
import DequeModule

/// A session's exchanges and messages on their way to another node: the sender's clock (8), then records in their order:
///
///     released: 1 · packet identifier (2)          PUBREL is due
///     received: 2 · packet identifier (2)          a QoS 2 message of the client's that awaits its PUBREL
///     message: 3 · packet identifier (2), 0 when it was not sent yet · note (4) · count (4) · message
///     the same: 5 when it is not known whether it was sent: it keeps its packet identifier, and waits
///     repeating: 6                                 it was read from the disk, and the client may send again what that does not know of
///     given: 4 · count (4) · hash (8) of each message that the session was given lately, see ``DeliveryMemory``
///
/// Notes and messages as the store has them: ``StoredNote``, ``StoredMessageCodec``.
enum SessionCopy {
    enum Record {
        case released(UInt16)
        case received(UInt16)
        case repeating
        case message(SentAs, StoredNote, UnsafeMutableRawBufferPointer)
        case given([UInt64])
    }

    /// How a message was sent to the client.
    enum SentAs {
        case not
        case by(UInt16)
        /// In an earlier life of its node, perhaps. The client takes it for the same when it comes by the same packet identifier.
        case perhapsBy(UInt16)

        fileprivate var code: UInt8 { if case .perhapsBy = self { 5 } else { 3 } }
        fileprivate var identifier: UInt16 {
            switch self {
            case .not: 0
            case .by(let identifier), .perhapsBy(let identifier): identifier
            }
        }
    }

    /// Messages of one part end about here.
    static let partBytes = 256 * 1024

    static func begin(_ buffer: OutputBuffer, wall: Int64) { buffer.append(littleEndian: wall) }

    static func append(released identifier: UInt16, to buffer: OutputBuffer) {
        buffer.append(1 as UInt8)
        buffer.append(littleEndian: identifier)
    }

    static func append(received identifier: UInt16, to buffer: OutputBuffer) {
        buffer.append(2 as UInt8)
        buffer.append(littleEndian: identifier)
    }

    static func appendRepeating(to buffer: OutputBuffer) { buffer.append(6 as UInt8) }

    static func append(given memory: DeliveryMemory, to buffer: OutputBuffer) {
        let hashes = memory.inOrder
        buffer.append(4 as UInt8)
        buffer.append(littleEndian: UInt32(hashes.count))
        for hash in hashes { buffer.append(littleEndian: hash) }
    }

    static func append(stored message: Bytes, note: UInt32, _ sent: SentAs, to buffer: OutputBuffer) {
        buffer.append(sent.code)
        buffer.append(littleEndian: sent.identifier)
        buffer.append(littleEndian: note)
        buffer.append(littleEndian: UInt32(message.count))
        buffer.append(message)
    }

    /// A message that is in memory.
    static func append(_ queued: QueuedMessage, _ sent: SentAs, of session: Session, to buffer: OutputBuffer) {
        let note = StoredNote(qos: queued.qos, isRetained: queued.isRetained, identifiers: queued.identifiers)
        let body = OutputBuffer(capacity: queued.message.byteCount)
        withExtendedLifetime(queued.message) {
            let target = note.isExtended ? DurableStage.makeExtension(queued.identifiers, session: session) : nil
            StoredMessageCodec.append(queued.message.view, extension: target, to: body)
        }
        append(stored: body.bytes, note: note.rawValue, sent, to: buffer)
    }

    /// Calls `body` with each record; messages' times are by this node's clock then.
    /// - Returns: false when these are not the bytes of such a part; what came before has been handed over.
    static func read(_ part: inout [UInt8], wall: Int64, _ body: (Record) -> Void) -> Bool {
        part.withUnsafeMutableBytes { bytes in
            var reader = StoredReader(Bytes(bytes))
            let (lead, overflows) = wall.subtractingReportingOverflow(reader.integer(Int64.self))
            while reader.rest.count > 0, !reader.hasFailed {
                let code = reader.byte()
                switch code {
                case 1: body(.released(reader.integer(UInt16.self)))
                case 2: body(.received(reader.integer(UInt16.self)))
                case 3, 5:
                    let identifier = reader.integer(UInt16.self)
                    let note = StoredNote(rawValue: reader.integer(UInt32.self))
                    let count = Int(reader.integer(UInt32.self))
                    let start = bytes.count - reader.rest.count
                    guard reader.take(count).count == count, note.qos < 3, !reader.hasFailed else { return false }
                    let message = UnsafeMutableRawBufferPointer(rebasing: bytes[start..<(start + count)])
                    guard StoredMessageCodec.adopt(message, lead: overflows ? 0 : lead) else { return false }
                    let sent: SentAs = identifier == 0 ? .not : code == 3 ? .by(identifier) : .perhapsBy(identifier)
                    body(.message(sent, note, message))
                case 4:
                    let count = Int(reader.integer(UInt32.self))
                    guard count <= reader.rest.count / 8 else { return false }
                    body(.given((0..<count).map { _ in reader.integer(UInt64.self) }))
                case 6: body(.repeating)
                default: return false
                }
            }
            return !reader.hasFailed
        }
    }
}

/// A session that another node has been offered. Confined to the session's shard but for what does not change.
final class SessionDeparture: @unchecked Sendable {
    let session: Session
    let shard: Int
    let number: UInt64
    /// Set before the offer leaves.
    var slot = -1
    /// What had come for the session when it was offered.
    let enqueued: Int
    var hasBegun = false
    var hasSentExchanges = false
    /// The next position of the stored queue that is to be sent, and the end of what is.
    var position: UInt64 = 0
    var end: UInt64 = 0
    /// Positions below were sent to the client.
    var sentBelow: UInt64 = 0
    /// Positions below were perhaps, before the node was started anew.
    var perhapsSentBelow: UInt64 = 0
    /// It takes along what this node's disk had no room for.
    var hasRefused = false
    /// What the session has in memory.
    var unstored = MessageQueue()
    /// The number of the first message in it that was not sent.
    var queueEnd: UInt64 = 0
    var retained: [RetainedDelivery] = []

    static func of(_ session: Session) -> SessionDeparture? {
        session.outboundMigration.map { unsafeDowncast($0, to: SessionDeparture.self) }
    }

    init(_ session: Session, shard: Int, number: UInt64) {
        self.session = session
        self.shard = shard
        self.number = number
        enqueued = session.statistics.enqueued
    }
}

/// A session on its way here from another node. Confined to its shard but for what does not change.
final class SessionArrival: @unchecked Sendable {
    let number: UInt64
    let client: String
    let source: Int
    var shard: Int
    var session: Session?
    /// The one that was here already, and stays.
    var other: Session?
    /// The one that was here already, and ends: the client has gone on with the one that comes.
    var older: Session?
    /// That one was left alone for a time, and the other node's has been in use since.
    var isNewer = false
    var offer: SessionOffer?
    /// Nodes that are waited for before it begins, and until when, in monotonic milliseconds.
    var missing: (nodes: [String], until: Int64)?
    var parts: Deque<[UInt8]> = []
    /// Some of the parts have been taken in.
    var hasBegun = false
    /// Behind what the session has brought, in its queue here.
    var broughtEnd: UInt64 = 0
    /// The messages that the session has brought.
    var known: Set<SharedMessageID> = []
    /// Hashes of those that it was given lately.
    var given: [UInt64] = []

    init(number: UInt64, client: String, source: Int, shard: Int) {
        self.number = number
        self.client = client
        self.source = source
        self.shard = shard
    }

    /// Hands over the next parts, of so many bytes or little more.
    /// - Returns: false as soon as `body` does.
    func takeParts(most bytes: Int, _ body: (inout [UInt8]) -> Bool) -> Bool {
        var left = bytes
        while left > 0, var part = parts.popFirst() {
            left -= part.count
            guard body(&part) else { return false }
        }
        return true
    }
}
