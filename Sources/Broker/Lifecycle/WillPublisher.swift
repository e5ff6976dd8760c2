import Access
import Buffers
import MQTTCodec
import Mesh

/// Builds, authorizes and publishes will messages. Confined to its shard.
final class WillPublisher {
    /// A will with what its session was when it became due. The session may move to another shard afterwards.
    private struct DueWill {
        let will: Will
        let session: Session
        let client: ClientAccess?
        let publisher: Publisher
        let connectedAt: Int64
        /// Monotonic milliseconds.
        let at: Int64
    }

    let questions: AuthorizerQueue
    let undecided: UndecidedWills
    private let context: ShardContext
    private let access: AccessControl?
    private let denials: Denials
    private let registry: ClientRegistry
    private let topics: SpecialTopics
    private let pipeline: PublishPipeline
    private let retained: RetainedPublisher
    private let admission: PublishAdmission
    private let records: (any SessionRecording)?
    private let ownership: (any SessionOwnership)?
    private let commits: (any CommitOrdering)?

    init(
        access: AccessControl?, denials: Denials, registry: ClientRegistry, topics: SpecialTopics,
        pipeline: PublishPipeline,
        retained: RetainedPublisher, admission: PublishAdmission,
        scheduler: TaskScheduler, records: (any SessionRecording)?, ownership: (any SessionOwnership)?,
        commits: (any CommitOrdering)?, context: ShardContext
    ) {
        self.context = context
        self.access = access
        self.denials = denials
        self.registry = registry
        self.topics = topics
        self.pipeline = pipeline
        self.retained = retained
        self.admission = admission
        questions = AuthorizerQueue(scheduler: scheduler, context: context)
        undecided = UndecidedWills(questions: questions, context: context)
        self.records = records
        self.ownership = ownership
        self.commits = commits
    }

    /// [MQTT-3.1.2-14] [MQTT-3.1.2-15] [MQTT-3.1.3-10] [MQTT3-3.1.2-16] [MQTT3-3.1.2-17]
    /// - Parameter connectionTime: of the connection's ``RetainedWriter``. The will is stored with it as its time of receipt.
    /// - Returns: nil if the topic is too long with the client's mountpoint.
    func makeWill(_ will: WillMessage, session: Session, connectionTime: Int64) -> Will? {
        let properties = OutputBuffer()
        will.properties.appendForwarded(to: properties)
        let traits = MessageTraits(
            receivedAt: connectionTime, publisherID: session.id, qos: will.qos.rawValue, isRetained: will.retain)
        let mounted = withBytes(will.topic) { topics.withMounted($0, at: session.mountpoint) { $0.map(Array.init) } }
        guard let mounted else {
            context.counters.topicsRefused.add(1)
            return nil
        }
        let message = mounted.withUnsafeBytes { topic in
            will.payload.withUnsafeBytes { payload in
                Message.make(
                    copying: MessageView(
                        topic: topic, properties: properties.bytes, payload: payload, traits: traits,
                        id: context.nextMessageID(), publisher: session.publisher))
            }
        }
        return Will(
            message: message, delay: will.properties.willDelayInterval ?? 0,
            expiry: will.properties.messageExpiryInterval)
    }

    /// Publishes the session's will, if it has one. A persistent session's record keeps the will until the batch that
    /// publishes it.
    func publishWill(of session: Session) {
        guard let will = session.will else { return }
        session.will = nil
        guard let ownership else { return authorizeAndPublish(will, of: session) { _ in } }
        if session.isPersistent { session.leavingWill = will }
        let publish = { [self, isPersistent = session.isPersistent, connectedAt = session.connectedAt] in
            // Its client has resumed it on another shard meanwhile.
            guard session.attachedShard == context.index else { return }
            guard isPersistent else { return authorizeAndPublish(will, of: session) { _ in } }
            publishStored(will, of: session, connectedAt: connectedAt)
        }
        // Other wills do not wait for an election, since nothing keeps them from following their clients' next messages.
        guard will.message.traits.isRetained || context.hasJustResumed else { return publish() }
        ownership.ifStillHeld(session, run: publish)
    }

    /// A will that the storage has no room for is published again when it has, unless the client has come back.
    private func publishStored(_ will: Will, of session: Session, connectedAt: Int64) {
        let isStored = { [context] in
            session.attachedShard == context.index && session.leavingWill?.message === will.message
        }
        let remove = { [records] in
            guard isStored() else { return }
            session.leavingWill = nil
            records?.save(session)
        }
        authorizeAndPublish(will, of: session) { [self] effects in
            guard effects.contains(.noRoom) else {
                commits?.after(effects, run: remove)
                return
            }
            admission.wait(for: .unwritableStorage) { [self] in
                guard isStored(), !session.isTerminated, session.connection == nil, session.connectedAt == connectedAt
                else { return remove() }
                publishStored(will, of: session, connectedAt: connectedAt)
            }
        }
    }

