package import Access
import Buffers
import DequeModule
import Listeners
import MQTTCodec
import Synchronization
import Topics

/// A client's session: subscriptions, what is in flight, what waits. [MQTT-4.1.0-1] [MQTT3-4.1.0-1] [MQTT3-4.1.0-2]
///
/// Owned by one shard at a time, whose thread alone touches the plain properties; ownership passes in a mail. What other
/// threads may read (where it lives, whether it is online) are atomics.
final class Session: @unchecked Sendable {
    let id: UInt64
    let clientID: String
    let createdAt: Int64
    /// Which user the session belongs to.
    var username: String?
    /// Nobody else gets the session; nil where nobody asked who the client is.
    var owner: String?
    /// Who the client is and was last; nil without access control.
    var access: ClientAccess?
    var publisher: Publisher {
        didSet { uncountedPublisher = Unmanaged.passUnretained(publisher) }
    }
    /// The same for the message path.
    private(set) var uncountedPublisher: Unmanaged<Publisher>
    /// Nil while the client is offline, like the next two.
    private(set) var connection: (any SessionClient)?
    private(set) var writer: PacketWriter?
    /// Owned by ``writer``. [ADR-0016]
    private(set) var unretainedWriter: Unmanaged<PacketWriter>?
    private(set) var subscriptions: [ByteString: Subscription] = [:]
    /// Those to shared groups, by the groups' numbers, but for the latest: these get theirs from the router first.
    private var memberships: [UInt32: Subscription] = [:]
    private var newMemberships: [Subscription] = []
    /// Of the subscriptions' filters.
    private(set) var filterBytes = 0
    /// How many of the subscriptions read streams.
    private(set) var streamCount = 0
    /// Nil while the client is offline, and before it reads a stream.
    var streams: SessionStreams?
    /// Whether events of ``streams`` wait for room. Stored, for the message path.
    var hasStreamBacklog = false
    /// Seconds; 0 ends the session with its connection, `UInt32.max` keeps it for ever. [MQTT-3.1.2-23]
    var expiryInterval: UInt32 = 0
    var isCleanStart = true
    /// Monotonic milliseconds at which an absent client's session ends; `Int64.max` for never.
    var expiresAt: Int64 = .max
    /// Has been published, or is about to be, and may not be stored everywhere: its record still has it.
    var leavingWill: Will?
    var inflight = InflightWindow()
    var queue = MessageQueue()
    /// Those of ``messagesInMemory`` that had raised `message.queued` when the client connected. Nil once it has left.
    var reportedMessages: Set<MessageID>?
    var retainedBacklog = RetainedBacklog()
    /// Subscriptions that asked for more of them while too many waited.
    var retainedRequests: Deque<Subscription> = []
    /// The number of its latest subscription that ``LateRetained`` has watched; 0 for none.
    var lastWatch: UInt64 = 0
    var awaitingRelease = AwaitingRelease()
    /// The shard that has queued the broadcasts of its last QoS 2 message, which clears it when they are committed.
    var pendingFlow: Guarded<Int?>?
    var pendingFlowShard: Int? { pendingFlow?.withLock { $0 } }
    var will: Will?
    /// Monotonic milliseconds at which the will of an absent client is published.
    var willAt: Int64?
    var statistics = SessionStatistics()
    /// Set when the session has been ended; nothing is delivered any more.
    var isTerminated = false
    /// Why its messages are dropped: set when it ends, or just before.
    var endReason: DropReason?
    /// Milliseconds since 1970 at which the client left; 0 while it is connected.
    var leftAt: Int64 = 0
    /// Milliseconds since 1970 at which its client last connected; 0 if none has been told of the session.
    var connectedAt: Int64 = 0
    /// Of the current or the last connection; nil if an earlier version has stored the session.
    var lastConnect: ConnectSummary?
    /// ``Endpoints/number`` of the newest of its connections to this node.
    var newestConnection: UInt64 = 0
    /// Nil while the session log does not know of the session.
    var registration: (any PersistedSession)?
    /// Its subscriptions and its QoS 1 and 2 messages are in the session log.
    private(set) var isPersistent = false
    /// Another node has taken it, and raises the events of its disconnection.
    var isAbandoned = false
    /// Monotonic milliseconds at which it was taken from a fenced node while online; nil once its client has connected.
    var inheritedAt: Int64?
    /// Monotonic milliseconds before which only a CONNECT applies its will's and its own deadline.
    var deadlinesWaitUntil: Int64 = 0
    /// Its last connection has ended with a will, or with an event that a rule has republished.
    var hasAnnouncedEnd = false

