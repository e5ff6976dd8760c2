import MQTTCodec

/// Gives messages to the sessions of one shard: sends them at once, or queues them until the client has room. Confined to
/// its shard.
final class Delivery {
    private let context: ShardContext
    private let rules: RuleEvents
    let drops: DropReporter
    let streams: StreamSender
    private let moves: MovingSessions
    private let retained: RetainedLookup
    private let sender: (any QueueSending)?
    private let ownership: (any SessionOwnership)?

    init(
        rules: RuleEvents, drops: DropReporter, moves: MovingSessions, retained: RetainedLookup, streams: StreamSender,
        sender: (any QueueSending)?, ownership: (any SessionOwnership)?, context: ShardContext
    ) {
        self.context = context
        self.rules = rules
        self.drops = drops
        self.moves = moves
        self.retained = retained
        self.streams = streams
        self.sender = sender
        self.ownership = ownership
    }

    // MARK: Offering

    /// Delivers to all of a route's sessions on this shard.
    /// - Parameter epoch: of the route by which the publisher's shard sent the message.
    @inline(__always)
    func deliver(_ message: MessageView, _ publication: inout Publication, route: Route, epoch: UInt64) {
        if message.traits.isRetained { retained.late.noteRouted(message.id, to: route) }
        let targets = route.targets
        for position in 0..<targets.count {
            deliver(
                message, &publication, target: targets.baseAddress.unsafelyUnwrapped + position, epoch: epoch,
                mayBeCounted: route.isCounted)
        }
    }

    @inline(__always)
    func deliver(
        _ message: MessageView, _ publication: inout Publication, target: UnsafePointer<LocalTarget>, epoch: UInt64,
        mayBeCounted: Bool = true
    ) {
        // A message that was routed before the session moved reaches it through its previous shard.
        guard target.pointee.movedAt <= epoch else { return }
        target.pointee.uncountedSession._withUnsafeGuaranteedRef { session in
            // [MQTT-3.8.3-3]
            if target.pointee.noLocal, message.traits.publisherID == session.id {
                let delivery = DeliveryTraits(qos: message.traits.qos, isRetained: message.traits.isRetained)
                drops.dropped(message, as: delivery, session: session, reason: .noLocal)
                publication.isTaken = true
                return
            }
            if target.pointee.onlyLocal, message.traits.publisherID != session.id { return }
            offer(
                message, &publication, qos: context.settings.grantedQoS(message.traits.qos, target.pointee.qos),
                // [MQTT-3.3.1-12] [MQTT-3.3.1-13] [MQTT3-3.3.1-9]
                isRetained: target.pointee.retainAsPublished && message.traits.isRetained,
                identifiers: target.pointee.identifiers, session: session, mayBeCounted: mayBeCounted)
        }
    }

    /// Sends a message to a session's client, or queues it in the session. [MQTT-4.5.0-1] [MQTT3-3.1.2-5]
    /// [MQTT3-4.5.0-1]
    /// - Parameter mayBeCounted: false if the route shows that `topic_metrics` lacks the topic.
    @inline(__always)
    func offer(
        _ message: MessageView, _ publication: inout Publication, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers, session: Session, mayBeCounted: Bool = true
    ) {
        context.assertConfined()
        guard session.attachedShard == context.index else {
            park(message, &publication, qos: qos, isRetained: isRetained, identifiers: identifiers, session: session)
            return
        }
        // It gets these from the session log.
        if qos > 0, session.isPersistent { return }
        publication.isTaken = true
        let isSent = session.unretainedWriter?._withUnsafeGuaranteedRef { writer in
            transmitAtOnce(
                message, &publication, qos: qos, isRetained: isRetained, identifiers: identifiers, session: session,
                writer: writer, mayBeCounted: mayBeCounted)
        }
        if isSent ?? false { return }
        queue(message, &publication, qos: qos, isRetained: isRetained, identifiers: identifiers, session: session)
    }

    /// - Returns: false if the client has no room, or queued messages go first.
    @inline(__always)
    private func transmitAtOnce(
        _ message: MessageView, _ publication: inout Publication, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers, session: Session, writer: PacketWriter, mayBeCounted: Bool
    ) -> Bool {
        guard !writer.isClosed, writer.hasRoom else { return false }
        if qos == 0 {
            // Only queued QoS 0 goes first. Messages that wait for the in-flight window do not delay it.
            guard session.queue.unacknowledged == 0, !session.retainedBacklog.hasUnacknowledged else { return false }
            transmit(
                message, message: nil, qos: 0, isRetained: isRetained, identifiers: identifiers, session: session,
                writer: writer, mayBeCounted: mayBeCounted)
            return true
        }
        guard !session.hasWaiting, session.hasWindow(on: writer), !session.inflight.hasResends else { return false }
        transmit(
            message, message: publication.copy(of: message), qos: qos, isRetained: isRetained,
            identifiers: identifiers, session: session, writer: writer, mayBeCounted: mayBeCounted)
        return true
    }

