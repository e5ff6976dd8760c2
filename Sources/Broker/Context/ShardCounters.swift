import MQTTCodec
import Synchronization

/// A count that one thread raises and any thread reads: a plain load and store, no locked instruction.
struct Counter: ~Copyable {
    private let value = Atomic<Int>(0)

    @inline(__always)
    func add(_ amount: Int) {
        value.store(value.load(ordering: .relaxed) &+ amount, ordering: .relaxed)
    }

    var current: Int { value.load(ordering: .relaxed) }
}

/// What one shard has counted since it started; the node adds the shards up. Names as EMQX's metrics.
final class ShardCounters: Sendable {
    /// Stands still only if the shard is stalled. It counts packets, messages and mailbox records besides timer ticks,
    /// because with a burst for many subscribers, one tick can take longer than the stall timeout.
    let progress = Counter()
    let bytesReceived = Counter()
    let bytesSent = Counter()
    private let packetsReceived = InlineArray<16, Counter> { _ in Counter() }
    private let packetsSent = InlineArray<16, Counter> { _ in Counter() }
    private let packetsFailed = InlineArray<16, Counter> { _ in Counter() }
    private let packetsUnmatched = InlineArray<16, Counter> { _ in Counter() }
    let identifiersInUse = Counter()
    let receiveMaximumExceeded = Counter()
    /// Published through the API.
    let injected = Counter()
    let receivedQoS0 = Counter()
    let receivedQoS1 = Counter()
    let receivedQoS2 = Counter()
    let sentQoS0 = Counter()
    let sentQoS1 = Counter()
    let sentQoS2 = Counter()
    let messagesAcked = Counter()
    /// By ``MessageDropReason``.
    private let messagesDropped = InlineArray<16, Counter> { _ in Counter() }
    let messagesRedispatched = Counter()
    let forwardedOut = Counter()
    let forwardedIn = Counter()
    /// By ``DropReason``.
    private let deliveriesDropped = InlineArray<16, Counter> { _ in Counter() }
    /// An operator's discards raise no events, so they have no ``DropReason``.
    let deliveriesDiscarded = Counter()
    let retained = Counter()
    let retainedTooLarge = Counter()
    let retainedFull = Counter()
    let retainedTooDeep = Counter()
    let retainedExpired = Counter()
    let delayed = Counter()
    let delayedFull = Counter()
    let topicsRefused = Counter()
    /// Messages on topics with a declaration or a validation.
    let validationSucceeded = Counter()
    let validationFailed = Counter()
    /// Messages on topics with a transformation.
    let transformationSucceeded = Counter()
    let transformationFailed = Counter()
    let subscriptionsOverQuota = Counter()
    /// Messages that came when the queues of all clients together were full.
    let allQueuesFull = Counter()
    let droppedAwaitingRelease = Counter()
    let sendTimeouts = Counter()
    let storageRefused = Counter()
    let storageLost = Counter()
    let connects = Counter()
    let connectsRefused = Counter()
    let connectsUnauthorized = Counter()
    let connected = Counter()
    let disconnected = Counter()
    let subscribes = Counter()
    let unsubscribes = Counter()
    let sessionsCreated = Counter()
    let sessionsResumed = Counter()
    let sessionsTakenOver = Counter()
    let sessionsTerminated = Counter()
    let sessionsDiscarded = Counter()
    let authenticated = Counter()
    let authenticatedAnonymous = Counter()
    let authenticationFailed = Counter()
    /// Allowed by what the connection remembers, without a look at its cache: allowed and a hit in one.
    let authorizationKnown = Counter()
    let authorizationAllowed = Counter()
    let authorizationDenied = Counter()
    let authorizationCacheHits = Counter()
    let authorizationCacheMisses = Counter()
    let authorizationSuperuser = Counter()
    let authorizationNoMatch = Counter()
    let matchedAllow = Counter()
    let matchedDeny = Counter()
    let noMatchDenied = Counter()
    let publishesDenied = Counter()
    let subscribesDenied = Counter()
    let willsDenied = Counter()

