import Buffers
import MQTTCodec
import Topics

/// Handles a client's PUBLISH: validates and authorizes it, passes it to the pipeline, and acknowledges it. Confined to
/// its shard.
final class PublishHandler {
    /// The `reason` of `client.disconnected` after a message that could not be stored.
    static let refusalReason = "quota_exceeded"

    private let context: ShardContext
    private let congestion: Congestion
    private let routes: RouteResolver
    private let payloads: PayloadStage
    private let pipeline: PublishPipeline
    private let admission: PublishAdmission
    private let topics: SpecialTopics
    private let retained: RetainedPublisher
    private let rules: RuleStage
    private let authorizer: Authorizer
    private let flow: FlowControl
    private let inboundFlows: (any InboundFlowRecording)?
    private let commits: (any CommitOrdering)?

    init(
        routes: RouteResolver, payloads: PayloadStage, pipeline: PublishPipeline, admission: PublishAdmission,
        topics: SpecialTopics, retained: RetainedPublisher, rules: RuleStage,
        authorizer: Authorizer, flow: FlowControl, inboundFlows: (any InboundFlowRecording)?,
        commits: (any CommitOrdering)?, context: ShardContext
    ) {
        self.context = context
        congestion = context.congestion
        self.routes = routes
        self.payloads = payloads
        self.pipeline = pipeline
        self.admission = admission
        self.topics = topics
        self.retained = retained
        self.rules = rules
        self.authorizer = authorizer
        self.flow = flow
        self.inboundFlows = inboundFlows
        self.commits = commits
    }

    /// [MQTT-3.3.4-1] [MQTT-4.3.2-4] [MQTT-4.3.2-5] [MQTT-4.3.3-8] [MQTT3-3.3.4-1] [MQTT3-4.3.2-2] [MQTT3-4.3.3-2]
    @inline(__always)
    func handle(_ body: Bytes, flags: UInt8, from connection: Connection) throws(ProtocolViolation) {
        let packet = try PublishView.parse(body: body, flags: flags, version: connection.version, from: .client)
        pipeline.publishEvents()
        guard let session = connection.unretainedSession else { return }
        // The closure cannot throw a typed error.
        let violation = session._withUnsafeGuaranteedRef { session -> ProtocolViolation? in
            do throws(ProtocolViolation) {
                try handle(packet, session, connection)
                return nil
            } catch { return error }
        }
        if let violation { throw violation }
    }

    @inline(__always)
    private func handle(_ packet: PublishView, _ session: Session, _ connection: Connection) throws(ProtocolViolation) {
        if packet.qos.rawValue > context.settings.maxQoS {
            throw ProtocolViolation(
                .qosNotSupported, clause: "MQTT-3.2.2-11", "QoS \(packet.qos.rawValue) is not supported.")
        }
        if packet.isRetained, !context.settings.retainAvailable {
            throw ProtocolViolation(.retainNotSupported, clause: "MQTT-3.2.2-14", "Retained messages are disabled.")
        }
        if packet.isPayloadInvalid {
            try refusePayload(packet, connection)
        } else if packet.topicAlias != 0 {
            try publishByAlias(packet, session, connection)
        } else {
            try publish(packet, topic: packet.topic, session, connection)
        }
    }

    /// The payload is declared as UTF-8 and is not. [MQTT-3.3.2.3.2]
    @inline(never)
    private func refusePayload(_ packet: PublishView, _ connection: Connection) throws(ProtocolViolation) {
        // The client will use the alias regardless.
        if packet.topicAlias != 0, packet.topic.count > 0 { try connection.inboundAliases.set(packet) }
        guard packet.qos != .atMostOnce else {
            throw ProtocolViolation(
                .payloadFormatInvalid, clause: "MQTT-3.3.2.3.2", "The payload is not UTF-8 as declared.")
        }
        connection.writer.answer(packet, .payloadFormatInvalid)
    }

    // MARK: Topics

