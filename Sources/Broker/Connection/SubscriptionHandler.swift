import Access
import Listeners
import Logging
import MQTTCodec
import Topics

/// Adds and removes the subscriptions of clients: by SUBSCRIBE and UNSUBSCRIBE, by `auto_subscribe`, and for an
/// operator. Confined to its shard.
final class SubscriptionHandler {
    private let context: ShardContext
    private let router: Router
    private let access: AccessControl?
    private let sessions: SessionTable
    private let delivery: Delivery
    private let topics: SpecialTopics
    private let streams: StreamResolver
    private let authorizer: Authorizer
    private let review: AccessReview
    private let ruleEvents: ClientRuleEvents
    private let systemEvents: ClientSystemEvents
    private let scheduler: TaskScheduler
    private let records: (any SessionRecording)?
    private let commits: (any CommitOrdering)?

    init(
        router: Router, access: AccessControl?, sessions: SessionTable, delivery: Delivery, topics: SpecialTopics,
        streams: StreamResolver, authorizer: Authorizer, review: AccessReview, ruleEvents: ClientRuleEvents,
        systemEvents: ClientSystemEvents,
        scheduler: TaskScheduler, records: (any SessionRecording)?, commits: (any CommitOrdering)?,
        context: ShardContext
    ) {
        self.context = context
        self.router = router
        self.access = access
        self.sessions = sessions
        self.delivery = delivery
        self.topics = topics
        self.streams = streams
        self.authorizer = authorizer
        self.review = review
        self.ruleEvents = ruleEvents
        self.systemEvents = systemEvents
        self.scheduler = scheduler
        self.records = records
        self.commits = commits
    }

    // MARK: SUBSCRIBE

    /// Each filter is granted or refused separately, and is routed on all nodes by the time SUBACK is sent. [MQTT-3.8.4-1]
    /// [MQTT-3.8.4-2] [MQTT-3.8.4-5] [MQTT-3.8.4-6] [MQTT-3.8.4-7] [MQTT-3.9.3-1] [MQTT-2.2.1-6] [MQTT3-2.3.1-7]
    /// [MQTT3-3.8.4-1] [MQTT3-3.8.4-2] [MQTT3-3.8.4-4] [MQTT3-3.8.4-5] [MQTT3-3.9.3-1]
    ///
    /// SUBACK has no User Property, and a Reason String only if it fits. [MQTT-3.9.2-1] [MQTT-3.9.2-2]
    func handleSubscribe(_ packet: SubscribePacket, from connection: Connection) throws(ProtocolViolation) {
        guard let session = connection.session else { return }
        // A stream's topics can change with the rules, so each filter is subscribed with the claim that was authorized.
        var claims: [ByteString: String] = [:]
        for entry in packet.subscriptions where StreamFilter(entry.filter) != nil {
            claims[ByteString(entry.filter)] = topicFilter(of: entry.filter, in: session)
        }
        let claimed = { [claims] (filter: String) in claims[ByteString(filter)] ?? Subscription.topicFilter(of: filter)
        }
        let denied = try authorizer.deniedSubscriptions(packet, session: session, connection: connection) {
            refusal(of: $0, in: session) == nil ? claimed($0) : nil
        }
        guard let denied else { return }
        claim(exclusiveFilters(packet, denied, session), connection, session) { [self] in
            subscribe(packet, denied, claimed, connection, session)
        }
    }

