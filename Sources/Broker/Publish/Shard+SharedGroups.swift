import Buffers
import Topics

/// Messages of shared subscriptions: one member of each group gets them, on this shard, another one, or another node.
extension Shard {
    @inline(never)
    func deliverToGroups(_ message: MessageView, _ shared: inout Message?, route: Route) {
        for group in route.groups where !hasRecovered(message, group) {
            if RecoveredExchanges.isDelayed(message.traits.exchange), deliverToPlace(message, &shared, group: group) {
                continue
            }
            deliverToGroup(message, &shared, group: group, client: client(of: message))
        }
    }

    // MARK: Delayed messages

    /// Chooses the node of which a group's member gets a delayed message, where there are several. It will be the same one if the message has to
    /// be published again after a crash: that one knows whether it has it, and no other.
    /// - Returns: what the store has to know before the message is published; nil when that is nothing.
    func choosePlaces(for message: MessageView) -> RecoveredExchanges.Entry? {
        let hash = topicHash(message.topic)
        let route =
            cachedRoute(message.topic, hash: hash) ?? Unmanaged.passUnretained(readRoute(message.topic, hash: hash))
        return route._withUnsafeGuaranteedRef { route in
            var places: [UInt64] = []
            for group in route.groups where !group.remote.isEmpty && !hasRecovered(message, group) {
                let others = (group.remote + group.absent).map(\.name)
                guard !([node.name] + others).contains(where: { isPlace($0, of: group, for: message) }) else {
                    continue
                }
                let chooser = SharedChooser(
                    strategy: router.strategy, topic: message.topic, client: client(of: message))
                var name = node.name
                if case .node(let slot) = group.choose(chooser, sticky: &sticky, random: &random) {
                    name = group.remote.first { $0.slot == slot }?.name ?? name
                }
                places.append(RecoveredExchanges.holder(node: name, group: group.group.hash))
            }
            return places.isEmpty ? nil : node.recovered.add(places, of: message)
        }
    }

    private func isPlace(_ name: String, of group: GroupSnapshot, for message: MessageView) -> Bool {
        node.recovered.contains(message, for: RecoveredExchanges.holder(node: name, group: group.group.hash))
    }

    /// - Returns: false when no node was chosen, or its members have gone.
    private func deliverToPlace(_ message: MessageView, _ shared: inout Message?, group: GroupSnapshot) -> Bool {
        if isPlace(node.name, of: group, for: message) {
            return deliverToMember(message, &shared, group: group, client: client(of: message), isMail: false)
        }
        if let place = group.remote.first(where: { isPlace($0.name, of: group, for: message) }) {
            links?.append(
                message, &shared, group: group.group, passes: 0, to: place.slot, isKept: place.isStored, isMail: false)
            return true
        }
        guard let place = group.absent.first(where: { isPlace($0.name, of: group, for: message) }) else { return false }
        links?.store(message, group: group.group, for: place.slot)
        return true
    }

    // MARK: Members

    private func client(of message: MessageView) -> Bytes {
        message.publisher?.clientIDValue.bytes ?? Bytes(start: nil, count: 0)
    }

    /// - Parameters:
    ///   - client: the publisher's client identifier.
    ///   - passes: how many nodes have passed it on before.
    ///   - isMail: another shard's or node's message, or that of a session that has gone: no client of this shard waits
    ///     for it.
    func deliverToGroup(
        _ message: MessageView, _ shared: inout Message?, group: GroupSnapshot, client: Bytes, passes: UInt8 = 0,
        isMail: Bool = false
    ) {
        let chooser = SharedChooser(strategy: router.strategy, topic: message.topic, client: client)
        switch group.choose(chooser, sticky: &sticky, random: &random) {
        case .member(let member): deliver(message, &shared, to: member, isMail: isMail)
        case .node(let slot):
            links?.append(
                message, &shared, group: group.group, passes: passes, to: slot, isKept: group.isStored(on: slot),
                isMail: isMail)
        case nil:
            if let keeper = group.keeper, message.traits.qos > 0 {
                links?.store(message, group: group.group, for: keeper)
            } else {
                dropped(message, reason: group.keeper == nil ? .noSubscribers : .nodeDown)
            }
        }
    }

