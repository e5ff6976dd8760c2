import Topics

/// The path of a message: payload checks, transformations, rules, the retained store, then sessions on this shard, other shards, other nodes
/// and shared groups. All messages of a publisher take the same path, so they stay in order. [MQTT-4.6.0-5]
/// [MQTT-4.6.0-6] [MQTT3-4.6.0-5] [MQTT3-4.6.0-6]
///
/// Confined to its shard.
final class PublishPipeline {
    /// The outcome of publishing messages of the broker itself.
    struct Outcome {
        var hadSubscribers = true
        /// What a derived message has met, and its producer has to wait for.
        var obstacle: PublishAdmission.Obstacle?
        var storage: StorageEffect = []
        /// Of the message itself. That of a derived message is the failure of the action that has made it.
        var rejection: MessageRejection?
        /// Whether a transformation may have given it another route than its producer has tested.
        var isRerouted = false

        mutating func add(derived: Outcome) {
            if let met = derived.obstacle { obstacle = PublishAdmission.Obstacle.longer(obstacle, met) }
            storage.formUnion(derived.storage)
        }
    }

    /// How a message of the broker itself is published.
    enum Handling {
        case new
        /// A new one whose producer sends it again after a refusal, so nobody may get it if it cannot be stored.
        case retriable
        /// It was rewritten, checked and transformed before its delay. A second rewrite could delay it again, indefinitely.
        case due
        /// It bypasses the rules, and is retained nevertheless.
        case replayed
    }

    /// From this payload size, a QoS 0 message crosses shards by reference instead of as a copy.
    private static let minReferencedPayload = 4096

    private let context: ShardContext
    private let congestion: Congestion
    private let routes: RouteResolver
    private let payloads: PayloadStage
    private let rules: RuleStage
    private let admission: PublishAdmission
    private let deferred: DeferredMessages
    private let topics: SpecialTopics
    private let retained: RetainedPublisher
    private let delivery: Delivery
    private let groups: SharedGroupDispatcher
    private let moves: MovingSessions
    private let outboxes: Outboxes
    private let queues: (any MessageQueuing)?
    private let forwarding: (any NodeForwarding)?

    init(
        routes: RouteResolver, payloads: PayloadStage, rules: RuleStage, admission: PublishAdmission,
        topics: SpecialTopics, retained: RetainedPublisher,
        delivery: Delivery, groups: SharedGroupDispatcher, moves: MovingSessions, outboxes: Outboxes,
        queues: (any MessageQueuing)?, forwarding: (any NodeForwarding)?, context: ShardContext
    ) {
        self.context = context
        congestion = context.congestion
        self.routes = routes
        self.payloads = payloads
        self.rules = rules
        self.admission = admission
        deferred = rules.deferred
        self.topics = topics
        self.retained = retained
        self.delivery = delivery
        self.groups = groups
        self.moves = moves
        self.outboxes = outboxes
        self.queues = queues
        self.forwarding = forwarding
    }

    /// For a message that ``PayloadStage`` has not refused.
    /// - Returns: whether the topic has subscribers.
    @inline(__always)
    func dispatch(_ message: MessageView, _ publication: inout Publication, route: Route) -> Bool {
        context.assertConfined()
        if !message.traits.bypassesHooks {
            if route.needsBirths {
                publication.storage.formUnion(runRules(onSparkplug: message, route: route))
            } else if let runner = route.rules {
                publication.storage.formUnion(rules.run(runner, message: message))
            }
            // [MQTT-3.3.1-8] [MQTT3-3.3.1-12]
            if message.traits.isRetained { return retainAndDeliver(message, &publication, route: route) }
        }
        return deliver(message, &publication, route: route)
    }

    @inline(never)
    private func runRules(onSparkplug message: MessageView, route: Route) -> StorageEffect {
        let aliases = payloads.resolveAliases(of: message, on: route)
        guard let runner = route.rules else { return aliases.storage }
        return aliases.storage.union(rules.withDefinitions(aliases.definitions) { rules.run(runner, message: message) })
    }

    /// A subscriber adds its route and then reads the retained store, and this does the reverse. So a subscription that
    /// another shard adds meanwhile gets the message one way or both.
    @inline(never)
    private func retainAndDeliver(_ message: MessageView, _ publication: inout Publication, route: Route) -> Bool {
        publication.storage.formUnion(retained.retain(message))
        return deliver(message, &publication, route: routes.refreshed(route, of: message.topic))
    }

