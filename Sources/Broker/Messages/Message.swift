import Access
import Buffers
import RuleEngine
import Sessions
import Synchronization

/// What a message is besides its bytes. Plain values, so that they can cross shards as bytes.
struct MessageTraits: BitwiseCopyable {
    /// Milliseconds of the shard's wall clock at which the message was received.
    var receivedAt: Int64
    /// Milliseconds of wall clock after which the message is not delivered any more; `Int64.max` without expiry.
    var expiresAt: Int64 = .max
    /// The session that published, 0 for the broker itself: `No Local` compares it.
    var publisherID: UInt64
    var qos: UInt8
    var isRetained: Bool
    var isDuplicate = false
    /// The ``ruleCount``, and the ``queuedEventMark``. Whatever rules derive from a message inherits both.
    var hops: UInt8 = 0
    /// Goes to subscribers alone, past rules and the retained store. [EMQX rule-sql: direct_dispatch]
    var bypassesHooks = false
    /// No sender gets an acknowledgement for it, whatever its QoS: a will, a republished dead letter, or what a rule has derived
    /// from a will, an event or a QoS 0 message.
    var isUnacknowledged = false
    /// Its publisher has the right to a reply on its Response Topic. [ADR-0049]
    var isReplyAuthorized = false
    var copies = Copies.unknown

    /// The ``hops`` of a message that was published for a dead letter. No rule republishes it, and a row that is made from
    /// it is not forwarded as a dead letter again.
    static let deadLetterHops = UInt8.max - 1
    /// Set in the ``hops`` of what rules derive from a `message.queued`.
    static let queuedEventMark: UInt8 = 0x80

    /// How many rules have republished it.
    var ruleCount: UInt8 { hops & ~Self.queuedEventMark }
    var stemsFromQueuedEvent: Bool { hops & Self.queuedEventMark != 0 && hops != Self.deadLetterHops }

    var hasExpiry: Bool { expiresAt != .max }

    /// What is left of the Message Expiry Interval, in whole seconds; 0 only for what has expired. [MQTT-3.3.2-6]
    func remainingExpiry(now: Int64) -> UInt32? {
        guard hasExpiry else { return nil }
        return UInt32(clamping: max(expiresAt > now ? 1 : 0, (expiresAt - now + 500) / 1000))
    }
}

/// A message in flight on one shard: bytes that somebody else owns (the read buffer, a mailbox, a ``Message``).
/// Valid during the call that it is passed to.
struct MessageView {
    var topic: Bytes
    /// The forwarded properties, encoded: without alias, subscription identifier and expiry.
    var properties: Bytes
    var payload: Bytes
    var traits: MessageTraits
    var id: MessageID
    /// Nil when no rule can ask for it. Held by who made the view.
    var uncountedPublisher: Unmanaged<Publisher>?

    init(
        topic: Bytes, properties: Bytes, payload: Bytes, traits: MessageTraits, id: MessageID,
        uncountedPublisher: Unmanaged<Publisher>?
    ) {
        self.topic = topic
        self.properties = properties
        self.payload = payload
        self.traits = traits
        self.id = id
        self.uncountedPublisher = uncountedPublisher
    }

    init(
        topic: Bytes, properties: Bytes, payload: Bytes, traits: MessageTraits, id: MessageID, publisher: Publisher?
    ) {
        self.init(
            topic: topic, properties: properties, payload: payload, traits: traits, id: id,
            uncountedPublisher: publisher.map { Unmanaged.passUnretained($0) })
    }

    var publisher: Publisher? {
        get { uncountedPublisher?.takeUnretainedValue() }
        set { uncountedPublisher = newValue.map { Unmanaged.passUnretained($0) } }
    }

    /// The publisher's client identifier; empty for the broker's own messages.
    var publisherName: Bytes { publisher?.clientIDValue.bytes ?? Bytes(start: nil, count: 0) }

    /// Whether a copy without the publisher may get a reply. It would not know the publisher's mountpoint.
    var isReplyAuthorizedForCopy: Bool { traits.isReplyAuthorized && publisher?.access?.mountpoint.isEmpty != false }
}

/// A message's 128-bit identity: time, node and a counter. Upper-case hex for people and rules.
struct MessageID: BitwiseCopyable, Hashable {
    var high: UInt64
    var low: UInt64

    init(high: UInt64, low: UInt64) {
        self.high = high
        self.low = low
    }

    /// - Parameters:
    ///   - wall: milliseconds since 1970.
    ///   - number: the last 40 bits count.
    init(wall: Int64, node: UInt64, shard: Int, number: UInt64) {
        high = UInt64(bitPattern: wall)
        low = node << 48 | UInt64(shard) << 40 | number & 0xFF_FFFF_FFFF
    }

