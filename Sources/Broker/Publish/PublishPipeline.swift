import Buffers
import MQTTCodec

/// The way of a message: rules → retain → route → sessions here, shards elsewhere. One way for all messages of a publisher,
/// so they stay in their order. [MQTT-4.6.0-5] [MQTT-4.6.0-6] [MQTT3-4.6.0-5] [MQTT3-4.6.0-6]
extension Shard {
    @inline(__always)
    func cachedRoute(_ topic: Bytes, hash: UInt64) -> Unmanaged<Route>? {
        cache.find(topic, hash: hash, router: router)
    }

    /// Publishes a client's message.
    /// - Parameter cached: what ``cachedRoute(_:hash:)`` gave.
    /// - Returns: whether anybody subscribes to the topic.
    @inline(__always)
    func publish(_ message: MessageView, hash: UInt64, cached: Unmanaged<Route>?, from connection: Connection) -> Bool {
        let route = cached ?? Unmanaged.passUnretained(readRoute(message.topic, hash: hash))
        let result = route._withUnsafeGuaranteedRef { route -> Bool in
            if isCongested(route, message) { pause(connection, feedsSinks: route.rules != nil) }
            return dispatch(message, route: route)
        }
        // Whoever sets off the messages of rules waits for them as for its own.
        if !republished.isEmpty, publishRepublished() { pause(connection, feedsSinks: true) }
        return result
    }

    /// Whether a shard or sink that the route feeds asks its publishers to wait. A shared group may feed any shard; what is retained goes
    /// to all nodes.
    @inline(__always)
    private func isCongested(_ route: Route, _ message: MessageView) -> Bool {
        congestedShards != 0 && (congestedShards & route.remoteShards != 0 || !route.groups.isEmpty)
            || route.rules != nil && rules.isCongested
            || route.remoteNodes != 0 && isCongested(nodes: route.remoteNodes)
            || (!route.groups.isEmpty || message.traits.isRetained) && isCongested(nodes: .max)
    }

    @inline(never)
    private func isCongested(nodes: UInt64) -> Bool {
        uncountedLinks?._withUnsafeGuaranteedRef { $0.congested & nodes != 0 } ?? false
    }

    /// Publishes a message of the broker itself: a will, a `$SYS` value, an errand.
    ///
    /// - Parameter isRewritable: whether `rewrite` has a say.
    @discardableResult
    func publish(_ message: Message, isRewritable: Bool = true) -> Bool {
        let hadSubscribers = publishOne(message, isRewritable: isRewritable).hadSubscribers
        if !republished.isEmpty { publishRepublished() }
        return hadSubscribers
    }

    private func publishOne(
        _ message: Message, isRewritable: Bool = true
    ) -> (hadSubscribers: Bool, isCongested: Bool) {
        var message = message
        if rewritesPublishes || message.view.topic.first == UInt8(ascii: "$") {
            guard let prepared = prepared(message, isRewritable: isRewritable) else { return (true, false) }
            message = prepared
        }
        let view = message.view
        let hash = topicHash(view.topic)
        let route = cachedRoute(view.topic, hash: hash) ?? Unmanaged.passUnretained(readRoute(view.topic, hash: hash))
        return route._withUnsafeGuaranteedRef { (dispatch(view, route: $0, message: message), isCongested($0, view)) }
    }

    /// What rules published meanwhile follows the message that they saw; their hop limit bounds the loop.
    /// - Returns: whether one of the messages went where publishers are asked to wait.
    @discardableResult
    func publishRepublished() -> Bool {
        var position = 0
        var sawCongestion = false
        while position < republished.count {
            if publishOne(republished[position]).isCongested { sawCongestion = true }
            position += 1
        }
        republished.removeAll(keepingCapacity: true)
        followingCount = 0
        return sawCongestion
    }

    @inline(never)
    func readRoute(_ topic: Bytes, hash: UInt64) -> Route {
        cache.match(topic, hash: hash, router: router, shard: index) { rules.runner(for: $0, topic: topic) }
    }