    /// Whether a member of the group had got this QoS 2 message in an earlier life of the node. Asked when it arrives: what a member leaves
    /// behind is the very copy that it had got.
    @inline(__always)
    func hasRecovered(_ message: MessageView, _ group: GroupSnapshot) -> Bool {
        message.traits.exchange != 0
            && node.recovered.contains(message, for: RecoveredExchanges.holder(group: group.group.hash))
    }

    /// A message of which another node has left the choice to this one.
    /// - Returns: false when there is no member here.
    func deliverToMember(
        _ message: MessageView, _ shared: inout Message?, group: GroupSnapshot, client: Bytes, isMail: Bool = true
    ) -> Bool {
        let chooser = SharedChooser(
            strategy: router.strategy, topic: message.topic, client: client, isForNode: true)
        guard case .member(let member) = group.choose(chooser, sticky: &sticky, random: &random) else { return false }
        deliver(message, &shared, to: member, isMail: isMail)
        return true
    }

    private func deliver(
        _ message: MessageView, _ shared: inout Message?, to chosen: Subscription, isMail: Bool
    ) {
        let place = chosen.session.place.shard
        if place == index {
            offerShared(message, &shared, to: chosen)
        } else {
            let kept = shared ?? Message.make(copying: message)
            shared = kept
            if message.traits.qos > 0, chosen.session.isStored {
                if isMail { durable?.relay(to: place) } else { durable?.await(shards: 1 << UInt64(place)) }
            }
            useOutbox(place).append(kept, to: chosen)
        }
    }

    /// A message for a member of a shared group that was chosen on another shard.
    func deliverShared(_ message: Message, to subscription: Subscription) {
        let place = subscription.session.place.shard
        guard place == index || isLeaving(subscription.session) else {
            // It has moved on; the mail follows it.
            if message.traits.qos > 0, subscription.session.isStored { durable?.relay(to: place) }
            useOutbox(place).append(message, to: subscription)
            return
        }
        if subscription.session.attachedShard == index, subscription.hasEnded {
            // It has gone for good before the message came. [MQTT-3.10.4-2]
            redispatch(message, group: subscription.sharedGroup.load(ordering: .relaxed))
            return
        }
        var shared: Message? = message
        offerShared(message.view, &shared, to: subscription)
    }

    /// The member that was chosen has gone for good: another one gets the message. The one that has gone is no member any
    /// more, so this ends. [MQTT5 §4.8.2]
    ///
    /// - Parameter isMail: no client of this shard waits for it.
    @inline(never)
    func redispatch(_ message: Message, group number: UInt32, isMail: Bool = true) {
        guard let group = router.sharedGroup(number) else { return dropped(message, reason: .noSubscribers) }
        counters.messagesRedispatched.add(1)
        var shared: Message? = message
        deliverToGroup(message.view, &shared, group: group, client: client(of: message.view), isMail: isMail)
    }

    /// [MQTT-4.8.2-3]
    private func offerShared(_ message: MessageView, _ shared: inout Message?, to subscription: Subscription) {
        var identifiers = SubscriptionIdentifiers()
        identifiers.add(subscription.options.subscriptionIdentifier)
        identifiers.sharedGroup = subscription.sharedGroup.load(ordering: .relaxed)
        offer(
            message, &shared, qos: settings.grantedQoS(message.traits.qos, subscription.options.qos),
            isRetained: subscription.options.retainAsPublished && message.traits.isRetained, identifiers: identifiers,
            session: subscription.session)
    }
}

extension Subscription {
    /// Whether its session gets nothing by this filter any more. On the session's shard.
    fileprivate var hasEnded: Bool { session.isTerminated || session.subscriptions[ByteString(filter)] == nil }
}