    /// Sends a message for the first time, so without DUP, whatever its publisher set. [MQTT-3.3.1-3] [MQTT-4.3.1-1]
    /// [MQTT-4.3.2-2] [MQTT-4.3.3-2] [MQTT3-3.3.1-3] [MQTT3-4.3.1-1]
    /// - Parameter message: the heap copy, which QoS 1 and 2 need.
    @inline(__always)
    private func transmit(
        _ view: MessageView, message: Message?, qos: UInt8, isRetained: Bool, identifiers: SubscriptionIdentifiers,
        session: Session, writer: PacketWriter, mayBeCounted: Bool = true
    ) {
        var packetIdentifier: UInt16 = 0
        if qos > 0, let message {
            assert(session.hasWindow(on: writer), "A message is sent only if the in-flight window has room.")
            packetIdentifier = session.inflight.add(message, qos: qos, isRetained: isRetained, identifiers: identifiers)
        }
        let fits = writer.send(
            view, qos: qos, isRetained: isRetained, isDuplicate: false, packetIdentifier: packetIdentifier,
            identifiers: identifiers)
        guard fits else {
            if packetIdentifier != 0 { session.inflight.discard(packetIdentifier) }
            let delivery = DeliveryTraits(qos: qos, isRetained: isRetained, identifier: identifiers.first)
            drops.dropped(view, as: delivery, session: session, reason: .tooLarge)
            return
        }
        session.statistics.delivered += 1
        if mayBeCounted { context.countedTopics?.find(view.topic)?.countDelivered(qos: qos) }
        if rules.wantsDelivered {
            let delivery = DeliveryTraits(qos: qos, isRetained: isRetained, identifier: identifiers.first)
            rules.messageDelivered(view, as: delivery, session: session)
        }
    }

    // MARK: Queueing

    @inline(never)
    private func park(
        _ message: MessageView, _ publication: inout Publication, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers, session: Session
    ) {
        guard qos == 0 || !session.isStored else { return }
        publication.isTaken = true
        let queued = QueuedMessage(
            message: publication.copy(of: message), qos: qos, isRetained: isRetained, identifiers: identifiers)
        moves.park(queued, for: session)
    }

    @inline(never)
    private func queue(
        _ message: MessageView, _ publication: inout Publication, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers, session: Session
    ) {
        let delivery = DeliveryTraits(qos: qos, isRetained: isRetained, identifier: identifiers.first)
        guard !session.isTerminated else {
            if let reason = session.endReason { drops.dropped(message, as: delivery, session: session, reason: reason) }
            return
        }
        if let tail = session.tail { return tail.append(message, shared: publication.sharedCopy) }
        if qos == 0, !context.settings.queuesQoS0 {
            return drops.dropped(message, as: delivery, session: session, reason: .qos0)
        }
        // The previous holder gets the message too, unless it is a shared group's, and may have sent it.
        if session.inheritedAt != nil, identifiers.sharedGroup == 0, ownership?.mayBeServedElsewhere(session) == true {
            return drops.dropped(message, as: delivery, session: session, reason: .sessionReplaced)
        }
        let copy = publication.copy(of: message)
        let queued = QueuedMessage(message: copy, qos: qos, isRetained: isRetained, identifiers: identifiers)
        if rules.wantsQueued, session.connection == nil { rules.messageQueued(queued, session: session) }
        enqueue(queued, in: session)
    }

    /// Appends to the session's queue in memory, and drops what exceeds its limits or its share.
    func enqueue(_ message: QueuedMessage, in session: Session) {
        session.statistics.enqueued += 1
        let before = session.queue.weight
        session.queue.append(message, shards: context.shardCount)
        // A queue whose share has shrunk gives up twice what it gets, so that it approaches the share gradually.
        let floor = 2 * before - session.queue.weight
        while let excess = session.queue.popExcess(context.settings.queueLimits) {
            drops.dropped(excess, session: session, reason: .queueFull)
        }
        while let excess = session.queue.popAboveShare(of: context.settings.totalQueueBytes, floor: floor) {
            drops.dropped(excess, session: session, reason: .queueFull, cause: .memoryFull)
            context.counters.allQueuesFull.add(1)
        }
    }