    @inline(__always)
    private func dispatch(_ message: MessageView, route: Route, message shared: Message? = nil) -> Bool {
        var shared = shared
        if !message.traits.bypassesHooks {
            if let runner = route.rules { rules.run(runner, message: message) }
            // [MQTT-3.3.1-8] [MQTT3-3.3.1-12]
            if message.traits.isRetained { retain(message) }
        }
        guard route.hasSubscribers else {
            // A rule that consumes has seen the message and stands for a subscriber.
            if let runner = route.rules, runner.consumes, !message.traits.bypassesHooks { return true }
            // What the node says of itself is not missed by anybody. [EMQX metrics: messages.dropped]
            if !message.topic.starts(with: "$SYS/".utf8) { counters.countMessagesDropped(.noSubscribers) }
            if rules.wantsDropped { rules.messageDropped(message, reason: "no_subscribers") }
            return false
        }
        if !message.traits.isResent || !isHereAlready(message) {
            deliverHere(message, &shared, route: route, epoch: .max)
            if route.remoteShards != 0 { deliverElsewhere(message, &shared, route: route) }
        }
        if route.remoteNodes != 0 { deliverToNodes(message, &shared, route: route) }
        if !route.groups.isEmpty { deliverToGroups(message, &shared, route: route) }
        return true
    }

    // MARK: Sessions on this shard

    @inline(__always)
    func deliverHere(_ message: MessageView, _ shared: inout Message?, route: Route, epoch: UInt64) {
        let targets = route.targets
        for position in 0..<targets.count {
            deliver(message, &shared, target: targets.baseAddress.unsafelyUnwrapped + position, epoch: epoch)
        }
    }

    @inline(__always)
    func deliver(
        _ message: MessageView, _ shared: inout Message?, target: UnsafePointer<LocalTarget>, epoch: UInt64
    ) {
        // A message by a route older than the session's move reaches it by the shard that it left.
        guard target.pointee.movedAt <= epoch else { return }
        target.pointee.uncountedSession._withUnsafeGuaranteedRef { session in
            // [MQTT-3.8.3-3]
            if target.pointee.noLocal, message.traits.publisherID == session.id {
                let delivery = DeliveryTraits(qos: message.traits.qos, isRetained: message.traits.isRetained)
                dropped(message, as: delivery, session: session, reason: .noLocal)
                return
            }
            if target.pointee.onlyLocal, message.traits.publisherID != session.id { return }
            offer(
                message, &shared, qos: settings.grantedQoS(message.traits.qos, target.pointee.qos),
                // [MQTT-3.3.1-12] [MQTT-3.3.1-13] [MQTT3-3.3.1-9]
                isRetained: target.pointee.retainAsPublished && message.traits.isRetained,
                identifiers: target.pointee.identifiers, session: session)
        }
    }

    /// Sends a message to a session's client, or keeps it in the session. [MQTT-4.5.0-1] [MQTT3-3.1.2-5]
    /// [MQTT3-4.5.0-1]
    @inline(__always)
    func offer(
        _ message: MessageView, _ shared: inout Message?, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers,
        session: Session
    ) {
        guard session.attachedShard == index else {
            park(message, &shared, qos: qos, isRetained: isRetained, identifiers: identifiers, session: session)
            return
        }
        if qos > 0, let stored = session.durable {
            offerStored(
                message, &shared, qos: qos, isRetained: isRetained, identifiers: identifiers, session: session,
                durable: stored)
            return
        }
        let isSent = session.uncountedConnection?._withUnsafeGuaranteedRef { connection in
            transmitAtOnce(
                message, &shared, qos: qos, isRetained: isRetained, identifiers: identifiers, session: session,
                connection: connection)
        }
        if isSent ?? false { return }
        keep(message, &shared, qos: qos, isRetained: isRetained, identifiers: identifiers, session: session)
    }

    /// - Returns: false when the client has no room, or something waits that goes first.
    @inline(__always)
    private func transmitAtOnce(
        _ message: MessageView, _ shared: inout Message?, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers, session: Session, connection: Connection
    ) -> Bool {
        guard connection.phase == .connected, connection.backlog < connection.highWaterMark else { return false }
        if qos == 0 {
            // What waits for the buffer goes first; what waits for the window does not hold QoS 0 back.
            guard session.queue.unacknowledged == 0, !session.retainedBacklog.hasUnacknowledged else { return false }
            transmit(
                message, message: nil, qos: 0, isRetained: isRetained, identifiers: identifiers, session: session,
                connection: connection)
            return true
        }
        guard !session.hasWaiting, connection.hasWindow, !session.inflight.hasResends else { return false }
        let kept = shared ?? Message.make(copying: message)
        shared = kept
        transmit(
            message, message: kept, qos: qos, isRetained: isRetained, identifiers: identifiers, session: session,
            connection: connection)
        return true
    }