    @inline(__always)
    private func deliver(_ message: MessageView, _ publication: inout Publication, route: Route) -> Bool {
        if route.isCounted { context.countedTopics?.find(message.topic)?.countPublished(qos: message.traits.qos) }
        let isAcknowledged = message.traits.qos > 0
        let isLogged =
            route.hasStoredSubscribers(qos: message.traits.qos, context.settings)
            || congestion.lacksFilters && isAcknowledged
        let copies = (isAcknowledged ? route.copies.acknowledged : route.copies.qos0) + (isLogged ? 1 : 0)
        let missesNodes = route.hasUnreachableNodes && isAcknowledged
        let missesSubscribers = missesNodes && route.unreachable.hasSubscribers
        let mayHaveOthers = isAcknowledged && congestion.hasUnknownSubscribers
        var message = message
        message.traits.copies = copies == 1 && !missesSubscribers && !mayHaveOthers ? .one : .several
        if isLogged {
            publication.storage.formUnion(queues?.publish(message, group: nil) ?? [])
        } else if congestion.routesLater, isAcknowledged {
            publication.storage.formUnion(routeLater(message, route: route))
        }
        let isHeld = missesNodes && forwarding?.hold(message, &publication, route: route) == true
        guard copies > 0 else {
            // A persistent session on a node that is down is still a subscriber.
            if isHeld || mayHaveOthers || route.hasUnreachableNodes && route.hasSubscribers { return true }
            guard missesSubscribers else { return !delivery.drops.foundNoSubscriber(message, on: route) }
            delivery.drops.dropped(message, reason: .nodeDown)
            return false
        }
        delivery.deliver(message, &publication, route: route, epoch: .max)
        if route.remoteShards != 0 { sendToShards(message, &publication, route: route) }
        let nodes = message.traits.qos == 0 ? route.remoteNodes : route.liveNodes
        if nodes != 0 { forwarding?.forward(message, to: nodes) }
        if !route.groups.isEmpty { groups.dispatch(message, &publication, route: route) }
        return true
    }

    /// A known group's message goes to the session log, and would be duplicated.
    @inline(never)
    private func routeLater(_ message: MessageView, route: Route) -> StorageEffect {
        route.groups.contains(where: \.hasStored) ? [] : queues?.routeLater(message) ?? []
    }

    // MARK: Messages of the broker itself

    /// Publishes a will, a `$SYS` value, or a delayed or injected message.
    /// - Parameters:
    ///   - origin: for its trace.
    ///   - queuing: of the message itself. Its derived messages are paced.
    ///   - producer: waits for what the derived messages meet.
    @discardableResult
    func publish(
        _ message: Message, origin: MessageTracer.Origin? = nil, as handling: Handling = .new,
        queuing: Congestion.Queuing = .paced, chargedTo producer: PublishAdmission.Producer? = nil
    ) -> Outcome {
        if let origin { rules.tracer.note(message.header.id, from: origin) }
        let wasReplaying = exchange(&payloads.isReplaying, with: handling == .replayed)
        defer { payloads.isReplaying = wasReplaying }
        let outer = exchange(&congestion.queuing, with: queuing)
        var outcome = publishOne(message, as: handling)
        congestion.queuing = outer
        // The test of its own route finds that again.
        if !outcome.isRerouted { outcome.obstacle = nil }
        if hasDeferred { outcome.add(derived: publishDeferred(after: outcome.storage)) }
        admission.charge(outcome.obstacle, to: producer)
        return outcome
    }

    @inline(__always)
    var hasDeferred: Bool { !deferred.isEmpty }

    /// Publishes what events have produced so far, so that the next producer is not charged for it.
    @inline(__always)
    func publishEvents() { if hasDeferred { publishDeferred() } }

    /// Publishes what rules have made of a replay's messages, as ``publishDeferred(after:)`` does.
    func publishReplayed(after earlier: StorageEffect = []) -> Outcome {
        let wasReplaying = exchange(&payloads.isReplaying, with: true)
        defer { payloads.isReplaying = wasReplaying }
        return publishDeferred(after: earlier)
    }

    /// Publishes what rules and client events have produced. The rules' hop limit bounds the loop.
    /// - Parameter earlier: the effects of the messages that they must not overtake.
    /// - Returns: with the first rejection among the messages that were queued before the call.
    @discardableResult @inline(never)
    func publishDeferred(after earlier: StorageEffect = []) -> Outcome {
        var total = Outcome()
        congestion.queuing = earlier.contains(.queued) ? .always : .paced
        let queued = deferred.count
        deferred.drain { position, message, republish in
            if let rejection = republish?.rejection {
                guard rejection.concernsPayload else { return topics.report(rejection, of: message) }
                // Its topic's checks count and report it.
                return total.add(derived: publishOne(message, as: .new))
            }
            let outcome = publishOne(message, as: .new)
            if outcome.storage.contains(.queued) { congestion.queuing = .always }
            if let republish {
                if republish.hasReservation { topics.endReservation(of: message) }
                republish.count(outcome.storage, rejection: outcome.rejection, at: context.wall)
            }
            if position < queued, total.rejection == nil { total.rejection = outcome.rejection }
            total.add(derived: outcome)
        }
        congestion.queuing = .paced
        return total
    }

    private func publishOne(_ message: Message, as handling: Handling) -> Outcome {
        context.counters.progress.add(1)
        let outcome = resolveAndDispatch(message, as: handling)
        if outcome.storage.contains(.refused) { reportRefusal(of: message, outcome.storage) }
        return outcome
    }

    /// Its producer may be a QoS 0 message, an event or a will, which nobody sends again.
    @inline(never)
    private func reportRefusal(of message: Message, _ storage: StorageEffect) {
        context.lines.warning(
            "Cannot store a message that the broker has published.",
            metadata: ["client.id": "\(message.view.publisher?.clientID ?? "")", "error": "\(storage.refusalReason)"])
    }

