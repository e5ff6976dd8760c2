import Buffers
import Sessions
import Topics

/// Gives each message of a shared subscription to one member: on this shard, another shard, or another node. Confined to
/// its shard.
final class SharedGroupDispatcher {
    /// How many nodes may pass a message on. Their views differ for milliseconds only.
    private static let maxPasses: UInt8 = 4

    private let context: ShardContext
    private let router: Router
    private let routes: RouteResolver
    private let delivery: Delivery
    private let drops: DropReporter
    private let moves: MovingSessions
    private let outboxes: Outboxes
    private let queues: (any MessageQueuing)?
    private let forwarding: (any NodeForwarding)?
    private var sticky: [ObjectIdentifier: StickyChoice] = [:]
    /// By group, the session log's candidates. Empty unless the strategy is fixed.
    private var storedMembers: [[UInt8]: GroupMembers] = [:]

    init(
        router: Router, routes: RouteResolver, delivery: Delivery, drops: DropReporter, moves: MovingSessions,
        outboxes: Outboxes,
        queues: (any MessageQueuing)?, forwarding: (any NodeForwarding)?, context: ShardContext
    ) {
        self.context = context
        self.router = router
        self.routes = routes
        self.delivery = delivery
        self.drops = drops
        self.moves = moves
        self.outboxes = outboxes
        self.queues = queues
        self.forwarding = forwarding
    }

    /// Delivers to one member of each of the route's groups.
    @inline(never)
    func dispatch(_ message: MessageView, _ publication: inout Publication, route: Route) {
        for group in route.groups where message.traits.qos > 0 || !group.isEmpty {
            deliverToGroup(
                message, &publication, group: group, client: message.publisherName, mayBeCounted: route.isCounted)
        }
    }

    /// - Parameters:
    ///   - client: the publisher's client identifier.
    ///   - passes: how many nodes have passed the message on.
    func deliverToGroup(
        _ message: MessageView, _ publication: inout Publication, group: GroupSnapshot, client: Bytes,
        passes: UInt8 = 0, mayBeCounted: Bool = true
    ) {
        var choice = choose(in: group, topic: message.topic, client: client)
        if message.traits.qos == 0, !storedMembers.isEmpty, choice?.isStored == true {
            choice = storedChoice(in: group, topic: message.topic, client: client) ?? choice
        }
        switch choice {
        case .member(let member): deliver(message, &publication, to: member, in: group, mayBeCounted: mayBeCounted)
        case .node(let slot, let isStored) where !isStored || message.traits.qos == 0:
            forwarding?.forward(
                message, group: group.group, to: slot, hop: GroupHop(passes: passes, isForStored: isStored))
        case nil where !group.hasStored || message.traits.qos == 0: drops.dropped(message, reason: .noSubscribers)
        case .node, nil: publishStored(message, &publication, in: group)
        }
    }

    /// - Parameter group: empty to forget all groups.
    func setStoredMembers(_ members: GroupMembers, of group: Bytes) {
        guard !group.isEmpty else { return storedMembers = [:] }
        storedMembers[Array(group)] = members.isEmpty ? nil : members
    }

    /// The member that the session log would choose; nil if it is not known here.
    private func storedChoice(in group: GroupSnapshot, topic: Bytes, client: Bytes) -> SharedChoice? {
        guard let (choice, turn) = router.strategy.fixedChoice(topic: topic, client: client),
            let chosen = storedMembers[group.group.name]?.choose(choice, turn: turn)
        else { return nil }
        guard chosen.node == context.nodeName else {
            return group.remote.first { $0.name == chosen.node }.map { .node($0.slot, isStored: true) }
        }
        return group.members.first { $0.session.clientID.utf8.elementsEqual(chosen.clientID.utf8) }.map { .member($0) }
    }

    /// The session log chooses among the persistent members.
    private func publishStored(_ message: MessageView, _ publication: inout Publication, in group: GroupSnapshot) {
        publication.storage.formUnion(queues?.publish(message, group: group.group) ?? [])
    }

    /// Another node has left the choice of a group's member to this one.
    /// - Parameter group: nil if this node knows no such group.
    func receiveFromNode(_ message: MessageView, group: GroupSnapshot?, client: Bytes, hop: GroupHop) {
        var publication = Publication()
        if let group, deliverToMember(message, &publication, group: group, client: client, hop: hop) { return }
        // The last member here has left meanwhile.
        guard let group else { return dropInTransit(message) }
        guard hop.passes < Self.maxPasses else { return drops.dropped(message, reason: .noSubscribers) }
        context.counters.messagesRedispatched.add(1)
        deliverToGroup(message, &publication, group: group, client: client, passes: hop.passes + 1)
    }

