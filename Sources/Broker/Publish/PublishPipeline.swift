import Buffers
import Topics

/// The path of a message: rules, the retained store, then sessions on this shard, other shards, other nodes and shared
/// groups. All messages of a publisher take the same path, so they stay in order. [MQTT-4.6.0-5] [MQTT-4.6.0-6]
/// [MQTT3-4.6.0-5] [MQTT3-4.6.0-6]
///
/// Confined to its shard.
final class PublishPipeline {
    /// The outcome of publishing messages of the broker itself.
    struct Outcome {
        var hadSubscribers = true
        /// A message went to a destination that cannot keep up.
        var isCongested = false
        /// Those of such a message, if one of their sinks is that destination.
        var congestedRules: RuleSetRunner?
        var storage: StorageEffect = []
        var rejection: SpecialTopics.Rejection?
    }

    /// From this payload size, a QoS 0 message crosses shards by reference instead of as a copy.
    private static let minReferencedPayload = 4096

    private let context: ShardContext
    private let congestion: Congestion
    private let routes: RouteResolver
    private let rules: RuleStage
    private let deferred: DeferredMessages
    private let topics: SpecialTopics
    private let retained: RetainedPublisher
    private let delivery: Delivery
    private let groups: SharedGroupDispatcher
    private let moves: MovingSessions
    private let outboxes: Outboxes
    private let persistence: (any SessionPersistence)?
    private let forwarding: (any NodeForwarding)?

    init(
        routes: RouteResolver, rules: RuleStage, topics: SpecialTopics, retained: RetainedPublisher,
        delivery: Delivery, groups: SharedGroupDispatcher, moves: MovingSessions, outboxes: Outboxes,
        persistence: (any SessionPersistence)?, forwarding: (any NodeForwarding)?, context: ShardContext
    ) {
        self.context = context
        congestion = context.congestion
        self.routes = routes
        self.rules = rules
        deferred = rules.deferred
        self.topics = topics
        self.retained = retained
        self.delivery = delivery
        self.groups = groups
        self.moves = moves
        self.outboxes = outboxes
        self.persistence = persistence
        self.forwarding = forwarding
    }

    /// - Returns: whether the topic has subscribers.
    @inline(__always)
    func dispatch(_ message: MessageView, _ publication: inout Publication, route: Route) -> Bool {
        context.assertConfined()
        if !message.traits.bypassesHooks {
            if let runner = route.rules { publication.storage.formUnion(rules.run(runner, message: message)) }
            // [MQTT-3.3.1-8] [MQTT3-3.3.1-12]
            if message.traits.isRetained { publication.storage.formUnion(retained.retain(message)) }
        }
        if route.hasStoredSubscribers(qos: message.traits.qos, context.settings)
            || congestion.lacksFilters && message.traits.qos > 0
        {
            publication.storage.formUnion(persistence?.publish(message, group: nil) ?? [])
        }
        guard route.hasSubscribers else {
            if congestion.lacksFilters, message.traits.qos > 0 { return true }
            // A consuming rule counts as a subscriber.
            if let runner = route.rules, runner.consumes, !message.traits.bypassesHooks { return true }
            // [EMQX metrics: messages.dropped]
            if !message.topic.starts(with: "$SYS/".utf8) { context.counters.countMessagesDropped(.noSubscribers) }
            if rules.events.wantsDropped { rules.events.messageDropped(message, reason: "no_subscribers") }
            return false
        }
        delivery.deliver(message, &publication, route: route, epoch: .max)
        if route.remoteShards != 0 { sendToShards(message, &publication, route: route) }
        let nodes = message.traits.qos == 0 ? route.remoteNodes : route.liveNodes
        if nodes != 0 { forwarding?.forward(message, to: nodes) }
        if !route.groups.isEmpty { groups.dispatch(message, &publication, route: route) }
        return true
    }

    /// Whether a shard, sink or node on the route cannot keep up. A shared group may choose any shard or node, and a
    /// retained message goes to all nodes.
    @inline(__always)
    func isCongested(_ route: Route, _ message: MessageView) -> Bool {
        congestion.shards != 0 && (congestion.shards & route.remoteShards != 0 || !route.groups.isEmpty)
            || rules.isCongested(route.rules)
            || congestion.nodes != 0
                && (congestion.nodes & route.remoteNodes != 0 || !route.groups.isEmpty || message.traits.isRetained)
    }