    /// Encodes a message for a client that has room for it: a new one for this client, so without DUP whatever its
    /// publisher set. [MQTT-3.3.1-3] [MQTT-4.3.1-1] [MQTT-4.3.2-2] [MQTT-4.3.3-2] [MQTT3-3.3.1-3] [MQTT3-4.3.1-1]
    /// - Parameter message: the owned form, needed for QoS 1 and 2.
    @inline(__always)
    func transmit(
        _ view: MessageView, message: Message?, qos: UInt8, isRetained: Bool, identifiers: SubscriptionIdentifiers,
        session: Session, connection: Connection
    ) {
        var packetIdentifier: UInt16 = 0
        if qos > 0, let message {
            packetIdentifier = session.inflight.add(message, qos: qos, isRetained: isRetained, identifiers: identifiers)
        }
        let fits = connection.send(
            view, qos: qos, isRetained: isRetained, isDuplicate: false, packetIdentifier: packetIdentifier,
            identifiers: identifiers)
        guard fits else {
            if packetIdentifier != 0 { session.inflight.discard(packetIdentifier) }
            let delivery = DeliveryTraits(qos: qos, isRetained: isRetained, identifier: identifiers.first)
            dropped(view, as: delivery, session: session, reason: .tooLarge)
            return
        }
        session.statistics.delivered += 1
        if rules.wantsDelivered {
            let delivery = DeliveryTraits(qos: qos, isRetained: isRetained, identifier: identifiers.first)
            rules.messageDelivered(view, as: delivery, session: session)
        }
    }

    @inline(never)
    private func keep(
        _ message: MessageView, _ shared: inout Message?, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers,
        session: Session
    ) {
        guard !session.isTerminated else {
            guard let reason = session.endReason else { return }
            let delivery = DeliveryTraits(qos: qos, isRetained: isRetained, identifier: identifiers.first)
            return dropped(message, as: delivery, session: session, reason: reason)
        }
        if let tail = session.tail { return tail.append(message, shared: shared) }
        if qos == 0, !settings.queuesQoS0 {
            let delivery = DeliveryTraits(qos: 0, isRetained: isRetained, identifier: identifiers.first)
            dropped(message, as: delivery, session: session, reason: .qos0)
            return
        }
        let kept = shared ?? Message.make(copying: message)
        shared = kept
        enqueue(QueuedMessage(message: kept, qos: qos, isRetained: isRetained, identifiers: identifiers), in: session)
    }

    func enqueue(_ message: QueuedMessage, in session: Session) {
        var message = message
        if let stored = session.durable { message.storedBefore = stored.queue.nextPosition }
        session.statistics.enqueued += 1
        session.queue.append(message)
        while let pushedOut = session.queue.popExcess(settings.queueLimits) {
            dropped(pushedOut, session: session, reason: .queueFull)
        }
        if WaitingMemory.bytes > settings.totalQueueBytes { makeRoom(message.message.byteCount, in: session) }
    }

    /// All queues together are as large as they may be: what comes takes the place of what this client has waited for longest.
    private func makeRoom(_ bytes: Int, in session: Session) {
        var freed = 0
        while freed < bytes, var given = session.queue.popLeast() {
            // One that others wait for as well stays.
            freed += QueuePlaces.size + (isKnownUniquelyReferenced(&given.message) ? given.message.byteCount : 0)
            dropped(given, session: session, reason: .queueFull)
        }
        counters.allQueuesFull.add(1)
    }

    /// The session is on its way here; it finds the message when it arrives.
    @inline(never)
    private func park(
        _ message: MessageView, _ shared: inout Message?, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers,
        session: Session
    ) {
        let kept = shared ?? Message.make(copying: message)
        shared = kept
        if qos > 0, session.isStored { durable?.awaitArrival() }
        let key = ObjectIdentifier(session)
        if arriving[key] == nil {
            lastArrival += 1
            arriving[key] = Arrival(turn: lastArrival)
        }
        arriving[key]?.messages.append(
            QueuedMessage(message: kept, qos: qos, isRetained: isRetained, identifiers: identifiers))
        // The session itself is in other hands.
        while let excess = arriving[key]?.messages.popExcess(Arrival.limits(settings)) {
            if rules.wantsDeliveryDropped {
                dropped(excess, session: Session(placeholderFor: session.clientID), reason: .queueFull)
            } else {
                counters.countDropped(.queueFull)
            }
        }
    }
}
