import Buffers
import MQTTCodec
import Topics

extension Connection {
    /// PUBLISH: checks what the session and node allow, hands the message on, acknowledges. [MQTT-3.3.4-1]
    /// [MQTT-4.3.2-4] [MQTT-4.3.2-5] [MQTT-4.3.3-8] [MQTT3-3.3.4-1] [MQTT3-4.3.2-2] [MQTT3-4.3.3-2]
    @inline(__always)
    func handlePublish(_ body: Bytes, flags: UInt8) throws(ProtocolViolation) {
        let packet = try PublishView.parse(body: body, flags: flags, version: version, from: .client)
        guard let session = uncountedSession else { return }
        // The closure may throw no typed error.
        let violation = session._withUnsafeGuaranteedRef { session -> ProtocolViolation? in
            do throws(ProtocolViolation) {
                try handle(packet, session: session)
                return nil
            } catch { return error }
        }
        if let violation { throw violation }
    }

    @inline(__always)
    private func handle(_ packet: PublishView, session: Session) throws(ProtocolViolation) {
        let settings = shard.settings
        if packet.qos.rawValue > settings.maxQoS {
            throw ProtocolViolation(
                .qosNotSupported, clause: "MQTT-3.2.2-11", "QoS \(packet.qos.rawValue) is not offered.")
        }
        if packet.isRetained, !settings.retainAvailable {
            throw ProtocolViolation(.retainNotSupported, clause: "MQTT-3.2.2-14", "Retained messages are not offered.")
        }
        if packet.isPayloadInvalid {
            // Refused, and an alias set all the same: the client goes on using it.
            if packet.topicAlias != 0, packet.topic.count > 0 { try setAlias(packet) }
            try refusePayload(packet)
        } else if packet.topicAlias != 0 {
            try publishByAlias(packet, session: session)
        } else {
            try publish(packet, topic: packet.topic, session: session)
        }
    }

    /// The payload is not the text that it is announced as: says so to who waits for an answer. [MQTT-3.3.2.3.2]
    @inline(never)
    private func refusePayload(_ packet: PublishView) throws(ProtocolViolation) {
        guard packet.qos != .atMostOnce else {
            throw ProtocolViolation(
                .payloadFormatInvalid, clause: "MQTT-3.3.2.3.2", "The payload is announced as UTF-8 and is not.")
        }
        answer(packet, .payloadFormatInvalid)
    }

    /// Remembers the packet's topic under its alias. [MQTT-3.3.2-7] [MQTT-3.3.2-12]
    private func setAlias(_ packet: PublishView) throws(ProtocolViolation) {
        try packet.validateTopic()
        let previous = inboundAliases.updateValue(Array(packet.topic), forKey: packet.topicAlias)
        inboundAliasBytes += packet.topic.count - (previous?.count ?? 0)
        guard inboundAliasBytes <= Self.maximumAliasBytes else {
            throw ProtocolViolation(
                .quotaExceeded, clause: "MQTT-4.13.1-1",
                "The topics of the aliases take over \(Self.maximumAliasBytes) bytes.")
        }
    }

    @inline(never)
    private func publishByAlias(_ packet: PublishView, session: Session) throws(ProtocolViolation) {
        guard Int(packet.topicAlias) <= shard.settings.maxTopicAlias else {
            throw ProtocolViolation(
                .topicAliasInvalid, clause: "MQTT-3.3.2-9", "Topic Alias \(packet.topicAlias) is beyond the maximum.")
        }
        if packet.topic.count > 0 {
            try setAlias(packet)
            try publish(packet, topic: packet.topic, session: session)
            return
        }
        guard let topic = inboundAliases[packet.topicAlias] else {
            throw ProtocolViolation(
                .protocolError, clause: "MQTT-3.3.2-8", "Topic Alias \(packet.topicAlias) has not been set.")
        }
        let copy = UnsafeMutableRawBufferPointer.allocate(byteCount: topic.count, alignment: 8)
        defer { copy.deallocate() }
        copy.copyBytes(from: topic)
        try publish(packet, topic: Bytes(copy), session: session)
    }

    @inline(__always)
    private func publish(_ packet: PublishView, topic: Bytes, session: Session) throws(ProtocolViolation) {
        if topic.first == UInt8(ascii: "$") || shard.rewritesPublishes {
            try publishSpecial(packet, topic: topic)
        } else {
            try publish(packet, topic: topic, authorizing: topic, dueAt: nil, session: session)
        }
    }