    /// Delivers another node's message to a member on this node.
    /// - Returns: false if there is none.
    func deliverToMember(
        _ message: MessageView, _ publication: inout Publication, group: GroupSnapshot, client: Bytes, hop: GroupHop
    ) -> Bool {
        if hop.isForStored, case .member(let member) = storedChoice(in: group, topic: message.topic, client: client) {
            deliver(message, &publication, to: member, in: group)
            return true
        }
        // The other node has given the persistent members their share.
        let isForLive = message.traits.qos > 0 || !hop.isForStored && storedMembers[group.group.name] != nil
        let group = isForLive && group.hasStored ? group.withoutStored : group
        guard case .member(let member) = choose(in: group, topic: message.topic, client: client, isLocal: true) else {
            return false
        }
        deliver(message, &publication, to: member, in: group)
        return true
    }

    /// - Parameter isLocal: only members on this node count.
    func choose(in group: GroupSnapshot, topic: Bytes, client: Bytes, isLocal: Bool = false) -> SharedChoice? {
        let chooser = SharedChooser(strategy: router.strategy, topic: topic, client: client, isForNode: isLocal)
        return group.choose(chooser, sticky: &sticky, random: &context.random)
    }

    /// Delivers a message whose receiver another shard has chosen.
    func receive(_ message: Message, for member: Subscription) {
        let session = member.session
        let shard = session.place.shard
        guard shard == context.index || moves.isLeaving(session) else {
            // The message follows the session to its next shard.
            return outboxes.outbox(for: shard).append(message, to: member)
        }
        if session.attachedShard == context.index,
            session.isTerminated || session.subscriptions[ByteString(member.filter)] == nil
        {
            // The member left the group before the message arrived. [MQTT-3.10.4-2]
            return reroute(message, to: member.shared.flatMap(router.sharedGroup))
        }
        var publication = Publication(message)
        offer(message.view, &publication, to: member)
    }

    /// Handles a message whose subscriber has left while it was in transit.
    /// - Parameter group: nil if no member of a shared group can take it.
    func reroute(_ message: Message, to group: GroupSnapshot?) {
        guard group == nil else { return redispatch(message, to: group) }
        withExtendedLifetime(message) { dropInTransit(message.view) }
    }

    /// Counts the message as dropped, unless it had other copies and its topic still has subscribers.
    private func dropInTransit(_ message: MessageView) {
        let route = routes.route(for: message.topic).takeUnretainedValue()
        if message.traits.copies != .several || !route.hasSubscribers { drops.foundNoSubscriber(message, on: route) }
    }

    /// Chooses another member, because the chosen one has left the group. [MQTT5 §4.8.2]
    @inline(never)
    func redispatch(_ message: Message, group number: UInt32) { redispatch(message, to: router.sharedGroup(number)) }

    /// - Parameter group: nil if it has no members left.
    func redispatch(_ message: Message, to group: GroupSnapshot?) {
        guard let group else { return drops.dropped(message, reason: .noSubscribers) }
        context.counters.messagesRedispatched.add(1)
        defer { withExtendedLifetime(message) {} }
        // The group has accepted the message, so losing it counts even if other subscribers have got it.
        var publication = Publication(message.traits.copies == .several ? nil : message)
        var view = message.view
        view.traits.copies = .unknown
        deliverToGroup(view, &publication, group: group, client: view.publisherName)
    }

    /// Forgets the sticky choices of members that are offline or gone.
    func sweep() {
        guard !sticky.isEmpty else { return }
        let reachable = router.reachableNodes.load(ordering: .relaxed)
        sticky = sticky.filter { $0.value.isUsable(reachable: reachable) }
    }

    private func deliver(
        _ message: MessageView, _ publication: inout Publication, to member: Subscription, in group: GroupSnapshot,
        mayBeCounted: Bool = true
    ) {
        if member.session.isStored, context.settings.grantedQoS(message.traits.qos, member.options.qos) > 0 {
            return publishStored(message, &publication, in: group)
        }
        let shard = member.session.place.shard
        guard shard != context.index else {
            return offer(message, &publication, to: member, mayBeCounted: mayBeCounted)
        }
        let copy = publication.copy(of: message)
        outboxes.outbox(for: shard).append(copy, to: member)
    }

    /// [MQTT-4.8.2-3]
    private func offer(
        _ message: MessageView, _ publication: inout Publication, to member: Subscription, mayBeCounted: Bool = true
    ) {
        var identifiers = SubscriptionIdentifiers()
        identifiers.add(member.options.subscriptionIdentifier)
        identifiers.sharedGroup = member.sharedGroup.load(ordering: .relaxed)
        delivery.offer(
            message, &publication, qos: context.settings.grantedQoS(message.traits.qos, member.options.qos),
            isRetained: member.options.retainAsPublished && message.traits.isRetained, identifiers: identifiers,
            session: member.session, mayBeCounted: mayBeCounted)
    }
}