    // MARK: Messages of the broker itself

    /// Publishes a will, a `$SYS` value, or a delayed or injected message.
    /// - Parameter isRewritable: whether `rewrite` rules apply.
    @discardableResult
    func publish(_ message: Message, isRewritable: Bool = true) -> Outcome {
        var outcome = publishOne(message, isRewritable: isRewritable)
        if hasDeferred {
            let following = publishDeferred()
            outcome.storage.formUnion(following.storage)
            outcome.rejection = outcome.rejection ?? following.rejection
        }
        return outcome
    }

    @inline(__always)
    var hasDeferred: Bool { !deferred.isEmpty }

    /// Publishes what rules and client events have produced. The rules' hop limit bounds the loop.
    @discardableResult
    func publishDeferred() -> Outcome {
        var total = Outcome()
        deferred.drain { message in
            let outcome = publishOne(message, isRewritable: true)
            total.isCongested = total.isCongested || outcome.isCongested
            total.congestedRules = total.congestedRules ?? outcome.congestedRules
            total.storage.formUnion(outcome.storage)
            total.rejection = total.rejection ?? outcome.rejection
        }
        return total
    }

    private func publishOne(_ message: Message, isRewritable: Bool) -> Outcome {
        var message = message
        if topics.applies(to: message.view.topic) {
            switch topics.prepare(message, isRewritable: isRewritable) {
            case .publish(let prepared): message = prepared
            case .delayed(let storage): return Outcome(storage: storage)
            case .rejected(let rejection): return Outcome(rejection: rejection)
            }
        }
        let view = message.view
        var publication = Publication(message)
        return routes.route(for: view.topic)._withUnsafeGuaranteedRef { route in
            let hadSubscribers = dispatch(view, &publication, route: route)
            return Outcome(
                hadSubscribers: hadSubscribers, isCongested: isCongested(route, view),
                congestedRules: rules.isCongested(route.rules) ? route.rules : nil, storage: publication.storage)
        }
    }

    // MARK: Other shards and nodes

    /// Sends one record to each shard, which finds its own targets.
    @inline(__always)
    private func sendToShards(_ message: MessageView, _ publication: inout Publication, route: Route) {
        let byReference =
            message.traits.qos > 0 || message.payload.count >= Self.minReferencedPayload || rules.events.needsPublisher
        var shards = message.traits.qos == 0 ? route.remoteShards : route.liveShards
        while shards != 0 {
            let shard = shards.trailingZeroBitCount
            shards &= shards &- 1
            if byReference {
                outboxes.outbox(for: shard).append(publication.copy(of: message), epoch: route.epoch)
            } else {
                outboxes.outbox(for: shard).append(message, epoch: route.epoch)
            }
        }
    }

    /// Delivers another shard's message to the sessions that are here, or were here when it was routed.
    /// - Parameter copy: the heap copy, if the message came by reference.
    func receiveFromShard(_ message: MessageView, copy: Message?, epoch: UInt64) {
        var publication = Publication(copy)
        routes.route(for: message.topic)._withUnsafeGuaranteedRef {
            delivery.deliver(message, &publication, route: $0, epoch: epoch)
        }
        if !moves.outbound.isEmpty { deliverToLeaving(message, &publication, epoch: epoch) }
    }

    /// Delivers to the sessions whose routes have moved to another shard since `epoch`.
    @inline(never)
    private func deliverToLeaving(
        _ message: MessageView, _ publication: inout Publication, epoch: UInt64
    ) {
        for move in moves.outbound.values where epoch < move.epoch {
            var draft = RouteDraft()
            for subscription in move.session.subscriptions.values where subscription.shared == nil {
                let matches = withBytes(subscription.topicFilter) {
                    TopicSyntax.matches(filter: $0, topic: message.topic)
                }
                if matches { draft.add(subscription, movedAt: 0) }
            }
            draft.joinTargets()
            for target in draft.targets {
                withUnsafePointer(to: target) { delivery.deliver(message, &publication, target: $0, epoch: epoch) }
            }
        }
    }

    /// Delivers another node's message to this node's sessions. Rules and the retained store saw it where it was published.
    @inline(__always)
    func receiveFromNode(_ message: MessageView, route: Route) {
        var publication = Publication()
        delivery.deliver(message, &publication, route: route, epoch: .max)
        if route.remoteShards != 0 { sendToShards(message, &publication, route: route) }
    }
}
