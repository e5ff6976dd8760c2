import Buffers
import MQTTCodec
import Topics

extension Connection {
    /// SUBSCRIBE: each filter is granted or refused for itself; routing is in force when SUBACK leaves. [MQTT-3.8.4-1]
    /// [MQTT-3.8.4-2] [MQTT-3.8.4-5] [MQTT-3.8.4-6] [MQTT-3.8.4-7] [MQTT-3.9.3-1] [MQTT-2.2.1-6] [MQTT3-2.3.1-7]
    /// [MQTT3-3.8.4-1] [MQTT3-3.8.4-2] [MQTT3-3.8.4-4] [MQTT3-3.8.4-5] [MQTT3-3.9.3-1]
    ///
    /// SUBACK says what it has to say by its codes, without Reason String or User Property. [MQTT-3.9.2-1]
    /// [MQTT-3.9.2-2]
    func handleSubscribe(_ packet: SubscribePacket) throws(ProtocolViolation) {
        guard let session, let denied = try deniedSubscriptions(packet, session: session) else { return }
        let exclusive = exclusiveFilters(packet, denied, session: session)
        guard !exclusive.isEmpty else { return subscribe(packet, denied, session: session) }
        claim(exclusive, for: session) { $0.subscribe(packet, denied, session: session) }
    }

    /// What the client may subscribe to if nobody else does.
    private func exclusiveFilters(
        _ packet: SubscribePacket, _ denied: [Int: ReasonCode], session: Session
    ) -> [ByteString] {
        guard shard.settings.topics.exclusiveSubscription else { return [] }
        return packet.subscriptions.enumerated().compactMap { index, entry in
            guard ExclusiveFilter.inner(entry.filter) != nil, denied[index] == nil,
                refusal(of: entry.filter, session: session) == nil,
                let filter = rewritten(entry.filter, session: session)
            else { return nil }
            return ExclusiveFilter.inner(filter).map { ByteString($0) }
        }
    }

    private func subscribe(_ packet: SubscribePacket, _ denied: [Int: ReasonCode], session: Session) {
        let identifier = packet.properties.subscriptionIdentifiers.first ?? 0
        var reasons: [ReasonCode] = []
        var replays: [(Subscription, isNew: Bool)] = []
        for (index, entry) in packet.subscriptions.enumerated() {
            if let refusal = refusal(of: entry.filter, session: session) {
                reasons.append(isV5 ? refusal : .unspecifiedError)
                continue
            }
            if let reason = denied[index] {
                reasons.append(isV5 ? reason : .unspecifiedError)
                continue
            }
            guard let filter = rewritten(entry.filter, session: session) else {
                reasons.append(isV5 ? .topicFilterInvalid : .unspecifiedError)
                continue
            }
            let options = DeliveryOptions(
                // [MQTT-3.2.2-10]
                qos: min(entry.options.qos.rawValue, shard.settings.maxQoS),
                noLocal: entry.options.noLocal || isBridge || shard.settings.ignoresLoopDelivery && !isV5,
                // The other broker is to retain what this one does, and not to get back what it sent.
                retainAsPublished: entry.options.retainAsPublished || isBridge,
                retainHandling: entry.options.retainHandling.rawValue, subscriptionIdentifier: identifier)
            let subscription = Subscription(
                session: session, filter: filter, options: options, claim: Subscription.topicFilter(of: entry.filter))
            guard shard.router.exclusive.allows(subscription), shard.save(subscription, of: session) else {
                reasons.append(isV5 ? .quotaExceeded : .unspecifiedError)
                continue
            }
            replays.append((subscription, install(subscription, in: session, properties: packet.properties)))
            reasons.append(ReasonCode.granted(options.qos))
        }
        if reasons.count(where: \.isError) > denied.count { shard.counters.failed(.subscribe) }
        if session.durable != nil { shard.durable?.hold(self) }
        writeWithinLimit(.suback) {
            SubackPacket(packetIdentifier: packet.packetIdentifier, reasons: reasons).encode(to: $0, version: version)
        }
        for (subscription, isNew) in replays { sendRetained(subscription, isNew: isNew, session: session) }
    }

    /// Puts a subscription in force, in place of one with the same filter. [MQTT-3.8.4-3] [MQTT3-3.8.4-3]
    /// [MQTT-3.8.4-4]
    /// - Returns: whether there was none.
    func install(_ subscription: Subscription, in session: Session, properties: Properties) -> Bool {
        let previous = session.add(subscription)
        // The new one first, so that no message falls between them.
        shard.router.add(subscription)
        if let previous { shard.router.remove(previous) }
        shard.counters.subscribes.add(1)
        shard.rules.sessionSubscribed(self, session: session, subscription: subscription, properties: properties)
        tellSubscribed(subscription, session: session)
        return previous == nil
    }

    /// The filter as `rewrite` has it, prefixes untouched; nil when what came out is none.
    private func rewritten(_ filter: String, session: Session) -> String? {
        guard shard.rewriter != nil else { return filter }
        let plain = Subscription.topicFilter(of: filter)
        switch withBytes(plain, { shard.rewrite(.subscribe, $0, publisher: session.publisher) }) {
        case .unchanged: return filter
        case .refused: return nil
        case .topic(let bytes):
            let prefix = filter.utf8.dropLast(plain.utf8.count)
            let result = String(decoding: Array(prefix) + bytes, as: UTF8.self)
            return result.utf8.count <= 65_535 ? result : nil
        }
    }

