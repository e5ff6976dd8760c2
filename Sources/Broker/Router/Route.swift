/// One session on this shard that gets the messages of a route, once, at the highest QoS of what it subscribed.
/// [MQTT-3.3.4-2] [MQTT3-3.3.5-1]
struct LocalTarget {
    let session: Session
    /// The same for the message path.
    let uncountedSession: Unmanaged<Session>
    var qos: UInt8
    /// Not for what the session's client has published.
    var noLocal: Bool
    /// For that alone: the session has another target for all else.
    var onlyLocal = false
    var retainAsPublished: Bool
    var identifiers = SubscriptionIdentifiers()
    /// The epoch at which the session came to this shard: older messages reach it by the shard that it left.
    var movedAt: UInt64
}

/// The nodes that a route cannot reach, by slot. [ADR-0068]
struct UnreachableNodes {
    /// The nodes in an outage, whatever their routes: they may have new subscribers.
    var outages: UInt64 = 0
    /// Those of them for which messages are held.
    var awaited: UInt64 = 0
    /// The nodes with subscribers that do not get QoS 1 and 2 from the session log, outside shared groups.
    var subscribed: UInt64 = 0
    /// The shared groups that have no member elsewhere, each with its nodes.
    var groups: [(group: SharedGroup, nodes: UInt64)] = []

    var hasSubscribers: Bool { subscribed != 0 || !groups.isEmpty }
    var isEmpty: Bool { outages == 0 && !hasSubscribers }
}

/// A route while it is being matched.
struct RouteDraft {
    var epoch: UInt64 = 0
    var targets: [LocalTarget] = []
    var remoteShards: UInt64 = 0
    /// Those of them with a target that does not get QoS 1 and 2 from the session log.
    var liveShards: UInt64 = 0
    /// A bit for each other node that subscribes.
    var remoteNodes: UInt64 = 0
    var liveNodes: UInt64 = 0
    var unreachable = UnreachableNodes()
    var storedQoS: UInt8?
    var groups: [GroupSnapshot] = []

    private struct TargetKey: Hashable {
        var session: ObjectIdentifier
        var noLocal: Bool
    }

    /// Where the targets stand, once there are many.
    private var positions: [TargetKey: Int] = [:]

    mutating func add(_ subscription: Subscription, movedAt: UInt64) {
        add(subscription.session, subscription.options, movedAt: movedAt)
    }

    @inline(__always)
    mutating func add(_ session: Session, _ options: DeliveryOptions, movedAt: UInt64) {
        if let index = position(of: session, noLocal: options.noLocal) {
            targets[index].qos = max(targets[index].qos, options.qos)
            targets[index].retainAsPublished = targets[index].retainAsPublished || options.retainAsPublished
            targets[index].identifiers.add(options.subscriptionIdentifier)
            return
        }
        var target = LocalTarget(
            session: session, uncountedSession: Unmanaged.passUnretained(session),
            qos: options.qos, noLocal: options.noLocal,
            retainAsPublished: options.retainAsPublished, movedAt: movedAt)
        target.identifiers.add(options.subscriptionIdentifier)
        targets.append(target)
        if !positions.isEmpty { positions[Self.key(of: target)] = targets.count - 1 }
    }

    @inline(__always)
    mutating func addStored(qos: UInt8) { storedQoS = max(storedQoS ?? 0, qos) }

    /// See ``Route/copies``.
    fileprivate var copies: (qos0: Int, acknowledged: Int) {
        let hasLiveTarget = targets.contains { $0.qos == 0 || !$0.session.isStored }
        let others = remoteShards.nonzeroBitCount + remoteNodes.nonzeroBitCount + groups.count { !$0.isEmpty }
        let liveOthers = liveShards.nonzeroBitCount + liveNodes.nonzeroBitCount + groups.count
        return (others + (targets.isEmpty ? 0 : 1), liveOthers + (hasLiveTarget ? 1 : 0))
    }

    /// Keeps the buffers for the next match.
    fileprivate mutating func reset() {
        (remoteShards, liveShards, remoteNodes, liveNodes, storedQoS) = (0, 0, 0, 0, nil)
        if !unreachable.isEmpty { unreachable = UnreachableNodes() }
        if !groups.isEmpty { groups.removeAll(keepingCapacity: true) }
        if !positions.isEmpty { positions.removeAll(keepingCapacity: true) }
    }

    /// A linear search among thousands of subscribers would take seconds.
    private mutating func position(of session: Session, noLocal: Bool) -> Int? {
        guard targets.count >= 16 else {
            return targets.firstIndex { $0.session === session && $0.noLocal == noLocal }
        }
        if positions.isEmpty {
            for (position, target) in targets.enumerated() { positions[Self.key(of: target)] = position }
        }
        return positions[TargetKey(session: ObjectIdentifier(session), noLocal: noLocal)]
    }