    @inline(never)
    private func publishSpecial(_ packet: PublishView, topic: Bytes) throws(ProtocolViolation) {
        // A reference that counts: a refusal may end the connection, and with it the session.
        guard let session else { return }
        defer { withExtendedLifetime(session) {} }
        try withSpecialTopic(topic, session: session) { special, authorizing throws(ProtocolViolation) in
            switch special {
            case .topic(let topic, let dueAt):
                let publisher = session.publisher
                if packet.isRetained, publisher.access != nil, topic.baseAddress != authorizing.baseAddress {
                    session.publisher = Publisher(publisher, claim: authorizing)
                }
                defer { session.publisher = publisher }
                try publish(packet, topic: topic, authorizing: authorizing, dueAt: dueAt, session: session)
            case .refused:
                refuseTopic(packet, topic: topic, session: session)
            }
        }
    }

    /// The topic asks for what can't be done: who waits for an answer is told, the message is counted and gone.
    private func refuseTopic(_ packet: PublishView, topic: Bytes, session: Session) {
        let traits = MessageTraits(
            receivedAt: shard.wall, publisherID: session.id, qos: packet.qos.rawValue, isRetained: packet.isRetained)
        shard.refuseTopic(
            MessageView(
                topic: topic, properties: packet.properties, payload: packet.payload, traits: traits,
                id: shard.nextMessageID(), publisher: session.publisher))
        guard packet.qos != .atMostOnce else { return }
        acknowledge(
            packet.qos == .atLeastOnce ? .puback : .pubrec, packet.packetIdentifier,
            isV5 ? .topicNameInvalid : .success)
    }

    /// - Parameters:
    ///   - authorizing: the topic that the client needs the right for.
    ///   - dueAt: for a delayed message, in milliseconds since 1970.
    @inline(__always)
    private func publish(
        _ packet: PublishView, topic: Bytes, authorizing: Bytes, dueAt: Int64?, session: Session
    ) throws(ProtocolViolation) {
        let shard = shard
        let hash = topicHash(topic)
        var cached = shard.cachedRoute(topic, hash: hash)
        // A topic in the cache has been checked when it came first.
        if cached == nil { try check(topic, of: packet) }
        if shard.overfullNodes != 0 || shard.isLogBehind {
            let route = cached?.takeUnretainedValue() ?? shard.readRoute(topic, hash: hash)
            guard shard.hasRoom(for: packet, on: dueAt == nil ? route : nil) else { return shard.awaitRoom(self) }
            cached = shard.cachedRoute(topic, hash: hash)
        }
        if shard.rules.watchesAccess {
            let isPlain = authorizing.baseAddress == topic.baseAddress && authorizing.count == topic.count
            // Zero is no route's number.
            let route = isPlain ? cached.map { $0._withUnsafeGuaranteedRef { $0.number } } ?? 0 : 0
            if !isKnownAllowed(packet, route: route) {
                // What was taken stays so, whatever the client may do by now.
                if packet.qos == .exactlyOnce, acknowledgeAgain(packet, session: session) { return }
                let hash = isPlain ? hash : topicHash(authorizing)
                guard try mayPublish(packet, topic: authorizing, hash: hash, route: route, session: session) else {
                    return
                }
            }
        }
        var message = MessageView(
            topic: topic, properties: packet.properties, payload: packet.payload,
            traits: MessageTraits(
                receivedAt: shard.wall, publisherID: session.id, qos: packet.qos.rawValue,
                isRetained: packet.isRetained,
                isDuplicate: packet.isDuplicate),
            id: shard.nextMessageID(), uncountedPublisher: session.uncountedPublisher)
        if shard.isStorageTouched { shard.forgetStorageTouch() }
        if packet.qos == .exactlyOnce {
            guard try admitExactlyOnce(packet, message, session: session) else { return }
            if let stored = session.durable {
                mark(&message, packet, stored)
                // The exchange is written, also where nothing else is. [MQTT-4.1.0-1]
                shard.isStorageTouched = true
            }
        }
        if shard.isStorageRefusing, packet.qos != .atMostOnce,
            refuseStorage(packet, topic: topic, hash: hash, cached: cached, session: session)
        {
            return
        }
        setExpiry(of: &message, packet)
        received.countMessage(qos: packet.qos.rawValue)
        shard.counters.countReceived(qos: packet.qos.rawValue)
        if let dueAt {
            delay(packet, message, until: dueAt, session: session)
            return
        }
        let hadSubscribers =
            message.traits.exchange == 0
            ? forward(message, hash: hash, cached: cached)
            : forwardExchange(packet, message, hash: hash, cached: cached, session: session)
        if shard.isStorageTouched, !settleStorage(packet, message, session: session) { return }
        switch packet.qos {
        case .atMostOnce: break
        case .atLeastOnce: acknowledge(.puback, packet.packetIdentifier, hadSubscribers)
        case .exactlyOnce: acknowledge(.pubrec, packet.packetIdentifier, hadSubscribers)
        }
    }