    @inline(never)
    private func publishByAlias(
        _ packet: PublishView, _ session: Session, _ connection: Connection
    ) throws(ProtocolViolation) {
        guard packet.topicAlias <= connection.terms.maxTopicAlias else {
            throw ProtocolViolation(
                .topicAliasInvalid, clause: "MQTT-3.3.2-9",
                "Topic Alias \(packet.topicAlias) exceeds the maximum of \(connection.terms.maxTopicAlias).")
        }
        if packet.topic.count > 0 {
            try connection.inboundAliases.set(packet)
            return try publish(packet, topic: packet.topic, session, connection)
        }
        guard let topic = connection.inboundAliases[packet.topicAlias] else {
            throw ProtocolViolation(
                .protocolError, clause: "MQTT-3.3.2-8", "Topic Alias \(packet.topicAlias) has not been set.")
        }
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: topic.count, alignment: 8)
        defer { copy.deallocate() }
        copy.copyBytes(from: topic)
        try publish(packet, topic: Bytes(copy), session, connection)
    }

    @inline(__always)
    private func publish(
        _ packet: PublishView, topic: Bytes, _ session: Session, _ connection: Connection
    ) throws(ProtocolViolation) {
        if topics.applies(to: topic) || connection.terms.isMounted {
            try publishSpecial(packet, topic: topic, connection)
        } else {
            try publish(packet, topic: topic, authorizing: topic, dueAt: nil, session, connection)
        }
    }

    @inline(never)
    private func publishSpecial(_ packet: PublishView, topic: Bytes, _ connection: Connection) throws(ProtocolViolation)
    {
        // Retained, because a refusal may close the connection and end the session.
        guard let session = connection.session else { return }
        defer { withExtendedLifetime(session) {} }
        try PublishView.validate(topic: topic)
        let authorizing = topics.authorizedTopic(topic)
        guard topics.isOpenToClients(authorizing) else { return refuseTopic(packet, topic: topic, session, connection) }
        let publisher = session.publisher
        try topics.withMounted(topic, at: session.mountpoint) { mounted throws(ProtocolViolation) in
            guard let mounted else { return refuseTopic(packet, topic: topic, session, connection) }
            try topics.resolve(mounted, publisher: publisher) { resolution throws(ProtocolViolation) in
                guard case .topic(let resolved, let dueAt) = resolution else {
                    return refuseTopic(packet, topic: mounted, session, connection)
                }
                let isRewritten = resolved.baseAddress != topics.authorizedTopic(mounted).baseAddress
                if publisher.access != nil, dueAt != nil || packet.isRetained && isRewritten {
                    session.publisher = Publisher(
                        publisher,
                        claim: .init(topic: Array(authorizing), qos: packet.qos.rawValue, isRetained: packet.isRetained)
                    )
                }
                defer { session.publisher = publisher }
                try publish(packet, topic: resolved, authorizing: authorizing, dueAt: dueAt, session, connection)
            }
        }
    }

    private func refuseTopic(_ packet: PublishView, topic: Bytes, _ session: Session, _ connection: Connection) {
        let traits = MessageTraits(
            receivedAt: context.wall, publisherID: session.id, qos: packet.qos.rawValue, isRetained: packet.isRetained)
        topics.reportRefused(
            MessageView(
                topic: topic, properties: packet.properties, payload: packet.payload, traits: traits,
                id: context.nextMessageID(), publisher: session.publisher))
        guard packet.qos != .atMostOnce else { return }
        connection.writer.acknowledge(
            packet.qos == .atLeastOnce ? .puback : .pubrec, packet.packetIdentifier,
            connection.isV5 ? .topicNameInvalid : .success)
    }

    @inline(never)
    private func validate(_ topic: Bytes, of packet: PublishView) throws(ProtocolViolation) {
        try packet.validateTopic()
        let limit = context.settings.maxTopicLevels
        guard TopicSyntax.levels(topic) <= limit else {
            throw ProtocolViolation(.topicNameInvalid, clause: "MQTT-4.7.3-3", "The topic has over \(limit) levels.")
        }
    }

    // MARK: Publishing

    /// - Parameters:
    ///   - authorizing: the topic that the client needs the right for.
    ///   - dueAt: for a delayed message, in milliseconds since 1970.
    @inline(__always)
    private func publish(
        _ packet: PublishView, topic: Bytes, authorizing: Bytes, dueAt: Int64?, _ session: Session,
        _ connection: Connection
    ) throws(ProtocolViolation) {
        let hash = topicHash(topic)
        var cached = routes.cached(topic, hash: hash)
        // A cached topic was validated when it was first seen.
        if cached == nil { try validate(topic, of: packet) }
        if congestion.holdsMessages {
            cached = cached ?? routes.read(topic, hash: hash)
            let route = dueAt == nil ? cached?.takeUnretainedValue() : nil
            let beginsFlow = packet.qos == .exactlyOnce && session.isPersistent
            guard
                flow.admit(
                    topic: topic, qos: packet.qos.rawValue, isRetained: packet.isRetained,
                    payloadBytes: packet.payload.count, route: route, beginsFlow: beginsFlow, from: connection)
            else { return }
        }
        var replies = ReplyRight.unchecked
        // Reading a route may reveal a rule that the shard has not installed yet.
        if packet.properties.count > 0, cached == nil || rules.hasReplies {
            guard let right = replyRight(packet, topic: topic, hash: hash, cached: cached, connection) else { return }
            replies = right
        }
        if rules.watchesAccess {
            let isPlain = authorizing.baseAddress == topic.baseAddress && authorizing.count == topic.count
            let route = isPlain ? cached.map { $0._withUnsafeGuaranteedRef { $0.number } } ?? 0 : 0
            // The slow path also drops the answers about the Response Topic.
            if replies != .unchecked || !authorizer.isKnownAllowed(packet, route: route, for: connection) {
                // An accepted message stays accepted, even if the client has lost the right since.
                if packet.qos == .exactlyOnce, acknowledgeDuplicate(packet, session, connection) { return }
                guard
                    try authorizer.mayPublish(
                        packet, topic: authorizing, hash: isPlain ? hash : topicHash(authorizing), route: route,
                        session: session, connection: connection)
                else { return }
            }
        }
        var message = MessageView(
            topic: topic, properties: packet.properties, payload: packet.payload,
            traits: MessageTraits(
                receivedAt: context.wall, publisherID: session.id, qos: packet.qos.rawValue,
                isRetained: packet.isRetained, isDuplicate: packet.isDuplicate),
            id: context.nextMessageID(), uncountedPublisher: session.uncountedPublisher)
        message.traits.isReplyAuthorized = replies == .authorized
        if packet.qos == .exactlyOnce {
            guard try beginExactlyOnce(packet, message, session, connection) else { return }
        }
        let route = cached ?? routes.read(topic, hash: hash)
        if route._withUnsafeGuaranteedRef({ $0.transforms }), let checks = route.takeUnretainedValue().checks {
            return transform(packet, message, checks, dueAt: dueAt, session, connection)
        }
        guard accept(packet, as: message, on: route, dueAt: dueAt, session, connection) else { return }
        if let failure = route._withUnsafeGuaranteedRef({ payloads.refusal(of: message, on: $0, isFromClient: true) }) {
            return refuse(packet, for: failure, session, connection)
        }
        let publication = beginFlow(of: packet, &message, session)
        deliver(packet, as: message, publication, on: route, dueAt: dueAt, session, connection)
    }

    /// The rest of `publish` for a topic with transformations. Their result decides what the message needs.
    @inline(never)
    private func transform(
        _ packet: PublishView, _ original: MessageView, _ checks: TopicChecks, dueAt: Int64?, _ session: Session,
        _ connection: Connection
    ) {
        payloads.withDraft(of: original, checks, isFromClient: true) { draft in
            var message = draft.message
            let route = routes.route(for: message.topic)
            if congestion.holdsMessages, checks.changesRouting,
                !flow.admit(
                    topic: message.topic, qos: message.traits.qos, isRetained: message.traits.isRetained,
                    payloadBytes: message.payload.count, route: dueAt == nil ? route.takeUnretainedValue() : nil,
                    beginsFlow: packet.qos == .exactlyOnce && session.isPersistent, from: connection)
            {
                // The packet is parsed again after the pause.
                if packet.qos == .exactlyOnce { _ = session.awaitingRelease.remove(packet.packetIdentifier) }
                return
            }
            guard accept(packet, as: message, on: route, dueAt: dueAt, session, connection) else { return }
            if let failure = payloads.refusal(of: original, as: draft, checks, isFromClient: true) {
                return refuse(packet, for: failure, session, connection)
            }
            // A resent message is recognised by what the client has sent: its result may have another time in it.
            var sent = original
            let publication = beginFlow(of: packet, &sent, session)
            message.id = sent.id
            let current = routes.route(for: message.topic)
            deliver(packet, as: message, publication, on: current, dueAt: dueAt, session, connection)
        }
    }

    /// Counts a message as received, or refuses it because it could not be stored.
    @inline(__always)
    private func accept(
        _ packet: PublishView, as message: MessageView, on route: Unmanaged<Route>, dueAt: Int64?, _ session: Session,
        _ connection: Connection
    ) -> Bool {
        if congestion.mayRefuseMessages, packet.qos != .atMostOnce,
            wouldBeRefused(packet, as: message, on: dueAt == nil ? route.takeUnretainedValue() : nil, session)
        {
            payloads.noteRefused(message, on: route.takeUnretainedValue())
            refuseUnstored(packet, isCounted: false, session, connection)
            return false
        }
        if message.traits.isRetained, packet.qos != .atMostOnce, let limit = retained.refusal(of: message) {
            refuseUnstored(packet, at: limit, isCounted: false, session, connection)
            return false
        }
        connection.reader.countMessage(qos: packet.qos.rawValue)
        context.counters.countReceived(qos: packet.qos.rawValue)
        return true
    }

    /// The QoS 2 flow of a persistent session is written even if nothing else is. [MQTT-4.1.0-1]
    @inline(__always)
    private func beginFlow(of packet: PublishView, _ message: inout MessageView, _ session: Session) -> Publication {
        var publication = Publication()
        guard packet.qos == .exactlyOnce, session.isPersistent else { return publication }
        publication.storage = [.written, .logged]
        inboundFlows?.beginInboundFlow(packet.packetIdentifier, for: &message, of: session)
        return publication
    }

    /// Delays or dispatches an accepted message, and acknowledges its packet.
    @inline(__always)
    private func deliver(
        _ packet: PublishView, as message: MessageView, _ publication: Publication, on route: Unmanaged<Route>,
        dueAt: Int64?, _ session: Session, _ connection: Connection
    ) {
        var message = message
        var publication = publication
        setExpiry(of: &message, packet)
        if let dueAt { return delay(packet, message, publication, until: dueAt, session, connection) }
        let hadSubscribers = forward(message, &publication, on: route, connection)
        if let round = context.forwardedRound.take(), packet.qos != .atMostOnce {
            connection.writer.hold(untilForwarded: round)
        }
        if !publication.storage.isEmpty {
            guard awaitStorage(packet, publication, session, connection) else { return }
            if publication.storage.contains(.queued) { return acknowledgeLater(packet, hadSubscribers, connection) }
        }
        guard packet.qos != .atMostOnce else { return }
        let reason: ReasonCode = hadSubscribers || !connection.isV5 ? .success : .noMatchingSubscribers
        if packet.qos == .atLeastOnce {
            connection.writer.acknowledge(.puback, packet.packetIdentifier, reason)
        } else {
            connection.writer.acknowledge(.pubrec, packet.packetIdentifier, reason)
        }
    }

    private enum ReplyRight { case unchecked, authorized, denied }

    /// Checks the Response Topic of a message that may get a webhook's reply.
    /// - Returns: nil if the packet has to wait for an external authorizer.
    @inline(never)
    private func replyRight(
        _ packet: PublishView, topic: Bytes, hash: UInt64, cached: Unmanaged<Route>?, _ connection: Connection
    ) -> ReplyRight? {
        guard let responseTopic = PublishView.responseTopic(in: packet.properties) else { return .unchecked }
        let hasRules = (cached ?? routes.read(topic, hash: hash))._withUnsafeGuaranteedRef {
            $0.rules != nil || $0.transforms
        }
        guard hasRules, rules.hasReplies else { return .unchecked }
        return authorizer.mayReply(to: responseTopic, qos: packet.qos.rawValue, for: connection)
            .map { $0 ? .authorized : .denied }
    }

    @inline(__always)
    private func setExpiry(of message: inout MessageView, _ packet: PublishView) {
        if let interval = packet.messageExpiryInterval {
            message.traits.expiresAt = context.wall + Int64(interval) * 1000
        } else if context.settings.messageExpiryInterval != .max {
            message.traits.expiresAt = context.wall + context.settings.messageExpiryInterval
        }
    }

    /// Publishes the message without the properties that apply only to this connection.
    /// - Returns: whether the topic has subscribers.
    @inline(__always)
    private func forward(
        _ message: MessageView, _ publication: inout Publication, on route: Unmanaged<Route>, _ connection: Connection
    ) -> Bool {
        guard message.properties.count > 0, PublishView.needsRewriting(message.properties) else {
            return dispatch(message, &publication, on: route, connection)
        }
        let properties = context.buffers.take()
        defer { context.buffers.giveBack(properties) }
        PublishView.forwardableProperties(of: message.properties, to: properties)
        var message = message
        message.properties = properties.bytes
        return dispatch(message, &publication, on: route, connection)
    }

    @inline(__always)
    private func dispatch(
        _ message: MessageView, _ publication: inout Publication, on route: Unmanaged<Route>, _ connection: Connection
    ) -> Bool {
        let hadSubscribers = route._withUnsafeGuaranteedRef { route in
            if admission.isCongested(route, message) {
                flow.pause(connection, on: route, isRetained: message.traits.isRetained)
            }
            return pipeline.dispatch(message, &publication, route: route)
        }
        if pipeline.hasDeferred {
            // The publisher waits for the messages that rules derive from its own.
            let outcome = pipeline.publishDeferred(after: publication.storage)
            publication.storage.formUnion(outcome.storage)
            if let obstacle = outcome.obstacle { charge(obstacle, to: connection, topic: message.topic) }
            // Only this pause stops the parsing of what has been read, so no other obstacle replaces it.
            if outcome.storage.contains(.broadcast), congestion.isBroadcastBehind {
                charge(.broadcasts, to: connection, topic: message.topic)
            }
        }
        return hadSubscribers
    }

    @inline(never)
    private func charge(_ obstacle: PublishAdmission.Obstacle, to connection: Connection, topic: Bytes) {
        flow.pause(connection, until: obstacle)
        admission.charge(obstacle, to: .init(routes.route(for: topic).takeUnretainedValue().rules))
    }

    @inline(never)
    private func delay(
        _ packet: PublishView, _ message: MessageView, _ publication: Publication, until dueAt: Int64,
        _ session: Session, _ connection: Connection
    ) {
        var (message, publication) = (message, publication)
        let properties = context.buffers.take()
        defer { context.buffers.giveBack(properties) }
        if message.properties.count > 0, PublishView.needsRewriting(message.properties) {
            PublishView.forwardableProperties(of: message.properties, to: properties)
            message.properties = properties.bytes
        }
        guard let effect = topics.delay(message, until: dueAt) else {
            if packet.qos != .atMostOnce { refuseUnstored(packet, isCounted: true, session, connection) }
            return
        }
        publication.storage.formUnion(effect)
        guard publication.storage.isEmpty || awaitStorage(packet, publication, session, connection) else { return }
        connection.writer.answer(packet, .success)
    }

    /// MQTT 5 gets 0x99, or 0x83 for a transformation, also before a DISCONNECT, so that it does not send the message
    /// again. MQTT 3 can only be acknowledged or closed. [MQTT-3.4.2.1] [MQTT-3.5.2.1]
    @inline(never)
    private func refuse(_ packet: PublishView, for failure: CheckFailure, _ session: Session, _ connection: Connection)
    {
        // Nothing of the flow is stored yet. [MQTT-4.3.3-9]
        if packet.qos == .exactlyOnce { _ = session.awaitingRelease.remove(packet.packetIdentifier) }
        let isInvalid = failure.check.transformation == nil
        let code: ReasonCode = isInvalid ? .payloadFormatInvalid : .implementationSpecificError
        if connection.isV5 {
            connection.writer.answer(packet, code, because: failure.rejection.fullExplanation)
        } else if failure.action != .disconnect {
            connection.writer.answer(packet, .success)
        }
        guard failure.action != .disconnect else {
            return connection.close(
                reason: isInvalid ? "validation_failed" : "transformation_failed", code: code,
                detail: isInvalid
                    ? "The payload is invalid under \(failure.check.title)."
                    : "The transformation \(failure.check.name) has failed.")
        }
        // The publisher waits for the messages that rules derive from its events.
        if pipeline.hasDeferred, let obstacle = pipeline.publishDeferred().obstacle {
            flow.pause(connection, until: obstacle)
        }
    }

    // MARK: QoS 2

    /// - Returns: whether the message was accepted earlier; it is acknowledged again then.
    private func acknowledgeDuplicate(_ packet: PublishView, _ session: Session, _ connection: Connection) -> Bool {
        guard session.awaitingRelease.contains(packet.packetIdentifier) else { return false }
        if session.pendingFlowShard != nil {
            flow.retry(connection)
            return true
        }
        context.counters.identifiersInUse.add(1)
        if session.isPersistent { commits?.hold(connection.writer) }
        connection.writer.acknowledge(.pubrec, packet.packetIdentifier, .success)
        return true
    }

    /// Remembers the packet identifier until PUBREL. [MQTT-4.3.3-10]
    /// - Returns: false for a duplicate.
    private func beginExactlyOnce(
        _ packet: PublishView, _ message: MessageView, _ session: Session, _ connection: Connection
    ) throws(ProtocolViolation) -> Bool {
        if acknowledgeDuplicate(packet, session, connection) { return false }
        let limit = connection.terms.receiveMaximum
        guard session.awaitingRelease.outstanding < limit else {
            context.counters.receiveMaximumExceeded.add(1)
            if rules.events.wantsDropped { rules.events.messageDropped(message, reason: "receive_maximum_exceeded") }
            throw ProtocolViolation(
                .receiveMaximumExceeded, clause: "MQTT-3.3.4-7",
                "More than \(limit) QoS 2 messages are awaiting PUBREL.")
        }
        session.awaitingRelease.insert(packet.packetIdentifier, now: context.now)
        return true
    }

    // MARK: Storage

    /// Holds the acknowledgement until the message is committed.
    /// - Returns: false if it could not be stored; the publisher has been told then.
    @inline(never)
    private func awaitStorage(
        _ packet: PublishView, _ publication: Publication, _ session: Session, _ connection: Connection
    ) -> Bool {
        if packet.payload.count >= LargeMessageWindow.minPayload { congestion.largeMessages.add(packet.payload.count) }
        if inboundFlows?.finishPublish(packet, publication.storage, of: session, writer: connection.writer) ?? true {
            return true
        }
        refuseUnstored(packet, isCounted: true, session, connection)
        return false
    }

    /// Acknowledges a message when its queued broadcasts are committed. The client's next packets wait, so that the
    /// acknowledgements stay in order. [MQTT-4.6.0-2] [MQTT-4.6.0-3]
    @inline(never)
    private func acknowledgeLater(_ packet: PublishView, _ hadSubscribers: Bool, _ connection: Connection) {
        guard packet.qos != .atMostOnce else { return }
        let type: PacketType = packet.qos == .atLeastOnce ? .puback : .pubrec
        let reason: ReasonCode = hadSubscribers || !connection.isV5 ? .success : .noMatchingSubscribers
        connection.pause(for: .queuedBroadcast)
        commits?.afterQueuedBroadcasts(
            { [identifier = packet.packetIdentifier] in
                guard !connection.state.hasEnded else { return }
                connection.writer.hold(forSessionLog: true)
                connection.writer.acknowledge(type, identifier, reason)
                connection.clearPause(.queuedBroadcast)
                connection.resumeInNextTick()
            }, ifLost: { if !connection.state.hasEnded { connection.writer.abandonOutput() } })
    }

    /// While a queue or a disk is full, or the session log is unavailable, a message that would be stored is refused before
    /// anybody gets it, so that it can be sent again. The refusal is counted. [MQTT-3.4.2.1]
    /// - Parameter route: nil for a delayed message.
    @inline(never)
    private func wouldBeRefused(_ packet: PublishView, as message: MessageView, on route: Route?, _ session: Session)
        -> Bool
    {
        let beginsFlow = packet.qos == .exactlyOnce && session.isPersistent
        guard admission.refuses(message, on: route, beginsFlow: beginsFlow) else { return false }
        context.counters.storageRefused.add(1)
        return true
    }

    /// MQTT 5 gets 0x97. An MQTT 3 acknowledgement cannot refuse, so the connection is closed, as is one that has to
    /// announce itself again. [MQTT3-4.8.0-2]
    @inline(never)
    private func refuseUnstored(
        _ packet: PublishView, at limit: RetainedLimit? = nil, isCounted: Bool, _ session: Session,
        _ connection: Connection
    ) {
        if packet.qos == .exactlyOnce { endFlow(of: packet, session) }
        // A new connection would meet the same limit, so the client stays connected.
        if connection.isV5, let limit {
            return connection.writer.answer(packet, .quotaExceeded, because: limit.explanation)
        }
        if connection.isV5 { connection.writer.answer(packet, .quotaExceeded) }
        guard !connection.isV5 || connection.mayAnnounce(with: packet, isCounted: isCounted) else { return }
        connection.close(reason: Self.refusalReason, code: .quotaExceeded, detail: limit?.explanation)
    }

    private func endFlow(of packet: PublishView, _ session: Session) {
        _ = session.awaitingRelease.remove(packet.packetIdentifier)
        if session.isPersistent { inboundFlows?.endInboundFlow(packet.packetIdentifier, of: session) }
    }
}