    func refusal(of wanted: String, session: Session) -> ReasonCode? {
        let settings = shard.settings
        let shared = SharedFilter(wanted)
        let filter = Subscription.topicFilter(of: wanted)
        if shared != nil, !settings.sharedSubscription { return .sharedSubscriptionsNotSupported }
        if ExclusiveFilter.inner(wanted) != nil, !settings.topics.exclusiveSubscription {
            return .topicFilterInvalid
        }
        return withBytes(filter) { bytes in
            // [MQTT3-3.8.3-2]
            guard TopicSyntax.isFilter(bytes) else { return .topicFilterInvalid }
            if TopicSyntax.levels(bytes) > settings.maxTopicLevels { return .topicFilterInvalid }
            if !settings.wildcardSubscription, TopicSyntax.hasWildcard(bytes) {
                return .wildcardSubscriptionsNotSupported
            }
            if session.subscriptions.count >= settings.maxSubscriptions
                || session.filterBytes + Session.cost(ofFilter: wanted) > Session.maximumFilterBytes,
                session.subscriptions[ByteString(wanted)] == nil
            {
                shard.counters.subscriptionsOverQuota.add(1)
                return .quotaExceeded
            }
            return nil
        }
    }

    /// The retained messages of a new subscription. [MQTT-3.3.1-9] [MQTT-3.3.1-10] [MQTT-3.3.1-11] [MQTT3-3.3.1-6]
    /// [MQTT3-3.3.1-8]
    func sendRetained(_ subscription: Subscription, isNew: Bool, session: Session) {
        let handling = subscription.options.retainHandling
        guard subscription.shared == nil, handling == 0 || handling == 1 && isNew else { return }
        // One subscription may ask for all there are; the next waits until those are on their way.
        if session.retainedBacklog.count < shard.settings.queueLimits.messages, session.retainedRequests.isEmpty {
            findRetained(subscription, session: session)
        } else {
            session.requestRetained(subscription)
        }
        sendWaiting()
    }

    private func findRetained(_ subscription: Subscription, session: Session) {
        let options = subscription.options
        withBytes(subscription.topicFilter) { filter in
            shard.node.retained.match(filter, now: shard.wall) { message in
                if options.noLocal, message.isFrom(session) { return }
                guard shard.mayStillPublish(message) else { return }
                session.retainedBacklog.append(
                    RetainedDelivery(
                        message: message, qos: shard.settings.grantedQoS(message.traits.qos, options.qos),
                        identifier: options.subscriptionIdentifier))
            }
        }
    }

    /// Looks up what subscriptions have asked for while there was too much of it, once that has been sent.
    /// - Returns: whether there is something to send.
    @inline(never)
    func findRequestedRetained(_ session: Session) -> Bool {
        while session.retainedBacklog.isEmpty {
            guard let subscription = session.retainedRequests.popFirst() else { return false }
            if session.isCurrent(subscription) { findRetained(subscription, session: session) }
        }
        return true
    }

    /// UNSUBSCRIBE: filters are compared byte by byte. [MQTT-3.10.4-1] [MQTT-3.10.4-2] [MQTT-3.10.4-4] [MQTT-3.10.4-5]
    /// [MQTT-3.10.4-6] [MQTT-3.11.3-1] [MQTT3-3.10.4-1] [MQTT3-3.10.4-2] [MQTT3-3.10.4-4] [MQTT3-3.10.4-5]
    /// [MQTT3-3.10.4-6]
    ///
    /// What is in flight stays there until it is acknowledged. [MQTT-3.10.4-3] [MQTT3-3.10.4-3] UNSUBACK has codes alone,
    /// without Reason String or User Property. [MQTT-3.11.2-1] [MQTT-3.11.2-2]
    func handleUnsubscribe(_ packet: UnsubscribePacket) {
        guard let session else { return }
        let reasons: [ReasonCode] = packet.filters.map { filter in
            unsubscribe(rewritten(filter, session: session) ?? filter, session: session, properties: packet.properties)
                ? .success : .noSubscriptionExisted
        }
        if session.durable != nil { shard.durable?.hold(self) }
        writeWithinLimit(.unsuback) {
            UnsubackPacket(packetIdentifier: packet.packetIdentifier, reasons: reasons).encode(to: $0, version: version)
        }
    }

    /// - Returns: false if there was no such subscription.
    func unsubscribe(_ filter: String, session: Session, properties: Properties) -> Bool {
        guard let subscription = session.subscriptions[ByteString(filter)] else { return false }
        shard.end(subscription, of: session)
        shard.counters.unsubscribes.add(1)
        shard.rules.sessionUnsubscribed(self, session: session, subscription: subscription, properties: properties)
        tellUnsubscribed(subscription, session: session)
        return true
    }
}

extension Session {
    /// Keeps a subscription whose retained messages are to be looked up later. One that has been replaced or ended asks for
    /// nothing any more, so there are never many more than subscriptions.
    fileprivate func requestRetained(_ subscription: Subscription) {
        retainedRequests.append(subscription)
        if retainedRequests.count > 2 * subscriptions.count + 16 { retainedRequests.removeAll { !isCurrent($0) } }
    }

    fileprivate func isCurrent(_ subscription: Subscription) -> Bool {
        subscriptions[ByteString(subscription.filter)] === subscription
    }
}

extension Message {
    /// Whether the session's client has published it, in this session or an earlier one. [MQTT-3.8.3-3]
    fileprivate func isFrom(_ session: Session) -> Bool {
        traits.publisherID == session.id
            || header.publisher.map { $0.clientID.utf8.elementsEqual(session.clientID.utf8) } ?? false
    }
}