    /// All subscriptions are here. Who has some with No Local and some without gets what others publish once, by all of them.
    mutating func joinTargets() {
        for index in targets.indices where targets[index].noLocal {
            guard let plain = position(of: targets[index].session, noLocal: false) else { continue }
            targets[index].qos = max(targets[index].qos, targets[plain].qos)
            targets[index].retainAsPublished = targets[index].retainAsPublished || targets[plain].retainAsPublished
            targets[index].identifiers.add(targets[plain].identifiers)
            targets[plain].onlyLocal = true
        }
    }

    private static func key(of target: LocalTarget) -> TargetKey {
        TargetKey(session: ObjectIdentifier(target.session), noLocal: target.noLocal)
    }
}

/// Where the messages of one topic go, as one shard sees it. Its ``RouteCache`` owns it, and reuses it for other topics.
final class Route {
    /// Changes with the route's content, and is never used twice on a shard. 0 while it is unused.
    private(set) var number: UInt64 = 0
    /// The sum of the router's two generations for the topic, which only rise, before it was matched.
    private(set) var generation: UInt64 = 0
    private(set) var epoch: UInt64 = 0
    /// A bit for each other shard that has a target.
    private(set) var remoteShards: UInt64 = 0
    /// Those of them that need a QoS 1 or 2 message, since not all their targets get it from the session log.
    private(set) var liveShards: UInt64 = 0
    /// The same two for other nodes, by slot.
    private(set) var remoteNodes: UInt64 = 0
    private(set) var liveNodes: UInt64 = 0
    private(set) var unreachable = UnreachableNodes()
    /// The same for the message path.
    private(set) var hasUnreachableNodes = false
    /// The highest QoS with which a persistent session on any node subscribes, outside shared groups; nil if none does.
    private(set) var storedQoS: UInt8?
    private(set) var groups: [GroupSnapshot] = []
    /// How many copies of a message go to this shard's sessions, other shards, other nodes and shared groups. The copy for
    /// ``storedQoS`` is not among them.
    private(set) var copies = (qos0: 0, acknowledged: 0)
    /// The rules of this topic, joined so that one scan of the payload serves them all; nil without rules.
    private(set) var rules: RuleSetRunner?
    /// The topic's declaration, validations and transformations; nil without any.
    private(set) var checks: TopicChecks?
    /// Whether it has transformations, for the message path.
    private(set) var transforms = false
    /// Whether its messages are Sparkplug births, or may have aliases. The resolver sets it after each match.
    var needsBirths = false
    /// Whether `topic_metrics` has the topic. The resolver sets it too.
    var isCounted = false
    /// Not an array, whose reference would be counted for each message.
    private var storage = UnsafeMutableBufferPointer<LocalTarget>(start: nil, count: 0)
    private var targetCount = 0

    deinit {
        storage.baseAddress?.deinitialize(count: targetCount)
        storage.deallocate()
    }

    @inline(__always)
    var targets: UnsafeBufferPointer<LocalTarget> {
        UnsafeBufferPointer(start: storage.baseAddress, count: targetCount)
    }

    @inline(__always)
    var hasSubscribers: Bool {
        targetCount != 0 || remoteShards | remoteNodes != 0 || !groups.isEmpty || storedQoS != nil
    }

    /// Moves the draft's content here, and leaves the draft empty.
    func assign(
        _ draft: inout RouteDraft, number: UInt64, generation: UInt64, rules: RuleSetRunner?, checks: TopicChecks?
    ) {
        self.checks = checks
        transforms = checks?.transformations.isEmpty == false
        (self.number, self.generation, epoch, self.rules) = (number, generation, draft.epoch, rules)
        (remoteShards, liveShards) = (draft.remoteShards, draft.liveShards)
        (remoteNodes, liveNodes, storedQoS) = (draft.remoteNodes, draft.liveNodes, draft.storedQoS)
        copies = draft.copies
        if hasUnreachableNodes || !draft.unreachable.isEmpty {
            unreachable = draft.unreachable
            hasUnreachableNodes = !unreachable.isEmpty
        }
        if !groups.isEmpty || !draft.groups.isEmpty { swap(&groups, &draft.groups) }
        storage.baseAddress?.deinitialize(count: targetCount)
        targetCount = draft.targets.count
        if storage.count < targetCount || storage.count > 4 * targetCount + 64 {
            storage.deallocate()
            storage = .allocate(capacity: targetCount)
        }
        while let target = draft.targets.popLast() { storage.initializeElement(at: draft.targets.count, to: target) }
        draft.reset()
    }
}

extension Route {
    /// Whether a message goes to the session log for sessions outside shared groups.
    @inline(__always)
    func hasStoredSubscribers(qos: UInt8, _ settings: borrowing MQTTZone) -> Bool {
        storedQoS.map { settings.grantedQoS(qos, $0) > 0 } ?? false
    }

    /// Whether a message may go to the session log for any session.
    func isStored(qos: UInt8, _ settings: MQTTZone) -> Bool {
        hasStoredSubscribers(qos: qos, settings) || qos > 0 && groups.contains(where: \.hasStored)
    }
}