    var hasUnretainedWill: Bool { will?.message.traits.isRetained == false }
    /// Takes the messages in place of a client; see ``MessageTail``.
    var tail: TailBuffer?

    private let placement: Atomic<UInt64>
    private let attached: Atomic<Int>
    private let online = Atomic<Bool>(false)
    private let stored = Atomic<Bool>(false)

    init(id: UInt64, clientID: String, publisher: Publisher, shard: Int, now: Int64) {
        self.id = id
        self.clientID = clientID
        self.publisher = publisher
        uncountedPublisher = Unmanaged.passUnretained(publisher)
        createdAt = now
        placement = Atomic(UInt64(shard) << 48)
        attached = Atomic(shard)
    }

    /// Names the receiver in an event when its session is gone, or belongs to another thread.
    convenience init(placeholderFor clientID: String) {
        let publisher = Publisher(clientID: clientID, username: nil, peerHost: "", peerName: "")
        self.init(id: 0, clientID: clientID, publisher: publisher, shard: 0, now: 0)
    }

    /// The shard that look-ups send messages to, and the epoch of the move that made it so.
    var place: (shard: Int, epoch: UInt64) {
        let packed = placement.load(ordering: .acquiring)
        return (Int(packed >> 48), packed & 0xFFFF_FFFF_FFFF)
    }

    /// Under the router's lock.
    func place(on shard: Int, epoch: UInt64) {
        placement.store(UInt64(shard) << 48 | epoch, ordering: .releasing)
    }

    /// Stands for no shard in ``attachedShard``: the session is in the mail.
    static let inTransit = -1

    /// The shard whose thread may touch the session.
    var attachedShard: Int { attached.load(ordering: .relaxed) }
    func attach(to shard: Int) { attached.store(shard, ordering: .releasing) }

    /// Whether messages wait for room in the client's window or buffer.
    @inline(__always)
    var hasWaiting: Bool {
        !queue.isEmpty || !retainedBacklog.isEmpty || !retainedRequests.isEmpty
            || isPersistent && registration?.hasWaiting == true
    }

    /// The unacknowledged and queued messages that are not in the session log, oldest first.
    var messagesInMemory: [QueuedMessage] {
        inflight.unacknowledged.filter { $0.position == InflightEntry.noPosition }.compactMap { QueuedMessage($0) }
            + queue.messages
    }

    /// Whether one more QoS 1 or 2 message may be in flight. [MQTT-3.3.4-9] [MQTT-4.9.0-1] [MQTT-4.9.0-2] [MQTT-4.9.0-3]
    @inline(__always)
    func hasWindow(on writer: PacketWriter) -> Bool { inflight.hasRoom(limit: writer.limits.receiveMaximum) }

    func connect(_ client: any SessionClient, writer: PacketWriter) {
        assert(connection == nil && !isTerminated, "A live session has at most one connection.")
        connection = client
        self.writer = writer
        unretainedWriter = Unmanaged.passUnretained(writer)
    }

    func disconnect() { (connection, writer, unretainedWriter) = (nil, nil, nil) }

    /// The prefix of its client's topics; empty for none.
    var mountpoint: String { access?.mountpoint ?? "" }

    /// Whether a client of that user may have the session. Any client may have an anonymous one.
    func belongs(to user: String?) -> Bool {
        guard let owner else { return true }
        return user.map { $0.utf8.elementsEqual(owner.utf8) } ?? false
    }

    /// What a client's filters may take: a hundred thousand of the longest would be 6 GiB.
    static let maximumFilterBytes = 16 * 1024 * 1024

    /// What a filter counts for: its text, and 100 bytes for each level behind the tenth, which the index has a node for.
    static func cost(ofFilter filter: String) -> Int {
        filter.utf8.count + 100 * max(0, withBytes(filter) { TopicSyntax.levels($0) } - 10)
    }

