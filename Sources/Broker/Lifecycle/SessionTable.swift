import HeapModule
import MQTTCodec

/// The sessions of one shard, from their creation to their end: expiry, delayed wills and termination. Confined to its shard.
final class SessionTable {
    /// When an offline session's will is due or the session expires. Entries may be stale.
    private struct Deadline: Comparable {
        var at: Int64
        var session: Session

        static func < (a: Deadline, b: Deadline) -> Bool { a.at < b.at }
        static func == (a: Deadline, b: Deadline) -> Bool { a.at == b.at && a.session === b.session }
    }

    /// A change of the wall clock by more milliseconds than this means that it was set.
    static let clockStep: Int64 = 10_000
    /// Bounds the time and the memory that the events of a stop take.
    private static let maxDropsAtStop = 100_000

    private let context: ShardContext
    private let registry: ClientRegistry
    private let router: Router
    private let rules: RuleStage
    private let wills: WillPublisher
    private let groups: SharedGroupDispatcher
    private let drops: DropReporter
    private let moves: MovingSessions
    private let streams: StreamSender
    private let records: (any SessionRecording)?
    private let ownership: (any SessionOwnership)?
    private let storage: (any StorageStatus)?
    private let offlineMembers: OfflineMembers
    private var sessions: [ObjectIdentifier: Session] = [:]
    private var deadlines = Heap<Deadline>()
    /// The wall clock minus the monotonic clock at the last tick, in milliseconds.
    private var clockOffset: Int64
    /// A connection is being closed for another one of its client.
    private var isTakingOver = false

    init(
        registry: ClientRegistry, router: Router, rules: RuleStage, wills: WillPublisher,
        groups: SharedGroupDispatcher, drops: DropReporter, moves: MovingSessions, offlineMembers: OfflineMembers,
        streams: StreamSender,
        records: (any SessionRecording)?, ownership: (any SessionOwnership)?, storage: (any StorageStatus)?,
        context: ShardContext
    ) {
        self.context = context
        self.registry = registry
        self.router = router
        self.rules = rules
        self.wills = wills
        self.groups = groups
        self.drops = drops
        self.moves = moves
        self.streams = streams
        self.records = records
        self.ownership = ownership
        self.storage = storage
        self.offlineMembers = offlineMembers
        clockOffset = context.wall - context.now
    }

    deinit {
        // A session and its subscriptions retain each other.
        for session in sessions.values { session.removeAllSubscriptions() }
    }

    // MARK: Membership

    /// Including those that are leaving.
    var all: [ObjectIdentifier: Session].Values { sessions.values }

    /// The sessions that are not moving to another shard, in an order that does not depend on their addresses.
    var settled: [Session] { sessions.values.filter { !moves.isLeaving($0) }.sorted { $0.id < $1.id } }

    func contains(_ session: Session) -> Bool { sessions[ObjectIdentifier(session)] != nil }

    /// Whether the session is on this shard and not moving away.
    func isSettled(_ session: Session) -> Bool { contains(session) && !moves.isLeaving(session) }

    func insert(_ session: Session) {
        context.assertConfined()
        assert(session.attachedShard == context.index, "A session is in the table of the shard that owns it.")
        sessions[ObjectIdentifier(session)] = session
    }

    /// The session moves to another shard.
    func remove(_ session: Session) {
        assert(session.connection == nil, "Only an offline session moves.")
        sessions[ObjectIdentifier(session)] = nil
    }

    func end(_ subscription: Subscription, of session: Session) {
        _ = session.removeSubscription(subscription.filter)
        router.remove(subscription)
        if let stream = subscription.stream { streams.stop(stream, of: session) }
        records?.forget(subscription, of: session)
    }

    // MARK: Offline sessions

    /// Ends the session or keeps it for its expiry interval. [MQTT-3.1.2-23] [MQTT-3.1.2-8] [MQTT-4.1.0-1]
    /// [MQTT3-3.1.2-8]
    func clientLeft(_ session: Session) {
        streams.stop(session)
        session.disconnect()
        session.leftAt = context.wall
        session.setOnline(false)
        router.advertise(session)
        if let will = session.will {
            if will.delay == 0 || session.expiryInterval == 0 {
                wills.publishWill(of: session)
            } else {
                session.willAt = context.now + Int64(will.delay) * 1000
            }
        }
        guard session.expiryInterval > 0 else { return terminate(session, reason: .sessionEnded) }
        if session.isPersistent { records?.clientLeft(session) }
        if !isTakingOver { reportQueuedInMemory(of: session) }
        beginExpiry(of: session)
    }