    /// 16 bits of a hash of the node's name.
    var node: UInt64 { low >> 48 }
}

/// A message that outlives the call in which it arrived: in flight, queued, retained, or on its way to another shard.
///
/// One allocation has the header, the bytes, and the number of times that it was queued. Only that number changes, so any
/// shard may read it.
final class Message: ManagedBuffer<Message.Header, UInt8> {
    struct Header {
        var traits: MessageTraits
        var id: MessageID
        var topicCount: Int
        var propertiesCount: Int
        var payloadCount: Int
        var publisher: Publisher?
    }

    static func make(copying view: MessageView) -> Message {
        let size = view.topic.count + view.properties.count + view.payload.count
        let buffer = Message.create(minimumCapacity: counterOffset(after: size) + 4) { _ in
            Header(
                traits: view.traits, id: view.id, topicCount: view.topic.count, propertiesCount: view.properties.count,
                payloadCount: view.payload.count, publisher: view.publisher)
        }
        buffer.withUnsafeMutablePointerToElements { elements in
            let raw = UnsafeMutableRawPointer(elements)
            var offset = 0
            append(view.topic, to: raw, &offset)
            append(view.properties, to: raw, &offset)
            append(view.payload, to: raw, &offset)
            (raw + counterOffset(after: offset)).initializeMemory(as: Atomic<UInt32>.self, to: Atomic(0))
        }
        return unsafeDowncast(buffer, to: Message.self)
    }

    static func make(copying view: MessageView, publisher: Publisher?) -> Message {
        var view = view
        view.publisher = publisher
        return withExtendedLifetime(publisher) { make(copying: view) }
    }

    @inline(__always)
    private static func append(_ part: Bytes, to raw: UnsafeMutableRawPointer, _ offset: inout Int) {
        guard let source = part.baseAddress, part.count > 0 else { return }
        (raw + offset).copyMemory(from: source, byteCount: part.count)
        offset += part.count
    }

    deinit { if timesQueued > 0 { WaitingMemory.add(-heapBytes) } }

    /// Counts it in ``WaitingMemory``, once, until it goes.
    func countAsWaiting() {
        if withCounter({ $0.wrappingAdd(1, ordering: .relaxed).oldValue }) == 0 { WaitingMemory.add(heapBytes) }
    }

    var timesQueued: Int { Int(withCounter { $0.load(ordering: .relaxed) }) }

    @inline(__always)
    private static func counterOffset(after bytes: Int) -> Int { (bytes + 3) & ~3 }

    @inline(__always)
    private func withCounter(_ body: (borrowing Atomic<UInt32>) -> UInt32) -> UInt32 {
        withUnsafeMutablePointers { header, elements in
            let end = header.pointee.topicCount + header.pointee.propertiesCount + header.pointee.payloadCount
            let counter = UnsafeMutableRawPointer(elements) + Self.counterOffset(after: end)
            return body(counter.assumingMemoryBound(to: Atomic<UInt32>.self).pointee)
        }
    }

    /// The message's bytes; valid while this object lives.
    @inline(__always)
    var view: MessageView {
        withUnsafeMutablePointers { header, elements in
            let topicCount = header.pointee.topicCount
            let propertiesCount = header.pointee.propertiesCount
            let raw = UnsafeRawPointer(elements)
            return MessageView(
                topic: Bytes(start: raw, count: topicCount),
                properties: Bytes(start: raw + topicCount, count: propertiesCount),
                payload: Bytes(start: raw + topicCount + propertiesCount, count: header.pointee.payloadCount),
                traits: header.pointee.traits, id: header.pointee.id, publisher: header.pointee.publisher)
        }
    }

    var traits: MessageTraits { header.traits }

    /// Whether its publisher has been banned since. [EMQX: delayed and retained messages]
    func isPublisherBanned(by access: AccessControl, wall: Int64) -> Bool {
        guard let publisher = header.publisher else { return false }
        return access.bans.isBanned(
            clientID: publisher.clientID, username: publisher.username, peerHost: publisher.peerHost, now: wall / 1000)
    }
    /// What the message takes in memory, for the bounds of queues.
    var byteCount: Int { header.topicCount + header.propertiesCount + header.payloadCount + Self.overhead }
    /// The ``byteCount``, with the counter and the allocator's header and rounding.
    var heapBytes: Int { byteCount + 24 }

    /// The ``byteCount`` that a copy would have.
    static func byteCount(of view: MessageView) -> Int {
        view.topic.count + view.properties.count + view.payload.count + overhead
    }

    private static var overhead: Int { 96 }
}