    private func subscribe(
        _ packet: SubscribePacket, _ denied: [Int: ReasonCode], _ claimed: (String) -> String, _ connection: Connection,
        _ session: Session
    ) {
        let (isV5, isBridge) = (connection.isV5, connection.terms.isBridge)
        var added: [(Subscription, isNew: Bool)] = []
        var explanation: String?
        var reasons = packet.subscriptions.enumerated().map { index, entry -> ReasonCode in
            if let refusal = refusal(of: entry.filter, in: session) ?? denied[index] { return refusal }
            guard let filter = resolved(entry.filter, for: session), SharedFilter.hasValidGroup(filter),
                withBytes(Subscription.topicFilter(of: filter), TopicSyntax.isFilter)
            else { return .topicFilterInvalid }
            // A bridge retains what this broker retains, and does not get its own messages back.
            let options = DeliveryOptions(
                // [MQTT-3.2.2-10]
                qos: min(entry.options.qos.rawValue, context.settings.maxQoS),
                noLocal: entry.options.noLocal || isBridge || context.settings.ignoresLoopDelivery && !isV5,
                retainAsPublished: entry.options.retainAsPublished || isBridge,
                retainHandling: entry.options.retainHandling.rawValue,
                subscriptionIdentifier: packet.properties.subscriptionIdentifiers.first ?? 0)
            do throws(StreamRefusal) {
                let claim = claimed(entry.filter)
                let subscription = Subscription(
                    session: session, filter: filter, options: options, claim: claim,
                    stream: try streams.resolve(
                        entry.filter, topicFilter: claim, properties: packet.properties, in: session))
                guard router.exclusive.allows(subscription), save(subscription) else { return .quotaExceeded }
                added.append((subscription, try install(subscription, properties: packet.properties)))
                return ReasonCode.granted(subscription.options.qos)
            } catch {
                log(error, of: entry.filter, session)
                explanation = explanation ?? error.description
                return error.reasonCode
            }
        }
        if !isV5 { reasons = reasons.map { $0.isError ? .unspecifiedError : $0 } }
        if reasons.count(where: \.isError) > denied.count { context.counters.failed(.subscribe) }
        if session.isPersistent, !added.isEmpty { commits?.hold(connection.writer) }
        send(SubackPacket(packetIdentifier: packet.packetIdentifier, reasons: reasons), explanation, to: connection)
        sendRetained(for: added)
    }

    /// [MQTT-3.1.2-29]
    private func send(_ suback: SubackPacket, _ explanation: String?, to connection: Connection) {
        let writer = connection.writer
        if let explanation, writer.limits.takesReasonStrings {
            var explained = suback
            explained.properties.reasonString = explanation
            if writer.writeWithinLimit(.suback, { explained.encode(to: $0, version: connection.version) }) { return }
        }
        writer.writeWithinLimit(.suback) { suback.encode(to: $0, version: connection.version) }
    }

    /// An MQTT 3 client learns no reason.
    private func log(_ refusal: StreamRefusal, of filter: String, _ session: Session) {
        context.lines.warning(
            "A subscription to a stream was refused.",
            metadata: [
                "client.id": "\(session.clientID.bounded)", "mqtt.filter": "\(filter.bounded)", "error": "\(refusal)",
            ])
    }

    /// The topics that a filter asks for: `secret/#` for `$share/group/secret/#` and for `$stream/flow/secret/#`.
    private func topicFilter(of filter: String, in session: Session) -> String {
        StreamFilter(filter).map { streams.topicFilter(of: $0, in: session) } ?? Subscription.topicFilter(of: filter)
    }

    /// The filter after `rewrite` and with the mountpoint. A stream's gets both whenever it is opened.
    private func resolved(_ filter: String, for session: Session) -> String? {
        StreamFilter(filter) != nil ? filter : topics.resolve(filter: filter, publisher: session.publisher)
    }

    /// Call it once the subscriptions are routed, so that a message that is retained after the look-up is delivered live.
    private func sendRetained(for added: [(Subscription, isNew: Bool)]) {
        // The session log queues a message only for the subscriptions that precede it there.
        if added.contains(where: { $0.0.session.isPersistent }) { commits?.submitEarly() }
        for (subscription, isNew) in added { delivery.sendRetained(for: subscription, isNew: isNew) }
    }

