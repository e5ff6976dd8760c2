import Access
import Buffers
import Cluster
import MQTTCodec
import Storage

/// The numbers of the store's tables, and how its queues and keys are named.
enum StoredTable {
    /// Queue id, filter → options of a subscription.
    static let subscriptions: UInt32 = 1
    /// Queue id, packet identifier → order of a PUBREC that PUBREL follows.
    static let released: UInt32 = 2
    /// Topic → retained message.
    static let retained: UInt32 = 3
    /// Message identity → due time and delayed message.
    static let delayed: UInt32 = 4
    /// Exchange → message identity and the sessions that have it: see ``RecoveredExchanges``.
    static let recovered: UInt32 = 5
    /// Node, shared group, filter → members of the group: what persistent sessions on other nodes subscribe to.
    static let routes: UInt32 = 6
    /// Topic whose retained message was deleted → stamp, which other nodes may have to hear of yet.
    static let deletedRetained: UInt32 = 7
    // 8 is RecordStore.table.

    /// Begin the names of queues: a session's own, and that of the QoS 2 messages that it sent and has not released.
    static let sessionQueue = UInt8(ascii: "s")
    static let exchangeQueue = UInt8(ascii: "x")
    /// One for each shard: the QoS 2 messages that it has stored and whose publisher's session does not know it yet.
    static let ledger = UInt8(ascii: "l")
    /// One for each shard and other node: the shard's number, the node's name.
    static let nodeQueue = UInt8(ascii: "n")
    // "r" is RecordStore.queuePrefix, and "d" is the DeadLetterQueue.

    /// Whose messages a queue has, and of which shard; nil for queues of another kind.
    static func node(ofQueue name: [UInt8]) -> (shard: Int, name: String)? {
        guard name.count > 2, name[0] == nodeQueue else { return nil }
        return (Int(name[1]), String(decoding: name.dropFirst(2), as: UTF8.self))
    }

    static func key(_ queue: StoredQueue, identifier: UInt16) -> [UInt8] {
        bytes(queue.id) + [UInt8(truncatingIfNeeded: identifier), UInt8(identifier >> 8)]
    }

    static func key(_ queue: StoredQueue, filter: String) -> [UInt8] { bytes(queue.id) + Array(filter.utf8) }

    /// None of the three has a NUL in it. [MQTT-1.5.4-2]
    static func key(node: String, _ route: RouteKey) -> [UInt8] {
        var key = Array(node.utf8)
        route.withParts { filter, group in
            for part in [group, filter] {
                key.append(0)
                key.append(contentsOf: part)
            }
        }
        return key
    }

    /// The opposite; nil for what is no such key.
    static func route(_ key: [UInt8]) -> (node: String, route: RouteKey)? {
        let parts = key.split(separator: 0, maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3 else { return nil }
        let route = Array(parts[2]).withUnsafeBytes { filter in
            Array(parts[1]).withUnsafeBytes { group in RouteKey(filter: filter, group: group) }
        }
        return (String(decoding: parts[0], as: UTF8.self), route)
    }

    static func bytes(_ id: UInt64) -> [UInt8] { withUnsafeBytes(of: id.littleEndian) { Array($0) } }

    /// - Returns: the queue's id and what stands behind it.
    static func split(_ key: [UInt8]) -> (queue: UInt64, rest: ArraySlice<UInt8>)? {
        guard key.count >= 8 else { return nil }
        return (key.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(as: UInt64.self)) }, key[8...])
    }
}

/// What is kept of a session besides its subscriptions and messages: its queue's own record.
struct SessionRecord {
    static let version: UInt8 = 4

    /// Milliseconds since 1970.
    var createdAt: Int64
    /// Milliseconds since 1970; 0 while the client is connected.
    var leftAt: Int64
    /// Seconds.
    var expiryInterval: UInt32
    /// Messages below this position may have been sent to the client.
    var sentBelow: UInt64
    /// And they have been: nobody had to guess at a start.
    var isSentKnown: Bool
    var stays: [LedgerStay]
    var isCleanStart: Bool
    /// Not all of it has come from another node yet, which has it still.
    var isArriving: Bool
    var lineage: UInt64
    var claimedAt: UInt64
    var username: String?
    /// The user that the session belongs to.
    var owner: String?
    /// Nil where nobody was asked, and in records of versions before 4.
    var access: ClientAccess?
    var will: Will?

    func append(to buffer: OutputBuffer) {
        buffer.append(Self.version)
        buffer.append(
            (isCleanStart ? 1 : 0) | (username != nil ? 2 : 0) | (will != nil ? 4 : 0)
                | (owner != nil ? 8 : 0) | (isArriving ? 16 : 0) | (access != nil ? 32 : 0) | (isSentKnown ? 64 : 0)
                as UInt8)
        buffer.append(littleEndian: createdAt)
        buffer.append(littleEndian: leftAt)
        buffer.append(littleEndian: expiryInterval)
        buffer.append(littleEndian: sentBelow)
        buffer.append(UInt8(clamping: stays.count))
        for stay in stays {
            buffer.append(littleEndian: stay.ledger)
            buffer.append(littleEndian: stay.from)
            buffer.append(littleEndian: stay.to)
        }
        buffer.append(littleEndian: lineage)
        buffer.append(littleEndian: claimedAt)
        buffer.append(counted: username ?? "")
        buffer.append(counted: owner ?? "")
        if let access { StoredAccess.append(access, to: buffer) }
        guard let will else { return }
        buffer.append(littleEndian: will.delay)
        buffer.append((will.expiry == nil ? 0 : 1) as UInt8)
        buffer.append(littleEndian: will.expiry ?? 0)
        StoredMessageCodec.append(will.message.view, to: buffer)
    }