    /// - Parameter done: called after the will has been published, denied or dropped.
    private func authorizeAndPublish(_ will: Will, of session: Session, done: @escaping (StorageEffect) -> Void) {
        let due = DueWill(
            will: will, session: session, client: session.access, publisher: session.publisher,
            connectedAt: session.connectedAt, at: context.now)
        authorize(due) { [self] isAllowed in
            if !isAllowed { context.counters.willsDenied.add(1) }
            done(isAllowed ? publish(will, of: session, access: due.client) : [])
        }
    }

    /// A will is authorized when it is published, like any PUBLISH, and again later if a source fails.
    /// - Parameter done: not called if the node stops first. A persistent session then keeps the will, for the next start or
    ///   another node.
    private func authorize(_ due: DueWill, done: @escaping (_ isAllowed: Bool) -> Void) {
        let view = due.will.message.view
        let mounted = topics.authorizedTopic(view.topic)
        let topic = due.client?.unmounted(mounted) ?? mounted
        guard topics.isOpenToClients(topic) else {
            return finish(due, AccessDecision(isAllowed: false, source: .byDefault), done)
        }
        guard let access, access.authorizes, let client = due.client, !client.isSuperuser else { return done(true) }
        let request = AccessRequest(.publish, topic: topic, qos: view.traits.qos, isRetained: view.traits.isRetained)
        let chain = access.authorizationChain
        switch chain.decide(client, request) {
        case .decided(let decision): finish(due, decision, done)
        case .asks(let source):
            questions.ask(source, of: chain, client, AccessQuestion(request)) { [self] decision in
                if let decision { return finish(due, decision, done) }
                undecided.add(
                    UndecidedWills.Entry(
                        clientID: due.session.clientID, dueAt: due.at, isObsolete: { self.hasReconnected(since: due) },
                        retry: { self.authorize(due, done: done) }, drop: { done(false) }))
            }
        }
    }

    private func finish(_ due: DueWill, _ decision: AccessDecision, _ done: (_ isAllowed: Bool) -> Void) {
        if !decision.isAllowed {
            let mounted = topics.authorizedTopic(due.will.message.view.topic)
            denials.record(
                .willDenied, topic: due.client?.unmounted(mounted) ?? mounted, decision, by: due.publisher,
                in: due.session.attachedShard == context.index ? due.session : nil, at: context.wall)
        }
        done(decision.isAllowed)
    }

    /// Of another node, this is known only if it has taken the session.
    private func hasReconnected(since due: DueWill) -> Bool {
        let session = due.session
        // The owner is tested first, because the other properties belong to the owner's thread.
        return session.attachedShard != context.index || session.connectedAt != due.connectedAt
            || session.endReason == .cleanStart || session.endReason == .sessionReplaced
            || registry.find(session.clientID)?.session.isOnline == true
    }

    /// The will's time of receipt and its expiry count from its publication. [MQTT-3.1.3.2.4]
    /// A retained will that comes after a retained message of its client's next connection is dropped, because subscribers
    /// would take it for the newer one. [!MQTT-3.1.2-8]
    /// - Parameter access: a will that has been stored lacks it, and transformations need its mountpoint and attributes.
    private func publish(_ will: Will, of session: Session, access: ClientAccess?) -> StorageEffect {
        let publisher = will.message.header.publisher.map { client in
            let connectedAt = will.message.traits.receivedAt
            return Publisher(
                client,
                writer: RetainedWriter(client: client.clientIDValue.bytes, connectedAt: connectedAt, isWill: true),
                access: access)
        }
        return withExtendedLifetime((will.message, publisher)) {
            var view = will.message.view
            view.publisher = publisher
            if view.traits.isRetained, retained.isSuperseded(view) {
                context.lines.debug(
                    "A will is dropped: its client has retained a newer message.",
                    metadata: ["client.id": "\(session.clientID.escaped)"])
                return []
            }
            view.id = context.nextMessageID()
            view.traits.receivedAt = context.wall
            view.traits.isUnacknowledged = true
            // No Local compares the session's current number. [MQTT-3.8.3-3]
            view.traits.publisherID = session.id
            if let expiry = will.expiry {
                view.traits.expiresAt = context.wall + Int64(expiry) * 1000
            } else if context.settings.messageExpiryInterval != .max {
                view.traits.expiresAt = context.wall + context.settings.messageExpiryInterval
            }
            return pipeline.publish(Message.make(copying: view), origin: .will, queuing: .unpaced).storage
        }
    }
}