    /// Why the node's settings do not allow a subscription; nil if they do.
    func refusal(of filter: String, in session: Session) -> ReasonCode? {
        let settings = context.settings
        guard SharedFilter.hasValidGroup(filter) else { return .topicFilterInvalid }
        if SharedFilter(filter) != nil, !settings.sharedSubscription { return .sharedSubscriptionsNotSupported }
        if ExclusiveFilter.inner(filter) != nil, !settings.topics.exclusiveSubscription { return .topicFilterInvalid }
        let wanted = topicFilter(of: filter, in: session)
        // A stream cannot be shared or exclusive.
        guard StreamFilter(wanted) == nil else { return .topicFilterInvalid }
        return withBytes(wanted) { bytes in
            // [MQTT3-3.8.3-2]
            guard TopicSyntax.isFilter(bytes), TopicSyntax.levels(bytes) <= settings.maxTopicLevels else {
                return .topicFilterInvalid
            }
            if !settings.wildcardSubscription, TopicSyntax.hasWildcard(bytes) {
                return .wildcardSubscriptionsNotSupported
            }
            let isFull =
                session.subscriptions.count >= settings.maxSubscriptions
                || session.filterBytes + Session.cost(ofFilter: filter) > Session.maximumFilterBytes
            guard isFull, session.subscriptions[ByteString(filter)] == nil else { return nil }
            context.counters.subscriptionsOverQuota.add(1)
            return .quotaExceeded
        }
    }

    /// - Returns: the filter with the client's mountpoint; nil if that is not a valid filter.
    func mounted(_ filter: String, for session: Session) -> String? {
        StreamFilter(filter) != nil ? filter : topics.mount(filter: filter, publisher: session.publisher)
    }

    /// Adds a subscription that the client did not ask for, and sends its retained messages.
    /// - Parameters:
    ///   - filter: see ``mounted(_:for:)``.
    ///   - claim: nil for an automatic subscription.
    /// - Returns: false if it cannot be stored. One whose exclusive filter another client has is skipped.
    func add(_ filter: String, options: DeliveryOptions, claim: String?, to session: Session) throws(StreamRefusal)
        -> Bool
    {
        let subscription = Subscription(
            session: session, filter: filter, options: options, claim: claim, isAutomatic: claim == nil,
            stream: try streams.resolve(
                filter, topicFilter: topicFilter(of: filter, in: session), properties: Properties(), in: session))
        guard router.exclusive.allows(subscription) else { return true }
        guard save(subscription) else { return false }
        sendRetained(for: [(subscription, try install(subscription, properties: Properties()))])
        return true
    }

    private func save(_ subscription: Subscription) -> Bool {
        records?.save(subscription, of: subscription.session) ?? true
    }

    /// Routes a subscription, in place of one with the same filter. [MQTT-3.8.4-3] [MQTT3-3.8.4-3] [MQTT-3.8.4-4]
    /// The client's output, which has the SUBACK or the CONNACK, waits until the other nodes have the route.
    /// - Returns: whether there was none.
    private func install(_ subscription: Subscription, properties: Properties) throws(StreamRefusal) -> Bool {
        let session = subscription.session
        try delivery.streams.start(subscription)
        let previous = session.add(subscription)
        // Added first, so that no message falls between the two.
        if let addition = router.add(subscription) { session.writer?.hold(untilRouted: addition) }
        if let previous { router.remove(previous) }
        if subscription.stream != nil { replace(previous, withStream: subscription) }
        warnIfUnsupported(subscription.claim ?? subscription.filter, of: session)
        context.counters.subscribes.add(1)
        ruleEvents.sessionSubscribed(session, subscription: subscription, properties: properties)
        systemEvents.subscribed(subscription, session: session)
        return previous == nil
    }