    /// Raises `message.queued` for the messages that the client has left undelivered, unless another member gets them.
    private func reportQueuedInMemory(of session: Session) {
        let reported = session.reportedMessages.take() ?? []
        guard rules.events.wantsQueued, session.endReason == nil, !session.isAbandoned, !context.isDraining else {
            return
        }
        for queued in session.messagesInMemory where !reported.contains(queued.message.header.id) {
            guard router.sharedGroup(queued.identifiers.sharedGroup)?.hasOnlineMember != true else { continue }
            rules.events.messageQueued(queued, session: session)
        }
    }

    /// An operator has subscribed a session whose client may be offline.
    func subscriptionsChanged(of session: Session) {
        if session.connection == nil { offlineMembers.add(session) }
    }

    /// Starts the expiry interval of an offline session.
    func beginExpiry(of session: Session) {
        if session.expiryInterval != .max { session.expiresAt = context.now + Int64(session.expiryInterval) * 1000 }
        schedule(session)
        offlineMembers.add(session)
    }

    /// The same while a CONNECT waits for the session: it does not expire or publish its will in those milliseconds.
    /// [MQTT-3.1.3-9]
    func beginExpiry(of session: Session, notWithin wait: Int64) {
        // A deadline that turns out to be early is scheduled again.
        beginExpiry(of: session)
        let earliest = context.now + wait
        session.expiresAt = max(session.expiresAt, earliest)
        session.willAt = session.willAt.map { max($0, earliest) }
    }

    /// Continues the intervals of a session that the log has granted, from when its client left. A clock that was set never
    /// makes them longer than they are.
    /// - Parameter isAwaited: its client is about to resume it, which applies the deadlines.
    func resumeExpiry(of session: Session, isAwaited: Bool) {
        let offline = max(0, context.wall - session.leftAt)
        if session.expiryInterval != .max {
            session.expiresAt = context.now + max(0, Int64(session.expiryInterval) * 1000 - offline)
        }
        if let will = session.will { session.willAt = context.now + max(0, Int64(will.delay) * 1000 - offline) }
        schedule(session)
        offlineMembers.add(session)
        if !isAwaited { expireDue() }
    }

    /// Call it twice a second.
    func passOnSharedBacklogs() {
        guard !context.isDraining, !context.congestion.isStorageRefusing else { return }
        offlineMembers.timerTick(isOffline: { isOfflineHere($0) && !moves.isLeaving($0) }, passOn: passOn)
    }

    /// Publishes the wills and ends the sessions that are due.
    func expireDue() {
        // Wills that are due at the start must reach the other nodes' clients too.
        guard storage?.acceptsClients ?? true else { return }
        while let deadline = deadlines.min, deadline.at <= context.now {
            deadlines.removeMin()
            let session = deadline.session
            guard isOfflineHere(session), !moves.isLeaving(session) else { continue }
            if !applyDeadlines(of: session) {
                schedule(session)
            }
        }
    }

    /// Applies overdue deadlines before a client resumes its session. The client is here, so it is on no other node.
    func expireBeforeResuming(_ session: Session) {
        if session.connection == nil, session.connectedAt != 0 { applyDeadlines(of: session) }
    }

    /// Corrects the times at which clients left after the wall clock was set, as on a machine without a clock battery.
    /// Otherwise their sessions would expire early after a restart.
    func followClock() {
        let (previous, offset) = (clockOffset, context.wall - context.now)
        clockOffset = offset
        guard abs(offset - previous) > Self.clockStep else { return }
        // Times from before the machine started may have been right.
        let sinceBoot = previous...max(previous, context.now + previous)
        let affected = sessions.values.filter { $0.connection == nil && sinceBoot.contains($0.leftAt) }
        for session in affected.sorted(by: { $0.id < $1.id }) {
            session.leftAt += offset - previous
            records?.save(session)
        }
    }

    /// - Returns: whether the session has expired.
    @discardableResult
    private func applyDeadlines(of session: Session) -> Bool {
        if let willAt = session.willAt, willAt <= context.now {
            session.willAt = nil
            wills.publishWill(of: session)
        }
        guard session.expiresAt <= context.now else { return false }
        let stored = session.registration.map { $0.isCounted ? $0.queuedCount + $0.resendCount : 0 } ?? 0
        drops.sessionExpired(of: session.clientID, messages: session.messagesInMemory.count + stored)
        terminate(session, reason: .sessionExpired)
        return true
    }

    /// The owner is tested first, because the other properties belong to the owner's thread.
    private func isOfflineHere(_ session: Session) -> Bool {
        session.attachedShard == context.index && session.connection == nil && !session.isTerminated
    }

    private func schedule(_ session: Session) {
        guard let deadline = Self.deadline(of: session) else { return }
        deadlines.insert(deadline)
        // Reconnecting clients leave stale entries.
        if deadlines.count > 2 * sessions.count + 1024 {
            deadlines = Heap(sessions.values.compactMap { $0.connection == nil ? Self.deadline(of: $0) : nil })
        }
    }