    @inline(__always)
    private func resolveAndDispatch(_ message: Message, as handling: Handling) -> Outcome {
        var message = message
        var dueAt: Int64?
        if topics.applies(to: message.view.topic) {
            guard case .publish(let prepared, let time) = topics.prepare(message, isRewritable: handling != .due) else {
                return Outcome(rejection: .invalidTopic)
            }
            message = prepared
            dueAt = time
        }
        defer { withExtendedLifetime(message) {} }
        let view = message.view
        let route = routes.route(for: view.topic)
        // A replayed message was transformed before it was archived.
        if handling == .new || handling == .retriable, !view.traits.bypassesHooks,
            route._withUnsafeGuaranteedRef({ $0.transforms }),
            let checks = route.takeUnretainedValue().checks
        {
            return transformAndDispatch(view, checks, dueAt: dueAt, as: handling)
        }
        return route._withUnsafeGuaranteedRef { route in
            if handling != .due, let failure = payloads.refusal(of: view, on: route, isFromClient: false) {
                return Outcome(rejection: failure.rejection)
            }
            return delayOrDispatch(view, Publication(message), on: route, dueAt: dueAt, as: handling)
        }
    }

    @inline(never)
    private func transformAndDispatch(
        _ message: MessageView, _ checks: TopicChecks, dueAt: Int64?, as handling: Handling
    ) -> Outcome {
        payloads.withDraft(of: message, checks, isFromClient: false) { draft in
            // The producer has tested only the original's route.
            if handling == .retriable, checks.changesRouting, congestion.mayRefuseMessages,
                admission.refuses(
                    draft.message, on: dueAt == nil ? routes.route(for: draft.message.topic).takeUnretainedValue() : nil
                )
            {
                context.counters.storageRefused.add(1)
                return Outcome(storage: [.refused, .noRoom])
            }
            if let failure = payloads.refusal(of: message, as: draft, checks, isFromClient: false) {
                return Outcome(rejection: failure.rejection)
            }
            let route = routes.route(for: draft.message.topic).takeUnretainedValue()
            var outcome = delayOrDispatch(draft.message, Publication(), on: route, dueAt: dueAt, as: handling)
            outcome.isRerouted = checks.changesRouting
            return outcome
        }
    }

    @inline(__always)
    private func delayOrDispatch(
        _ view: MessageView, _ publication: consuming Publication, on route: Route, dueAt: Int64?, as handling: Handling
    ) -> Outcome {
        if handling == .retriable, let limit = retained.refusal(of: view) {
            return Outcome(rejection: .notRetainable(limit))
        }
        if let dueAt {
            return topics.delay(view, until: dueAt).map { Outcome(storage: $0) }
                ?? Outcome(rejection: .delayedStoreFull)
        }
        let hadSubscribers =
            handling == .replayed && view.traits.isRetained
            ? retainAndDeliver(view, &publication, route: route) : dispatch(view, &publication, route: route)
        var outcome = Outcome(hadSubscribers: hadSubscribers, storage: publication.storage)
        if admission.isCongested(route, view) || publication.storage.contains(.broadcast) {
            var demand = admission.demand(of: route, isRetained: view.traits.isRetained)
            if view.traits.bypassesHooks { demand.rules = nil }
            demand.isBroadcast = publication.storage.contains(.broadcast)
            outcome.obstacle = admission.obstacle(to: demand)
        }
        if congestion.hasFullQueue, view.traits.qos > 0, !view.traits.isUnacknowledged, !view.traits.bypassesHooks {
            outcome.obstacle = admission.fullQueue(of: route.rules) ?? outcome.obstacle
        }
        return outcome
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
                outboxes.outbox(for: shard).append(
                    publication.copy(of: message), epoch: route.epoch, copies: message.traits.copies)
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
        guard !publication.isTaken, message.traits.copies == .one else { return }
        delivery.drops.foundNoSubscriber(message, on: routes.route(for: message.topic).takeUnretainedValue())
    }

    /// Delivers to the sessions whose routes have moved to another shard since `epoch`.
    @inline(never)
    private func deliverToLeaving(
        _ message: MessageView, _ publication: inout Publication, epoch: UInt64
    ) {
        for move in moves.outbound.values where epoch < move.epoch {
            var draft = RouteDraft()
            for subscription in move.session.subscriptions.values
            where subscription.shared == nil && subscription.stream == nil {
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
        context.counters.progress.add(1)
        var publication = Publication()
        delivery.deliver(message, &publication, route: route, epoch: .max)
        let shards = message.traits.qos == 0 ? route.remoteShards : route.liveShards
        if shards != 0 {
            var message = message
            if publication.isTaken || shards.nonzeroBitCount > 1 { message.traits.copies = .several }
            sendToShards(message, &publication, route: route)
        } else if !publication.isTaken, message.traits.copies == .one {
            delivery.drops.foundNoSubscriber(message, on: route)
        }
    }
}