    private func replace(_ previous: Subscription?, withStream subscription: Subscription) {
        let session = subscription.session
        if let stream = previous?.stream, stream !== subscription.stream { delivery.streams.stop(stream, of: session) }
        for earlier in streams.subscriptions(replacedBy: subscription) {
            _ = unsubscribe(earlier.filter, of: session, properties: Properties())
        }
        // Earlier versions have stored such a filter as an ordinary one.
        if let previous, previous.stream == nil { records?.forget(previous, of: session) }
        if session.isPersistent { records?.save(session) }
    }

    /// EMQX 6 serves its message queues under this prefix.
    private func warnIfUnsupported(_ filter: String, of session: Session) {
        guard filter.utf8.starts(with: "$q/".utf8) else { return }
        context.lines.warning(
            "A client subscribed to an EMQX queue, which Sluice does not support; the filter is taken literally. Use a shared subscription with a persistent session.",
            metadata: ["client.id": "\(session.clientID.bounded)", "mqtt.filter": "\(filter.bounded)"])
    }

    // MARK: UNSUBSCRIBE

    /// Filters are compared byte by byte. [MQTT-3.10.4-1] [MQTT-3.10.4-2] [MQTT-3.10.4-4] [MQTT-3.10.4-5] [MQTT-3.10.4-6]
    /// [MQTT-3.11.3-1] [MQTT3-3.10.4-1] [MQTT3-3.10.4-2] [MQTT3-3.10.4-4] [MQTT3-3.10.4-5] [MQTT3-3.10.4-6]
    ///
    /// Messages in flight stay until they are acknowledged. [MQTT-3.10.4-3] [MQTT3-3.10.4-3] UNSUBACK has no Reason String
    /// or User Property. [MQTT-3.11.2-1] [MQTT-3.11.2-2]
    func handleUnsubscribe(_ packet: UnsubscribePacket, from connection: Connection) {
        guard let session = connection.session else { return }
        let reasons: [ReasonCode] = packet.filters.map { filter in
            let isStream = session.subscriptions[ByteString(filter)]?.stream != nil
            let filter = isStream ? filter : topics.resolve(filter: filter, publisher: session.publisher) ?? filter
            return unsubscribe(filter, of: session, properties: packet.properties)
                ? .success : .noSubscriptionExisted
        }
        if session.isPersistent { commits?.hold(connection.writer) }
        let unsuback = UnsubackPacket(packetIdentifier: packet.packetIdentifier, reasons: reasons)
        connection.writer.writeWithinLimit(.unsuback) { unsuback.encode(to: $0, version: connection.version) }
    }

    /// - Returns: false if there was no such subscription.
    func unsubscribe(_ filter: String, of session: Session, properties: Properties) -> Bool {
        guard let subscription = session.subscriptions[ByteString(filter)] else { return false }
        sessions.end(subscription, of: session)
        context.counters.unsubscribes.add(1)
        ruleEvents.sessionUnsubscribed(session, subscription: subscription, properties: properties)
        systemEvents.unsubscribed(subscription, session: session)
        return true
    }

    // MARK: Exclusive subscriptions

    /// The packet's exclusive filters that would be granted if no other client has them.
    private func exclusiveFilters(_ packet: SubscribePacket, _ denied: [Int: ReasonCode], _ session: Session)
        -> [ByteString]
    {
        guard context.settings.topics.exclusiveSubscription else { return [] }
        return packet.subscriptions.enumerated().compactMap { index, entry in
            guard ExclusiveFilter.inner(entry.filter) != nil, denied[index] == nil,
                refusal(of: entry.filter, in: session) == nil,
                let filter = topics.resolve(filter: entry.filter, publisher: session.publisher)
            else { return nil }
            return ExclusiveFilter.inner(filter).map { ByteString($0) }
        }
    }