    /// Queues the messages that arrived while the session was moving here.
    func deliver(parked: [QueuedMessage], to session: Session) {
        for queued in parked { enqueue(queued, in: session) }
    }

    // MARK: Sending from the queue

    /// Sends a resumed session's unacknowledged messages in order, then its queue. [MQTT-4.4.0-1] [MQTT-4.8.2-4]
    /// [MQTT3-4.4.0-1]
    func resume(_ session: Session) {
        if rules.wantsQueued, session.reportedMessages == nil {
            session.reportedMessages = Set(session.messagesInMemory.map(\.message.header.id))
        }
        session.inflight.beginResend()
        streams.resume(session)
        sendQueued(of: session)
    }

    /// Sends queued messages while the client's in-flight window and buffer have room.
    @inline(__always)
    func sendQueued(of session: Session) {
        if session.hasWaiting || session.inflight.hasResends || session.hasStreamBacklog { drainQueue(of: session) }
    }

    /// Sends the retained messages that a subscription asks for.
    func sendRetained(for subscription: Subscription, isNew: Bool) {
        if retained.request(for: subscription, isNew: isNew) { sendQueued(of: subscription.session) }
    }

    /// Sends the retained messages of other nodes that new subscriptions have missed. Call it twice a second.
    func sendLateRetained() { for session in retained.findLate() { sendQueued(of: session) } }

    /// The session log has fed a message that was published with the retain flag.
    func noteFed(retained message: MessageID, to session: Session) { retained.late.noteFed(message, to: session) }

    @inline(never)
    private func drainQueue(of session: Session) {
        guard let writer = session.writer, !writer.isClosed else { return }
        // The caller's reference is unretained, and sending may close the connection and end the session.
        let retainedSession = Unmanaged.passRetained(session)
        defer {
            if session.hasStreamBacklog { streams.sendQueued(of: session) }
            retainedSession.release()
        }
        while session.inflight.hasResends, writer.hasRoom,
            let entry = session.inflight.nextResend(limit: writer.limits.receiveMaximum)
        {
            resend(entry, session: session, writer: writer)
        }
        guard session.hasWaiting else { return }
        repeat {
            if session.isPersistent {
                sender?.sendQueued(of: session, to: writer)
            } else {
                while writer.hasRoom, let next = Self.takeNext(of: session, hasWindow: session.hasWindow(on: writer)) {
                    transmit(next, session: session, writer: writer)
                }
            }
        } while !writer.isClosed && !session.retainedRequests.isEmpty && session.retainedBacklog.isEmpty
            && retained.findRequested(session)
        if session.hasWaiting { context.hasThrottledClient = true }
    }

    /// Retained messages come before the queue. A full window delays only QoS 1 and 2. [MQTT-3.3.4-10]
    private static func takeNext(of session: Session, hasWindow: Bool) -> QueuedMessage? {
        if let retained = session.retainedBacklog.popUnacknowledged() { return QueuedMessage(retained) }
        guard hasWindow else { return session.queue.popFirstUnacknowledged() }
        return session.retainedBacklog.popOther().map(QueuedMessage.init) ?? session.queue.popFirst()
    }

    /// Sends a queued message unless it has expired. [MQTT-3.3.2-5]
    func transmit(_ queued: QueuedMessage, session: Session, writer: PacketWriter) {
        guard queued.message.traits.expiresAt > context.wall else {
            return drops.dropped(queued, session: session, reason: .expired)
        }
        withExtendedLifetime(queued.message) {
            transmit(
                queued.message.view, message: queued.message, qos: queued.qos, isRetained: queued.isRetained,
                identifiers: queued.identifiers, session: session, writer: writer)
        }
    }

    /// Sends a message again with DUP and its packet identifier, or its PUBREL. [MQTT-3.3.1-1] [MQTT3-3.3.1-1]
    func resend(_ entry: InflightEntry, session: Session, writer: PacketWriter) {
        guard let message = entry.message else { return writer.acknowledge(.pubrel, entry.packetIdentifier, .success) }
        defer { withExtendedLifetime(message) {} }
        let fits = writer.send(
            message.view, qos: entry.qos, isRetained: entry.isRetained, isDuplicate: true,
            packetIdentifier: entry.packetIdentifier, identifiers: entry.identifiers)
        guard fits else {
            session.inflight.discard(entry.packetIdentifier)
            return drops.dropped(message.view, as: entry.delivery, session: session, reason: .tooLarge)
        }
        guard entry.position != InflightEntry.streamed else { return }
        context.countedTopics?.find(message.view.topic)?.countDelivered(qos: entry.qos)
        if rules.wantsDelivered { rules.messageDelivered(message.view, as: entry.delivery, session: session) }
    }
}