    @inline(__always)
    func received(_ type: PacketType) {
        packetsReceived[Int(type.rawValue)].add(1)
        progress.add(1)
    }

    /// A packet was malformed or refused.
    func failed(_ type: PacketType) { packetsFailed[Int(type.rawValue)].add(1) }

    /// An acknowledgement had an unknown packet identifier.
    func unmatched(_ type: PacketType) { packetsUnmatched[Int(type.rawValue)].add(1) }

    /// It will be read again.
    func putBack(_ type: PacketType) { packetsReceived[Int(type.rawValue)].add(-1) }

    @inline(__always)
    func sent(_ type: PacketType) { packetsSent[Int(type.rawValue)].add(1) }

    @inline(__always)
    func countReceived(qos: UInt8) {
        switch qos {
        case 0: receivedQoS0.add(1)
        case 1: receivedQoS1.add(1)
        default: receivedQoS2.add(1)
        }
    }

    @inline(__always)
    func countSent(qos: UInt8) {
        switch qos {
        case 0: sentQoS0.add(1)
        case 1: sentQoS1.add(1)
        default: sentQoS2.add(1)
        }
    }

    func countDropped(_ reason: DropReason, _ count: Int = 1) { deliveriesDropped[reason.rawValue].add(count) }

    @inline(__always)
    func countMessagesDropped(_ reason: MessageDropReason, _ count: Int = 1) {
        messagesDropped[reason.rawValue].add(count)
    }

    /// All counts by metric name, in the order of the reference.
    var metrics: [(name: String, value: Int)] {
        let received = receivedQoS0.current + receivedQoS1.current + receivedQoS2.current
        let sent = sentQoS0.current + sentQoS1.current + sentQoS2.current
        return [
            ("bytes.received", bytesReceived.current), ("bytes.sent", bytesSent.current),
            ("messages.received", received), ("messages.sent", sent),
            ("messages.qos0.received", receivedQoS0.current), ("messages.qos0.sent", sentQoS0.current),
            ("messages.qos1.received", receivedQoS1.current), ("messages.qos1.sent", sentQoS1.current),
            ("messages.qos2.received", receivedQoS2.current), ("messages.qos2.sent", sentQoS2.current),
            ("messages.acked", messagesAcked.current),
            ("messages.publish", received + injected.current), ("messages.retained", retained.current),
            ("messages.delivered", sent),
            ("messages.redispatched", messagesRedispatched.current),
            ("messages.forward", forwardedOut.current), ("messages.forward.out", forwardedOut.current),
            ("messages.forward.in", forwardedIn.current),
            ("messages.storage.refused", storageRefused.current), ("messages.storage.lost", storageLost.current),
            (
                "messages.retained.refused",
                retainedTooLarge.current + retainedFull.current + retainedTooDeep.current
            ),
            ("messages.retained.refused.too_large", retainedTooLarge.current),
            ("messages.retained.refused.full", retainedFull.current),
            ("messages.retained.expired", retainedExpired.current),
            ("messages.delayed", delayed.current), ("messages.delayed.refused", delayedFull.current),
            ("messages.dropped.topic_refused", topicsRefused.current),
            ("messages.validation_succeeded", validationSucceeded.current),
            ("messages.validation_failed", validationFailed.current),
            ("messages.transformation_succeeded", transformationSucceeded.current),
            ("messages.transformation_failed", transformationFailed.current),
            ("client.subscribe.quota_exceeded", subscriptionsOverQuota.current),
            ("client.connect", connects.current), ("client.connack.error", connectsRefused.current),
            ("client.send_timeout", sendTimeouts.current),
            ("client.connected", connected.current), ("client.disconnected", disconnected.current),
            ("client.subscribe", subscribes.current), ("client.unsubscribe", unsubscribes.current),
            ("session.created", sessionsCreated.current), ("session.resumed", sessionsResumed.current),
            ("session.takenover", sessionsTakenOver.current), ("session.terminated", sessionsTerminated.current),
            ("session.discarded", sessionsDiscarded.current),
        ] + dropMetrics + packetMetrics + accessMetrics
    }

