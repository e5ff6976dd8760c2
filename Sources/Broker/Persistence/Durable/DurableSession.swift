import DequeModule
import Storage

/// The part of a shard's ledger that was written while a session was on that shard. What stands there of QoS 2 messages, the session
/// has got, too. See ``RecoveredExchanges``.
struct LedgerStay {
    /// The queue's number.
    var ledger: UInt64
    var from: UInt64
    /// Behind the last position.
    var to = UInt64.max
}

/// What a session keeps in the store: where its queue stands. Belongs to the session, so to its shard.
///
/// QoS 1 and 2 messages get a position in the queue when they come, and keep it until the client has acknowledged them.
/// Positions below `next` have been sent or are in `resend`; those from `next` on wait, of which `page` holds the first
/// ones in memory. The packet identifier follows from the position, so that it is the same after a restart.
final class DurableSession: PersistedSession {
    /// A message that waits, read back or not yet let go of.
    struct Paged {
        var position: UInt64
        var message: Message
        var qos: UInt8
        var isRetained: Bool
        var identifiers: SubscriptionIdentifiers
    }

    static let pageMessages = 64
    static let pageBytes = 64 * 1024
    /// So many bytes for the client are written to it before another page is read.
    static let flushBytes = 16 * 1024

    let queue: StoredQueue
    /// Where the session was lately, and is.
    var stays: [LedgerStay] = []
    /// Made with the first QoS 2 message that the client sends.
    var exchangeQueue: StoredQueue?
    /// The client's QoS 2 messages that await their PUBREL: packet identifier → position in ``exchangeQueue``.
    var exchanges: [UInt16: UInt64] = [:]
    /// Nodes that know of these messages until they are released, by slot.
    var told: [UInt16: UInt64] = [:]
    /// Those of them that other shards store a part of; the session stays on its shard until they are taken.
    var pendingExchanges = 0
    /// Identifiers of such messages that other shards have stored a part of, and these shards: each keeps a note of the message until it
    /// hears that it is known here.
    var notes: [UInt16: UInt64] = [:]
    /// While the client may repeat QoS 2 messages of an earlier life of the node, or that it sent to one that has died: identifiers that have
    /// come to their end since. Nil as soon as it sends a new one, which it does behind all repetitions. [MQTT-4.4.0-1]
    var endedSinceRestart: Set<UInt16>?
    /// The first position that waits.
    var next: UInt64
    var page: Deque<Paged> = []
    /// Behind the last position of `page`; `next` when it is empty.
    var pageEnd: UInt64
    /// Sent on an earlier connection and not acknowledged, in order.
    var resend: Deque<UInt64> = []
    /// Messages below may have been sent before: DUP. [MQTT-3.3.1-1]
    var sentBelow: UInt64 = 0
    /// Found at the start to be done with; removed when the shard runs.
    var abandoned: [UInt64] = []
    /// What another node keeps for this one, and the disk had no room for. It comes again to this node: a session that leaves meanwhile takes
    /// it along.
    var refused: [MessageID: QueuedMessage] = [:]
    /// Bytes that wait, at most: what has been sent is taken off now and then.
    var waitingBytes = 0
    /// Nil while no other node can have a session of the client.
    var memory: DeliveryMemory?
    /// Order of the PUBRECs, for PUBRELs after a restart.
    var releaseOrder: UInt64 = 0

    @inline(__always)
    static func of(_ session: Session) -> DurableSession? {
        session.persisted.map { unsafeDowncast($0 as AnyObject, to: DurableSession.self) }
    }

    var queuedCount: Int { waiting }
    var resendCount: Int { resend.count }

    init(queue: StoredQueue) {
        self.queue = queue
        next = queue.nextPosition
        pageEnd = next
    }

    /// So many are more than there can be between a message's coming and the answer to it.
    private static let mostStays = 32

    /// The session has come to a shard.
    func beginStay(in ledger: StoredQueue) {
        if stays.count == Self.mostStays { stays.removeFirst() }
        stays.append(LedgerStay(ledger: ledger.id, from: ledger.nextPosition))
    }

    /// It leaves the shard.
    func endStay(in ledger: StoredQueue) {
        guard let last = stays.last, last.ledger == ledger.id else { return }
        stays[stays.count - 1].to = ledger.nextPosition
    }

    /// Whether a message at this position of a shard's ledger was one for this session, if it had subscribed to it.
    func wasThere(_ position: UInt64, of ledger: StoredQueue) -> Bool {
        stays.contains { $0.ledger == ledger.id && $0.from <= position && position < $0.to }
    }

    @inline(__always)
    var waiting: Int { Int(queue.nextPosition - next) }
    @inline(__always)
    var hasWaiting: Bool { next != queue.nextPosition || !resend.isEmpty }

    /// Stays the same for as long as the message is kept; two messages that share one never are in flight together.
    @inline(__always)
    static func packetIdentifier(_ position: UInt64) -> UInt16 { UInt16(position % 65_535 + 1) }

    func forgetPage() {
        page = []
        pageEnd = next
    }

    /// Takes the first waiting message from memory and moves on behind it.
    func advance(behind position: UInt64) {
        if let first = page.first, first.position <= position { page.removeFirst() }
        next = position + 1
        if page.isEmpty { pageEnd = next }
        if next == queue.nextPosition {
            waitingBytes = 0
            if page.isEmpty { page = [] }
        }
    }
}