    private static func deadline(of session: Session) -> Deadline? {
        let next = min(session.willAt ?? .max, session.expiresAt)
        return next == .max ? nil : Deadline(at: max(next, session.deadlinesWaitUntil), session: session)
    }

    // MARK: Termination

    /// Closes the connection that has the session, for another one. [MQTT-3.1.4-3]
    func closeForTakeover(_ session: Session, isDiscarded: Bool) {
        guard let previous = session.connection else { return }
        // The reason is set first, because a session with expiry 0 ends with its connection.
        if isDiscarded, session.endReason == nil { session.endReason = .cleanStart }
        context.counters.sessionsTakenOver.add(1)
        isTakingOver = true
        defer { isTakingOver = false }
        previous.close(reason: isDiscarded ? "discarded" : "takenover", code: .sessionTakenOver)
    }

    func dropDelayedWill(of session: Session) {
        guard session.will != nil else { return }
        session.will = nil
        session.willAt = nil
        records?.save(session)
    }

    /// Ends a client's connection and session.
    func kick(_ session: Session, reason: DropReason, publishesWill: Bool) {
        if !publishesWill { session.will = nil }
        session.endReason = reason
        session.connection?.close(reason: "kicked", code: .administrativeAction)
        terminate(session, reason: reason)
    }

    /// Ends a session with its subscriptions and messages, and publishes a delayed will. [MQTT-4.1.0-2]
    /// - Parameter reason: why its messages are dropped, unless ``Session/endReason`` is set already.
    func terminate(_ session: Session, reason: DropReason) {
        context.assertConfined()
        guard !session.isTerminated else { return }
        session.isTerminated = true
        session.endReason = session.endReason ?? reason
        context.counters.sessionsTerminated.add(1)
        if reason == .cleanStart { context.counters.sessionsDiscarded.add(1) }
        for subscription in session.subscriptions.values { router.remove(subscription) }
        streams.stop(session)
        // Another node may have the session, which only its registration can tell.
        if ownership?.mayHaveLostSessions == true { wills.publishWill(of: session) }
        records?.delete(session)
        releaseMessages(of: session)
        session.removeAllSubscriptions()
        session.retainedBacklog = RetainedBacklog()
        session.retainedRequests = []
        sessions[ObjectIdentifier(session)] = nil
        registry.remove(session, isDeparture: session.hasAnnouncedEnd)

        wills.publishWill(of: session)
        rules.forgetProcess(of: session.clientID)
    }

    /// Drops a session's queue for an operator, without events. Messages in flight to a connected client stay.
    /// - Returns: the number of messages.
    func discardQueue(of session: Session, isDryRun: Bool) -> Int {
        let count = session.queue.count + (records?.discardQueue(of: session, isDryRun: isDryRun) ?? 0)
        guard !isDryRun else { return count }
        session.queue.drain { _ in }
        session.statistics.dropped += count
        context.counters.deliveriesDiscarded.add(count)
        return count
    }

    /// The node stops: reports the messages that offline sessions have only in memory.
    func dropQueuesInMemory() {
        assert(context.isDraining, "No client returns to these sessions.")
        guard rules.events.wantsDeliveryDropped else { return }
        var left = Self.maxDropsAtStop
        for session in settled where session.connection == nil {
            while left > 0, let queued = session.queue.popFirst() {
                left -= 1
                let hasExpired = queued.message.traits.expiresAt <= context.wall
                drops.dropped(queued, session: session, reason: hasExpired ? .expired : .nodeStopped)
            }
        }
    }

    /// Gives a shared group's message to another member, and drops any other.
    func passOn(_ queued: QueuedMessage, of session: Session) {
        guard queued.identifiers.sharedGroup != 0 else { return discard(queued, of: session) }
        if queued.message.traits.expiresAt <= context.wall {
            drops.dropped(queued, session: session, reason: .expired)
        } else {
            groups.redispatch(queued.message, group: queued.identifiers.sharedGroup)
        }
    }

    /// Passes on the messages that the session has only in memory, in order. A QoS 2 message in flight is not passed on,
    /// because the client may have it. [MQTT-4.8.2-5] Nor is any during shutdown, when all members leave.
    private func releaseMessages(of session: Session) {
        let unacknowledged = session.inflight.unacknowledged
        session.inflight.removeAll()
        var queue = session.queue
        session.queue = MessageQueue()
        for entry in unacknowledged where entry.position == InflightEntry.noPosition {
            guard let queued = QueuedMessage(entry) else { continue }
            if entry.qos == 1, !context.isDraining { passOn(queued, of: session) } else { discard(queued, of: session) }
        }
        queue.drain { if context.isDraining { discard($0, of: session) } else { passOn($0, of: session) } }
    }

    private func discard(_ queued: QueuedMessage, of session: Session) {
        if let reason = session.endReason { drops.dropped(queued, session: session, reason: reason) }
    }
}
