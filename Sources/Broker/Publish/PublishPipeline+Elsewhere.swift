import Buffers
import Topics

/// Messages that go to other shards and nodes, and those that come from there.
extension Shard {
    // MARK: Other shards

    /// One mail per shard, however many targets it has there. The mail carries the message; the shard finds its targets.
    @inline(__always)
    func deliverElsewhere(
        _ message: MessageView, _ shared: inout Message?, route: Route, isMail: Bool = false
    ) {
        var shards = route.remoteShards
        if route.storedShards != 0, message.traits.qos > 0 {
            if isMail { durable?.relay(shards: route.storedShards) } else { durable?.await(shards: route.storedShards) }
        }
        let asReference = message.traits.qos > 0 || message.payload.count >= 4096 || rules.needsPublisher
        while shards != 0 {
            let shard = shards.trailingZeroBitCount
            shards &= shards &- 1
            if asReference {
                let kept = shared ?? Message.make(copying: message)
                shared = kept
                useOutbox(shard).append(kept, epoch: route.epoch)
            } else {
                useOutbox(shard).append(message, epoch: route.epoch)
            }
        }
    }

    /// A message from another shard: for this shard's sessions, and for those that were here when it was routed.
    func receiveMail(_ message: MessageView, message shared: Message?, epoch: UInt64) {
        var shared = shared
        let hash = topicHash(message.topic)
        let route =
            cachedRoute(message.topic, hash: hash) ?? Unmanaged.passUnretained(readRoute(message.topic, hash: hash))
        route._withUnsafeGuaranteedRef { deliverHere(message, &shared, route: $0, epoch: epoch) }
        if !leaving.isEmpty { deliverToLeaving(message, &shared, epoch: epoch) }
    }

    private func deliverToLeaving(
        _ message: MessageView, _ shared: inout Message?, epoch: UInt64, belated: Belated? = nil
    ) {
        for departure in leaving.values where epoch < departure.epoch {
            if let belated, hadElsewhere(departure.session, belated) { continue }
            var draft = RouteDraft()
            for subscription in departure.session.subscriptions.values where subscription.shared == nil {
                let matches = withBytes(subscription.topicFilter) {
                    TopicSyntax.matches(filter: $0, topic: message.topic)
                }
                if matches { draft.add(subscription, movedAt: 0) }
            }
            draft.joinTargets()
            for target in draft.targets {
                withUnsafePointer(to: target) { deliver(message, &shared, target: $0, epoch: epoch) }
            }
        }
    }

    // MARK: Other nodes

    /// Whether the sessions here have got a client's message over another node, which has died before the client knew.
    @inline(never)
    func isHereAlready(_ message: MessageView) -> Bool {
        guard let links, links.publishing.exchange != 0,
            node.received.isOpen(links.publishing.exchange, message, now: now)
        else { return false }
        // The client must not hear of it before it is stored, wherever that is.
        durable?.requireCommitted()
        durable?.await(shards: otherShards)
        return true
    }

    @inline(never)
    func deliverToNodes(_ message: MessageView, _ shared: inout Message?, route: Route) {
        let keeping = message.traits.qos > 0 ? route.storedNodes : 0
        let others = route.remoteNodes & ~(keeping | route.absentNodes)
        uncountedLinks?._withUnsafeGuaranteedRef { $0.append(message, to: others, withPublisher: rules.needsPublisher) }
        if keeping != 0 { links?.append(message, &shared, keptBy: keeping, absent: route.absentNodes) }
        if route.absentNodes != 0, message.traits.qos == 0 { dropped(message, reason: .nodeDown) }
    }

    /// A message that was published on another node: for the sessions here, as by a local publish of now.
    @inline(__always)
    func deliverFromNode(_ message: MessageView, route: Route) {
        var shared: Message?
        deliverHere(message, &shared, route: route, epoch: .max)
        if route.remoteShards != 0 { deliverElsewhere(message, &shared, route: route, isMail: true) }
    }

    /// What another node has kept for this one's persistent sessions while it was away. Others came later, or lost it.
    func deliverBelated(_ message: MessageView, _ belated: Belated, route: Route) {
        var shared: Message?
        deliverBelated(message, &shared, belated, route: route, epoch: .max)
        guard route.storedShards != 0 else { return }
        durable?.relay(shards: route.storedShards)
        let kept = shared ?? Message.make(copying: message)
        nonisolated(unsafe) let owned = kept  // immutable
        let epoch = route.epoch
        var shards = route.storedShards
        while shards != 0 {
            let target = shards.trailingZeroBitCount
            shards &= shards &- 1
            send(to: target) { $0.receiveBelated(owned, belated, epoch: epoch) }
        }
    }

    private func deliverBelated(
        _ message: MessageView, _ shared: inout Message?, _ belated: Belated, route: Route, epoch: UInt64
    ) {
        for target in route.targets where target.session.isStored && !hadElsewhere(target.session, belated) {
            withUnsafePointer(to: target) { deliver(message, &shared, target: $0, epoch: epoch) }
        }
    }

    /// Whether a session that came later has had it where it was.
    private func hadElsewhere(_ session: Session, _ belated: Belated) -> Bool {
        guard let place = session.formerPlace, let links else { return false }
        return place.had(belated, links.hub.turns)
    }

    private func receiveBelated(_ message: Message, _ belated: Belated, epoch: UInt64) {
        withExtendedLifetime(message) {
            var shared: Message? = message
            let topic = message.view.topic
            let hash = topicHash(topic)
            let route = cachedRoute(topic, hash: hash) ?? Unmanaged.passUnretained(readRoute(topic, hash: hash))
            route._withUnsafeGuaranteedRef {
                deliverBelated(message.view, &shared, belated, route: $0, epoch: epoch)
            }
            if !leaving.isEmpty { deliverToLeaving(message.view, &shared, epoch: epoch, belated: belated) }
        }
    }
}