    init(_ session: Session, leftAt: Int64, sentBelow: UInt64, stays: [LedgerStay]) {
        createdAt = session.createdAt
        self.leftAt = leftAt
        expiryInterval = session.expiryInterval
        self.sentBelow = sentBelow
        isSentKnown = DurableSession.of(session).map { sentBelow <= $0.next } ?? false
        self.stays = stays
        isCleanStart = session.isCleanStart
        isArriving = session.isArriving
        lineage = session.lineage
        claimedAt = session.claimedAt
        username = session.username
        owner = session.owner
        access = session.access
        will = session.will
    }

    init?(_ bytes: Bytes, clientID: String) {
        var reader = StoredReader(bytes)
        let version = reader.byte()
        guard 1...Self.version ~= version else { return nil }
        let flags = reader.byte()
        createdAt = reader.integer(Int64.self)
        leftAt = reader.integer(Int64.self)
        expiryInterval = reader.integer(UInt32.self)
        sentBelow = reader.integer(UInt64.self)
        // Before version 3 the number of a shard.
        let count = reader.byte()
        stays = (0..<(version > 2 ? count : 0)).map { _ in
            LedgerStay(
                ledger: reader.integer(UInt64.self), from: reader.integer(UInt64.self), to: reader.integer(UInt64.self))
        }
        lineage = version > 1 ? reader.integer(UInt64.self) : 0
        claimedAt = version > 1 ? reader.integer(UInt64.self) : 0
        isCleanStart = flags & 1 != 0
        isArriving = flags & 16 != 0
        isSentKnown = flags & 64 != 0
        let name = reader.text()
        username = flags & 2 != 0 ? name : nil
        let user = reader.text()
        owner = flags & 8 != 0 ? user : nil
        if flags & 32 != 0 {
            access = StoredAccess.read(&reader, clientID: clientID, username: username, owner: owner)
        }
        if flags & 4 != 0 {
            let delay = reader.integer(UInt32.self)
            let hasExpiry = reader.byte() != 0
            let expiry = reader.integer(UInt32.self)
            guard !reader.hasFailed, let message = StoredMessageCodec.decode(reader.rest) else { return nil }
            will = Will(message: message.makeMessage(), delay: delay, expiry: hasExpiry ? expiry : nil)
        }
        guard !reader.hasFailed else { return nil }
    }
}

extension SessionRecord {
    /// Who publishes the session's will, and what is said of who receives its messages while the client is away.
    func makePublisher(clientID: String) -> Publisher {
        Publisher(clientID: clientID, username: username, peerHost: "", peerName: "")
    }
}

extension SessionRecord {
    /// Who the session belongs to and how it is kept, as written down.
    func restore(_ session: Session, hasAccessControl: Bool) {
        session.username = username
        session.owner = owner
        if hasAccessControl {
            session.access = access ?? ClientAccess(clientID: session.clientID, username: username, owner: owner)
        }
        session.isCleanStart = isCleanStart
        session.expiryInterval = expiryInterval
        session.will = will
        session.lineage = lineage
        session.claimedAt = claimedAt
    }
}

extension StoredMessageCodec.Decoded {
    /// The message with its publisher.
    func makeMessage() -> Message {
        var view = view
        let publisher = makePublisher()
        view.publisher = publisher
        return withExtendedLifetime(publisher) { Message.make(copying: view) }
    }
}

/// What a session has subscribed to, as it is kept and as it goes to another node.
struct SubscriptionRecord {
    private static let optionBytes = 7

    var filter: String
    var options: DeliveryOptions
    var claim: String?

    init(filter: String, options: DeliveryOptions, claim: String?) {
        (self.filter, self.options, self.claim) = (filter, options, claim)
    }

    init(_ subscription: Subscription) {
        self.init(filter: subscription.filter, options: subscription.options, claim: subscription.claim)
    }

    /// - Returns: nil when the reader does not stand at one.
    init?(filter: String, _ reader: inout StoredReader) {
        guard let options = Self.options(from: reader.take(Self.optionBytes)) else { return nil }
        guard reader.rest.count > 0 else {
            // As first versions of the store have it.
            self.init(filter: filter, options: options, claim: Subscription.topicFilter(of: filter))
            return
        }
        let hasClaim = reader.byte() != 0
        let claim = reader.text()
        guard !reader.hasFailed else { return nil }
        self.init(filter: filter, options: options, claim: hasClaim ? claim : nil)
    }

    /// All but the filter.
    func append(to buffer: OutputBuffer) {
        appendOptions(to: buffer)
        buffer.append((claim == nil ? 0 : 1) as UInt8)
        buffer.append(counted: claim ?? "")
    }
}

extension SubscriptionRecord {
    /// For a session that comes from another node, or from the disk.
    func makeSubscription(of session: Session) -> Subscription {
        Subscription(session: session, filter: filter, options: options, claim: claim, isAutomatic: claim == nil)
    }
}

extension SubscriptionRecord {
    private func appendOptions(to buffer: OutputBuffer) {
        buffer.append(options.qos)
        buffer.append((options.noLocal ? 1 : 0) | (options.retainAsPublished ? 2 : 0) as UInt8)
        buffer.append(options.retainHandling)
        buffer.append(littleEndian: options.subscriptionIdentifier)
    }

    private static func options(from bytes: Bytes) -> DeliveryOptions? {
        var reader = StoredReader(bytes)
        let (qos, flags) = (reader.byte(), reader.byte())
        let options = DeliveryOptions(
            qos: qos, noLocal: flags & 1 != 0, retainAsPublished: flags & 2 != 0, retainHandling: reader.byte(),
            subscriptionIdentifier: reader.integer(UInt32.self))
        return reader.hasFailed || qos > 2 ? nil : options
    }
}