    /// Each total, then its reasons.
    private var dropMetrics: [(name: String, value: Int)] {
        var messages = MessageDropReason.allCases.map {
            (name: "messages.dropped.\($0.text)", value: messagesDropped[$0.rawValue].current)
        }
        messages.append(("messages.dropped.await_pubrel_timeout", droppedAwaitingRelease.current))
        var deliveries = DropReason.allCases.map {
            (name: "delivery.dropped.\($0.text)", value: deliveriesDropped[$0.rawValue].current)
        }
        deliveries.append(("delivery.dropped.discarded", deliveriesDiscarded.current))
        messages.insert(("messages.dropped", messages.reduce(0) { $0 + $1.value }), at: 0)
        messages.append(("delivery.dropped", deliveries.reduce(0) { $0 + $1.value }))
        return messages + deliveries
    }

    /// By packet type, under EMQX's names; those that only one side sends have one figure.
    private var packetMetrics: [(name: String, value: Int)] {
        var metrics: [(name: String, value: Int)] = []
        var (received, sent) = (0, 0)
        for type in PacketType.allCases {
            let (fromClients, toClients) = (
                packetsReceived[Int(type.rawValue)].current, packetsSent[Int(type.rawValue)].current
            )
            received += fromClients
            sent += toClients
            if type.isSent(by: .client) { metrics.append(("packets.\(type).received", fromClients)) }
            if type.isSent(by: .server) { metrics.append(("packets.\(type).sent", toClients)) }
        }
        for type in [PacketType.publish, .subscribe, .unsubscribe] {
            metrics.append(("packets.\(type).error", packetsFailed[Int(type.rawValue)].current))
        }
        for type in [PacketType.puback, .pubrec, .pubrel, .pubcomp] {
            metrics.append(("packets.\(type).missed", packetsUnmatched[Int(type.rawValue)].current))
        }
        return metrics + [
            ("packets.connack.auth_error", connectsUnauthorized.current),
            ("packets.publish.inuse", identifiersInUse.current),
            ("packets.publish.dropped", receiveMaximumExceeded.current),
            ("packets.received", received), ("packets.sent", sent),
            ("client.connack", packetsSent[Int(PacketType.connack.rawValue)].current),
            ("packets.connack.error", connectsRefused.current),
        ]
    }

    private var accessMetrics: [(name: String, value: Int)] {
        [
            ("authentication.success", authenticated.current),
            ("authentication.success.anonymous", authenticatedAnonymous.current),
            ("authentication.failure", authenticationFailed.current),
            ("client.authenticate", authenticated.current + authenticationFailed.current),
            ("client.auth.anonymous", authenticatedAnonymous.current),
            (
                "client.authorize",
                authorizationKnown.current + authorizationAllowed.current + authorizationDenied.current
            ),
            ("authorization.allow", authorizationKnown.current + authorizationAllowed.current),
            ("authorization.deny", authorizationDenied.current),
            ("authorization.cache_hit", authorizationKnown.current + authorizationCacheHits.current),
            ("authorization.cache_miss", authorizationCacheMisses.current),
            ("authorization.superuser", authorizationSuperuser.current),
            ("authorization.nomatch", authorizationNoMatch.current),
            ("authorization.nomatch_deny", noMatchDenied.current),
            ("authorization.matched_allow", matchedAllow.current), ("authorization.matched_deny", matchedDeny.current),
            ("packets.publish.auth_error", publishesDenied.current),
            ("packets.subscribe.auth_error", subscribesDenied.current),
            ("messages.will.denied", willsDenied.current),
        ]
    }
}
