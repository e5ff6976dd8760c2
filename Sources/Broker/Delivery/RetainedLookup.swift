import Access
import Buffers
import Topics

/// Finds the retained messages for new subscriptions and puts them into the session's backlog. Confined to its shard.
final class RetainedLookup {
    let late: LateRetained
    private let context: ShardContext
    private let store: RetainedStore
    private let access: AccessControl?
    private let storage: (any StorageStatus)?

    init(store: RetainedStore, access: AccessControl?, storage: (any StorageStatus)?, context: ShardContext) {
        self.context = context
        self.store = store
        self.access = access
        self.storage = storage
        late = LateRetained(store: store, context: context)
    }

    /// [MQTT-3.3.1-9] [MQTT-3.3.1-10] [MQTT-3.3.1-11] [MQTT3-3.3.1-6] [MQTT3-3.3.1-8]
    /// - Returns: false if the subscription gets no retained messages.
    func request(for subscription: Subscription, isNew: Bool) -> Bool {
        let (session, handling) = (subscription.session, subscription.options.retainHandling)
        guard subscription.shared == nil, subscription.stream == nil, handling == 0 || handling == 1 && isNew else {
            return false
        }
        // One subscription may match every retained message, so further ones wait until the backlog has been sent.
        if session.retainedBacklog.count < context.settings.queueLimits.paced.messages, session.retainedRequests.isEmpty
        {
            find(subscription)
            return true
        }
        session.retainedRequests.append(subscription)
        if session.retainedRequests.count > 2 * session.subscriptions.count + 16 {
            session.retainedRequests.removeAll { !Self.isCurrent($0) }
        }
        return true
    }

    /// Looks up the requests that had to wait.
    /// - Returns: whether there is something to send.
    @inline(never)
    func findRequested(_ session: Session) -> Bool {
        while session.retainedBacklog.isEmpty {
            guard let subscription = session.retainedRequests.popFirst() else { return false }
            if Self.isCurrent(subscription) { find(subscription) }
        }
        return true
    }

    /// Adds what ``LateRetained`` has found. Call it twice a second.
    /// - Returns: the sessions that may have something to send.
    func findLate() -> [Session] {
        var sessions: [Session] = []
        for (subscription, message) in late.timerTick() where Self.isCurrent(subscription) {
            add(message, for: subscription)
            if sessions.last !== subscription.session { sessions.append(subscription.session) }
        }
        return sessions
    }

    private func find(_ subscription: Subscription) {
        let (found, arrival) = withBytes(subscription.topicFilter) { store.messages(matching: $0, now: context.wall) }
        for message in found { add(message, for: subscription) }
        if storage?.hasPeers == true { late.watch(subscription, after: arrival) }
    }

    private func add(_ message: Message, for subscription: Subscription) {
        let (session, options) = (subscription.session, subscription.options)
        if options.noLocal, Self.isPublished(message, by: session) { return }
        guard !BirthRecord.isRecord(message.view.topic), isStillAuthorized(message) else { return }
        session.retainedBacklog.append(
            RetainedDelivery(
                message: message, qos: context.settings.grantedQoS(message.traits.qos, options.qos),
                identifier: options.subscriptionIdentifier))
    }

    /// Whether the publisher may still publish to the topic after a change of the access rules. [CVE-2018-12546]
    private func isStillAuthorized(_ message: Message) -> Bool {
        guard let access else { return true }
        if message.isPublisherBanned(by: access, wall: context.wall) { return false }
        guard access.authorizes, access.generation > 1, let publisher = message.view.publisher,
            let client = publisher.access
        else { return true }
        let view = message.view
        func isAllowed(_ topic: Bytes) -> Bool {
            let request = AccessRequest(
                .publish, topic: topic, qos: publisher.claim?.qos ?? view.traits.qos,
                isRetained: publisher.claim?.isRetained ?? true)
            guard case .decided(let decision) = access.authorizationChain.decide(client, request) else { return true }
            return decision.isAllowed
        }
        return publisher.claim.map { $0.topic.withUnsafeBytes(isAllowed) } ?? isAllowed(client.unmounted(view.topic))
    }

    private static func isCurrent(_ subscription: Subscription) -> Bool {
        subscription.session.subscriptions[ByteString(subscription.filter)] === subscription
    }

    /// Whether the session's client published it, in this session or an earlier one. [MQTT-3.8.3-3]
    private static func isPublished(_ message: Message, by session: Session) -> Bool {
        message.traits.publisherID == session.id
            || message.header.publisher.map { $0.clientID.utf8.elementsEqual(session.clientID.utf8) } ?? false
    }
}