    /// - Returns: the subscription with the same filter that it replaces.
    func add(_ subscription: Subscription) -> Subscription? {
        let previous = subscriptions.updateValue(subscription, forKey: ByteString(subscription.filter))
        if previous == nil { filterBytes += Self.cost(ofFilter: subscription.filter) }
        if let previous { endMembership(of: previous) }
        if previous?.stream != nil { streamCount -= 1 }
        if subscription.stream != nil { streamCount += 1 }
        if subscription.shared != nil { newMemberships.append(subscription) }
        return previous
    }

    /// Its subscription to the shared group with that number.
    func membership(in group: UInt32) -> Subscription? {
        for subscription in newMemberships {
            memberships[subscription.sharedGroup.load(ordering: .relaxed)] = subscription
        }
        newMemberships.removeAll()
        return memberships[group]
    }

    private func endMembership(of subscription: Subscription) {
        guard subscription.shared != nil else { return }
        let group = subscription.sharedGroup.load(ordering: .relaxed)
        if membership(in: group) === subscription { memberships[group] = nil }
    }

    /// - Returns: the subscription that there was.
    func removeSubscription(_ filter: String) -> Subscription? {
        let subscription = subscriptions.removeValue(forKey: ByteString(filter))
        if let subscription {
            filterBytes -= Self.cost(ofFilter: filter)
            endMembership(of: subscription)
            if subscription.stream != nil { streamCount -= 1 }
        }
        return subscription
    }

    func removeAllSubscriptions() {
        subscriptions = [:]
        memberships = [:]
        newMemberships = []
        filterBytes = 0
        streamCount = 0
    }

    /// Whether a CONNECT comes too late: its client has given that connection up for a newer one, which it would end, or whose session.
    /// - Parameter abandoned: ``SessionClient/numberIfAbandoned`` of the one that it came by.
    func isKept(from packet: ConnectPacket, abandoned: UInt64?) -> Bool {
        guard let abandoned, !isTerminated, newestConnection > abandoned else { return false }
        return connection != nil || packet.cleanStart
    }

    var isOnline: Bool { online.load(ordering: .relaxed) }
    func setOnline(_ value: Bool) { online.store(value, ordering: .relaxed) }

    /// The same as ``isPersistent``, for other threads.
    var isStored: Bool { stored.load(ordering: .relaxed) }

    /// Before it has subscriptions.
    func makePersistent() {
        isPersistent = true
        stored.store(true, ordering: .relaxed)
    }
}

/// What is shown of an offline client's last CONNECT.
struct ConnectSummary {
    var version: ProtocolVersion
    /// Seconds.
    var keepAlive: UInt16
    var isBridge = false
}

/// A will as it waits in the session. [MQTT-3.1.2-8]
struct Will {
    var message: Message
    /// Seconds.
    var delay: UInt32
    /// Seconds from its publication on.
    var expiry: UInt32?
}

package struct SessionStatistics: Sendable {
    package internal(set) var delivered = 0
    package internal(set) var enqueued = 0
    /// For any reason, including the next three.
    package internal(set) var dropped = 0
    package internal(set) var droppedQueueFull = 0
    package internal(set) var droppedExpired = 0
    package internal(set) var droppedTooLarge = 0
    /// The client's QoS 2 messages whose PUBREL did not come in time.
    package internal(set) var releaseTimeouts = 0
    package internal(set) var denials = RefusalTally()
    /// The time is in milliseconds since 1970.
    var lastLoss: (at: Int64, cause: LossCause)?

    /// Why the session has lost a message within ``LossCause/quietPeriod``; nil if it has not.
    /// - Parameter now: milliseconds since 1970.
    package func recentLoss(now: Int64) -> LossCause? {
        lastLoss.flatMap { now - $0.at < LossCause.quietPeriod ? $0.cause : nil }
    }

    mutating func countDropped(_ reason: DropReason, _ count: Int = 1) {
        dropped += count
        switch reason {
        case .queueFull: droppedQueueFull += count
        case .expired: droppedExpired += count
        case .tooLarge: droppedTooLarge += count
        default: break
        }
    }
}