    /// What a topic has to be that no message came by lately.
    @inline(never)
    private func check(_ topic: Bytes, of packet: PublishView) throws(ProtocolViolation) {
        try packet.validateTopic()
        guard TopicSyntax.levels(topic) <= shard.settings.maxTopicLevels else {
            throw ProtocolViolation(
                .topicNameInvalid, clause: "MQTT-4.7.3-3", "The topic has over \(shard.settings.maxTopicLevels) levels."
            )
        }
    }

    @inline(__always)
    private func setExpiry(of message: inout MessageView, _ packet: PublishView) {
        if let interval = packet.messageExpiryInterval {
            message.traits.expiresAt = shard.wall + Int64(interval) * 1000
        } else if shard.settings.messageExpiryInterval != .max {
            message.traits.expiresAt = shard.wall + shard.settings.messageExpiryInterval
        }
    }

    /// Publishes the message, without those properties that are this connection's alone.
    /// - Returns: whether anybody wanted it.
    @inline(__always)
    private func forward(_ message: MessageView, hash: UInt64, cached: Unmanaged<Route>?) -> Bool {
        guard message.properties.count > 0, PublishView.needsRewriting(message.properties) else {
            return shard.publish(message, hash: hash, cached: cached, from: self)
        }
        let rewritten = shard.takeBuffer()
        defer { shard.giveBack(rewritten) }
        PublishView.forwardableProperties(of: message.properties, to: rewritten)
        var message = message
        message.properties = rewritten.bytes
        return shard.publish(message, hash: hash, cached: cached, from: self)
    }

    /// A QoS 2 message of a session that is kept: nodes that get it know it until the client has released it. [MQTT-4.3.3-10]
    @inline(never)
    private func forwardExchange(
        _ packet: PublishView, _ message: MessageView, hash: UInt64, cached: Unmanaged<Route>?, session: Session
    ) -> Bool {
        guard let links = shard.links, let stored = session.durable else {
            return forward(message, hash: hash, cached: cached)
        }
        links.publishing = (ReceivedExchanges.name(stored.queue, packet.packetIdentifier), 0)
        defer {
            if links.publishing.told != 0 { stored.told[packet.packetIdentifier, default: 0] |= links.publishing.told }
            links.publishing = (0, 0)
        }
        return forward(message, hash: hash, cached: cached)
    }

    /// Keeps a message until its time. One for which there is no room is refused to who waits for an answer.
    @inline(never)
    private func delay(_ packet: PublishView, _ message: MessageView, until dueAt: Int64, session: Session) {
        var message = message
        let rewritten = shard.takeBuffer()
        defer { shard.giveBack(rewritten) }
        if packet.properties.count > 0, PublishView.needsRewriting(packet.properties) {
            PublishView.forwardableProperties(of: packet.properties, to: rewritten)
            message.properties = rewritten.bytes
        }
        shard.isStorageTouched = false
        let isKept = shard.delay(message, until: dueAt)
        if shard.isStorageTouched, !settleStorage(packet, message, session: session) { return }
        let reason: ReasonCode = isKept || !isV5 ? .success : .quotaExceeded
        // The exchange ends with an error: the identifier is free again. [MQTT-4.3.3-9]
        if packet.qos == .exactlyOnce, reason.isError { _ = session.awaitingRelease.remove(packet.packetIdentifier) }
        answer(packet, reason)
    }

    @inline(__always)
    private func acknowledge(_ type: PacketType, _ identifier: UInt16, _ hadSubscribers: Bool) {
        acknowledge(type, identifier, hadSubscribers || !isV5 ? .success : .noMatchingSubscribers)
    }

    /// - Returns: whether this QoS 2 message has been taken before.
    private func acknowledgeAgain(_ packet: PublishView, session: Session) -> Bool {
        guard session.awaitingRelease.contains(packet.packetIdentifier) else { return false }
        shard.counters.identifiersInUse.add(1)
        if session.durable != nil { shard.durable?.holdBehindAll(self) }
        acknowledge(.pubrec, packet.packetIdentifier, true)
        return true
    }

    /// Remembers the packet identifier until PUBREL. [MQTT-4.3.3-10]
    /// - Returns: false when this message has been taken before; it is acknowledged again here.
    private func admitExactlyOnce(
        _ packet: PublishView, _ message: MessageView, session: Session
    ) throws(ProtocolViolation) -> Bool {
        if acknowledgeAgain(packet, session: session) { return false }
        guard session.awaitingRelease.outstanding < receiveLimit else {
            shard.counters.receiveMaximumExceeded.add(1)
            if shard.rules.wantsDropped { shard.rules.messageDropped(message, reason: "receive_maximum_exceeded") }
            throw ProtocolViolation(
                .receiveMaximumExceeded, clause: "MQTT-3.3.4-7",
                "More than \(receiveLimit) QoS 2 messages wait for their PUBREL.")
        }
        session.awaitingRelease.insert(packet.packetIdentifier, now: shard.now)
        if let stored = session.durable { prepareExchange(stored) }
        return true
    }
}