    /// Claims exclusive filters, then calls `subscribe`. The connection is paused while other nodes are asked, which
    /// takes a few seconds at most.
    private func claim(
        _ filters: [ByteString], _ connection: Connection, _ session: Session, then subscribe: @escaping () -> Void
    ) {
        guard !filters.isEmpty else { return subscribe() }
        let (table, generation) = (router.exclusive, access?.generation)
        let answered = scheduler.callback { [self] (claim: UInt64) in
            connection.clearPause(.exclusiveClaim)
            if connection.state == .connected, connection.session === session {
                subscribe()
                // The filters were authorized before the wait.
                if access?.generation != generation { review.reviewSubscriptions(of: session) }
            }
            table.withdraw(filters, claim)
            connection.resumeIfPossible()
        }
        guard let claim = table.claim(filters, for: session.clientID, then: answered) else {
            return connection.pause(for: .exclusiveClaim)
        }
        subscribe()
        table.withdraw(filters, claim)
    }

    // MARK: Automatic subscriptions

    /// Gives a client the subscriptions of `auto_subscribe.topics`, which are not authorized. [EMQX: auto subscribe]
    func subscribeAutomatically(_ connection: Connection, _ session: Session) {
        let wanted = context.settings.topics.autoSubscriptions.map { ($0, filter(of: $0, connection, session)) }
        let filters = Set(wanted.compactMap(\.1))
        // Those of an earlier connection may have had another port, user name or configuration.
        for old in Array(session.subscriptions.values) where old.claim == nil && !filters.contains(old.filter) {
            sessions.end(old, of: session)
        }
        let exclusive = wanted.filter { ExclusiveFilter.inner($0.0.topic) != nil }
            .compactMap { $0.1.flatMap { ExclusiveFilter.inner($0) } }.map { ByteString($0) }
        claim(exclusive, connection, session) { [self] in
            for (entry, filter) in wanted {
                guard let problem = add(entry, filter: filter, session) else { continue }
                context.lines.warning(
                    problem, metadata: ["mqtt.filter": "\(entry.topic)", "client.id": "\(session.clientID.escaped)"])
            }
        }
    }

    /// - Returns: the log line if it was skipped for a reason that the operator should know.
    private func add(
        _ entry: AutoSubscription, filter: String?, _ session: Session
    ) -> Logger.Message? {
        guard let filter else {
            return "An automatic subscription was skipped: its filter is invalid with this client's values."
        }
        let existing = session.subscriptions[ByteString(filter)]
        // The client's own subscription keeps its options. [MQTT-3.1.2-5]
        if let existing, existing.claim != nil { return nil }
        guard existing != nil || session.subscriptions.count < context.settings.maxSubscriptions else {
            context.counters.subscriptionsOverQuota.add(1)
            return "An automatic subscription was skipped: the client has reached its subscription limit."
        }
        let options = DeliveryOptions(
            qos: min(entry.qos, context.settings.maxQoS), noLocal: entry.noLocal,
            retainAsPublished: entry.retainAsPublished, retainHandling: entry.retainHandling)
        do throws(StreamRefusal) {
            if try add(filter, options: options, claim: nil, to: session) { return nil }
        } catch {
            log(error, of: filter, session)
            return nil
        }
        return "An automatic subscription was skipped: it cannot be stored."
    }

    /// - Returns: the filter with its placeholders filled in; nil if that is not a valid filter.
    private func filter(of entry: AutoSubscription, _ connection: Connection, _ session: Session) -> String? {
        let filter = TopicPlaceholders.fill(
            entry.topic,
            [
                ("${clientid}", session.clientID), ("${username}", session.username),
                ("${host}", connection.endpoints.peerHost), ("${port}", String(connection.endpoints.peerPort)),
            ])
        guard let filter, filter.utf8.count <= 65_535, SharedFilter.hasValidGroup(filter) else { return nil }
        let isValid = withBytes(Subscription.topicFilter(of: filter)) {
            TopicSyntax.isFilter($0) && TopicSyntax.levels($0) <= context.settings.maxTopicLevels
        }
        return isValid ? mounted(filter, for: session) : nil
    }
}
