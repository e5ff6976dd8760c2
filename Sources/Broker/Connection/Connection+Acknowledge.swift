import Buffers
import MQTTCodec
import Storage

extension Connection {
    /// PUBACK, PUBREC, PUBREL, PUBCOMP: moves the exchange on and sends what had to wait for room in the window.
    @inline(__always)
    func handleAcknowledgement(_ body: Bytes, header: FrameHeader) throws(ProtocolViolation) {
        let ack = try AckView.parse(body: body, type: header.type, version: version)
        let isAccepted = uncountedSession?._withUnsafeGuaranteedRef { handle(ack, header.type, session: $0) } ?? true
        if !isAccepted { throw Self.wrongKind(header.type) }
    }

    /// - Returns: false for an acknowledgement of the wrong kind that must close the connection.
    @inline(__always)
    private func handle(_ ack: AckView, _ type: PacketType, session: Session) -> Bool {
        switch type {
        case .puback:
            if let entry = session.inflight.finish(ack.packetIdentifier, phase: .published, qos: 1) {
                if let stored = session.durable { shard.finishStored(entry.position, stored) }
                delivered(entry, ack, session: session)
            } else if let stored = session.durable,
                let position = takeUnsent(ack.packetIdentifier, qos: 1, stored)
            {
                shard.finishStored(position, stored)
            } else {
                return toleratesUnmatched(ack, .puback, session: session)
            }
        case .pubrec: return handlePubrec(ack, session: session)
        case .pubrel: handlePubrel(ack, session: session)
        default:
            guard session.inflight.finish(ack.packetIdentifier, phase: .released, qos: 2) != nil else {
                return toleratesUnmatched(ack, .pubcomp, session: session)
            }
            if let stored = session.durable { shard.completeStored(ack.packetIdentifier, stored) }
            sendWaiting()
        }
        return true
    }

    /// Whether the connection survives an acknowledgement that no message was waiting for. An unknown identifier may be
    /// a duplicate. One that is in flight needs another kind of packet: a protocol violation that closes the connection
    /// before MQTT 5. [MQTT3-4.8.0-1]
    @inline(never)
    private func toleratesUnmatched(_ ack: AckView, _ type: PacketType, session: Session) -> Bool {
        shard.counters.unmatched(type)
        return isV5 || session.inflight.entry(ack.packetIdentifier) == nil
    }

    @inline(never)
    private static func wrongKind(_ type: PacketType) -> ProtocolViolation {
        .error("MQTT3-4.8.0-1", "The message in flight needs another acknowledgement than \(type).")
    }

    @inline(__always)
    private func delivered(_ entry: InflightEntry, _ ack: AckView, session: Session) {
        shard.counters.messagesAcked.add(1)
        if shard.rules.wantsAcked { reportAcked(entry, ack, session: session) }
        sendWaiting()
    }

    @inline(never)
    private func reportAcked(_ entry: InflightEntry, _ ack: AckView, session: Session) {
        guard let message = entry.message else { return }
        shard.rules.messageAcked(message, as: entry.delivery, properties: ack.properties, session: session)
    }

    /// [MQTT-4.3.3-4] [MQTT-4.4.0-2] [MQTT-4.3.3-6] [MQTT-4.8.2-6] [MQTT3-4.3.3-1]
    /// - Returns: false if the message has QoS 1 and the connection must close.
    private func handlePubrec(_ ack: AckView, session: Session) -> Bool {
        if let stored = session.durable, let position = takeUnsent(ack.packetIdentifier, qos: 2, stored) {
            receiveUnsent(ack, position, stored, session: session)
            return true
        }
        if ack.reasonCode.isError {
            let refused = session.inflight.finish(ack.packetIdentifier, phase: .published, qos: 2)
            if let refused, let stored = session.durable { shard.finishStored(refused.position, stored) }
            sendWaiting()
            return true
        }
        let known = session.inflight.release(ack.packetIdentifier)
        guard known != nil || toleratesUnmatched(ack, .pubrec, session: session) else { return false }
        if let stored = session.durable, let known, known.phase == .published {
            shard.releaseStored(ack.packetIdentifier, known.position, stored)
            shard.durable?.hold(self)
        }
        if let known, known.phase == .published {
            shard.counters.messagesAcked.add(1)
            if shard.rules.wantsAcked { reportAcked(known, ack, session: session) }
        }
        let reason: ReasonCode = known != nil || !isV5 ? .success : .packetIdentifierNotFound
        acknowledge(.pubrel, ack.packetIdentifier, reason)
        return true
    }

    /// The client has a message of an earlier connection that this one was not sent yet: it does not come again.
    /// - Returns: its position; nil when there is none with that identifier and QoS.
    private func takeUnsent(_ identifier: UInt16, qos: UInt8, _ stored: DurableSession) -> UInt64? {
        guard !stored.resend.isEmpty,
            let index = stored.resend.firstIndex(where: { DurableSession.packetIdentifier($0) == identifier })
        else { return nil }
        let position = stored.resend[index]
        var hasQoS = false
        shard.durable?.store.forEachNote(in: stored.queue, from: position) { found, note in
            hasQoS = found == position && StoredNote(rawValue: note).qos == qos
            return false
        }
        return hasQoS ? stored.resend.remove(at: index) : nil
    }

    /// PUBREC for such a message. [MQTT-4.3.3-4] [MQTT-4.3.3-6]
    @inline(never)
    private func receiveUnsent(_ ack: AckView, _ position: UInt64, _ stored: DurableSession, session: Session) {
        guard !ack.reasonCode.isError else { return shard.finishStored(position, stored) }
        session.inflight.add(
            nil, qos: 2, isRetained: false, identifiers: SubscriptionIdentifiers(), identifier: ack.packetIdentifier,
            position: position)
        shard.releaseStored(ack.packetIdentifier, position, stored)
        shard.durable?.hold(self)
        acknowledge(.pubrel, ack.packetIdentifier, .success)
    }

    /// [MQTT-4.3.3-11] [MQTT-4.3.3-12]
    private func handlePubrel(_ ack: AckView, session: Session) {
        let isKnown = session.awaitingRelease.remove(ack.packetIdentifier)
        if isKnown, let stored = session.durable {
            // The identifier is free once PUBCOMP leaves: not before that is written down.
            shard.endExchange(ack.packetIdentifier, stored)
            shard.durable?.hold(self)
        }
        if !isKnown { shard.counters.unmatched(.pubrel) }
        let reason: ReasonCode = isKnown || !isV5 ? .success : .packetIdentifierNotFound
        acknowledge(.pubcomp, ack.packetIdentifier, reason)
    }

    // MARK: Sending

    /// Writes a PUBACK, PUBREC, PUBREL or PUBCOMP. [MQTT-2.2.1-5] [MQTT3-2.3.1-6]
    @inline(__always)
    func acknowledge(_ type: PacketType, _ identifier: UInt16, _ reason: ReasonCode) {
        write(type) { AckEncoder.append(type, packetIdentifier: identifier, reason: reason, version: version, to: $0) }
    }

    /// Answers a PUBLISH that went another way than usual: a PUBACK or PUBREC, nothing for QoS 0.
    @inline(never)
    func answer(_ packet: PublishView, _ reason: ReasonCode) {
        if reason.isError { shard.counters.failed(.publish) }
        switch packet.qos {
        case .atMostOnce: break
        case .atLeastOnce: acknowledge(.puback, packet.packetIdentifier, reason)
        case .exactlyOnce: acknowledge(.pubrec, packet.packetIdentifier, reason)
        }
    }

    /// Whether one more QoS 1 or 2 message may be in flight. [MQTT-3.3.4-9] [MQTT-4.9.0-1] [MQTT-4.9.0-2]
    /// [MQTT-4.9.0-3]
    @inline(__always)
    var hasWindow: Bool {
        uncountedSession?._withUnsafeGuaranteedRef { $0.inflight.hasRoom(limit: receiveMaximum) } ?? false
    }

    /// Encodes one message for this client.
    /// - Returns: false when it is larger than the client takes. [MQTT-3.1.2-24]
    @inline(__always)
    func send(
        _ message: MessageView, qos: UInt8, isRetained: Bool, isDuplicate: Bool, packetIdentifier: UInt16,
        identifiers: SubscriptionIdentifiers
    ) -> Bool {
        if outboundAliasMaximum != 0, OutboundAliases.isWorthwhile(message.topic),
            sendAliased(
                message, qos: qos, isRetained: isRetained, isDuplicate: isDuplicate, packetIdentifier: packetIdentifier,
                identifiers: identifiers)
        {
            return true
        }
        let encoder = PublishEncoder(
            topic: message.topic, payload: message.payload, qos: QoS(rawValue: qos) ?? .atMostOnce,
            isDuplicate: isDuplicate, isRetained: isRetained, packetIdentifier: packetIdentifier, version: version,
            forwardedProperties: message.properties,
            messageExpiryInterval: message.traits.remainingExpiry(now: shard.wall),
            subscriptionIdentifier: identifiers.first, otherSubscriptionIdentifiers: identifiers.others)
        if maximumPacketSize != .max, encoder.size > maximumPacketSize { return false }
        shard.counters.countSent(qos: qos)
        sent.countMessage(qos: qos)
        write(.publish) { encoder.append(to: $0) }
        return true
    }

    /// As ``send(_:qos:isRetained:isDuplicate:packetIdentifier:identifiers:)``, with an alias in the topic's place once the
    /// client knows it. Apart, so that clients that want none do not pay for it. [MQTT-3.3.2-10]
    /// - Returns: false when it is too large with an alias; it may fit without.
    @inline(never)
    private func sendAliased(
        _ message: MessageView, qos: UInt8, isRetained: Bool, isDuplicate: Bool, packetIdentifier: UInt16,
        identifiers: SubscriptionIdentifiers
    ) -> Bool {
        let aliases = outboundAliases ?? OutboundAliases(limit: outboundAliasMaximum)
        outboundAliases = aliases
        let hash = topicHash(message.topic)
        let known = aliases.find(message.topic, hash: hash)
        let alias = known != 0 ? known : aliases.next
        let encoder = PublishEncoder(
            topic: known != 0 ? Bytes(start: nil, count: 0) : message.topic, payload: message.payload,
            qos: QoS(rawValue: qos) ?? .atMostOnce, isDuplicate: isDuplicate, isRetained: isRetained,
            packetIdentifier: packetIdentifier, version: version, forwardedProperties: message.properties,
            messageExpiryInterval: message.traits.remainingExpiry(now: shard.wall),
            subscriptionIdentifier: identifiers.first, otherSubscriptionIdentifiers: identifiers.others,
            topicAlias: alias)
        if maximumPacketSize != .max, encoder.size > maximumPacketSize { return false }
        write(.publish) { encoder.append(to: $0) }
        if known == 0, alias != 0 { aliases.add(message.topic, hash: hash) }
        shard.counters.countSent(qos: qos)
        sent.countMessage(qos: qos)
        return true
    }

    /// What a resumed session sends first: the unacknowledged in their order, then what waited. [MQTT-4.4.0-1]
    /// [MQTT-4.8.2-4] [MQTT3-4.4.0-1]
    func resume(_ session: Session) {
        session.inflight.beginResend()
        sendWaiting()
    }

    /// Sends what waits while there is room in the client's window and buffer.
    @inline(__always)
    func sendWaiting() {
        let hasAny = uncountedSession?._withUnsafeGuaranteedRef { $0.hasWaiting || $0.inflight.hasResends }
        if hasAny ?? false { sendSome() }
    }

    @inline(never)
    private func sendSome() {
        guard let session, phase == .connected else { return }
        if session.inflight.hasResends { resend(session) }
        guard session.hasWaiting else { return }
        repeat {
            if let stored = session.durable {
                shard.sendStored(session, stored, self)
            } else {
                sendQueued(session)
            }
        } while !session.retainedRequests.isEmpty && session.retainedBacklog.isEmpty && findRequestedRetained(session)
    }

    private func sendQueued(_ session: Session) {
        while backlog < highWaterMark, let next = session.nextWaiting(hasWindow: hasWindow) {
            // [MQTT-3.3.2-5]
            if next.message.traits.expiresAt <= shard.wall {
                shard.dropped(next, session: session, reason: .expired)
                continue
            }
            shard.transmit(
                next.message.view, message: next.message, qos: next.qos, isRetained: next.isRetained,
                identifiers: next.identifiers, session: session, connection: self)
        }
    }

    private func resend(_ session: Session) {
        while backlog < highWaterMark, let entry = session.inflight.nextResend(limit: receiveMaximum) {
            sendAgain(entry, session: session)
        }
    }

    /// With DUP and the identifier that it had. [MQTT-3.3.1-1] [MQTT3-3.3.1-1]
    private func sendAgain(_ entry: InflightEntry, session: Session) {
        guard let message = entry.message else {
            acknowledge(.pubrel, entry.packetIdentifier, .success)
            return
        }
        let fits = send(
            message.view, qos: entry.qos, isRetained: entry.isRetained, isDuplicate: true,
            packetIdentifier: entry.packetIdentifier, identifiers: entry.identifiers)
        if !fits {
            session.inflight.discard(entry.packetIdentifier)
            shard.dropped(message.view, as: entry.delivery, session: session, reason: .tooLarge)
        } else if shard.rules.wantsDelivered {
            shard.rules.messageDelivered(message.view, as: entry.delivery, session: session)
        }
    }

    /// Once in each `mqtt.retry_interval`: sends again what was unacknowledged at the last call already, in order. For
    /// clients before version 5, which forbids it. [MQTT-4.4.0-1]
    func retryUnacknowledged() {
        guard let session, phase == .connected, !isV5, !session.inflight.hasResends else { return }
        let last = retryMark
        retryMark = session.inflight.lastSequence
        guard last > 0, session.inflight.count > 0 else { return }
        for entry in session.inflight.unanswered(upTo: last) {
            guard backlog < highWaterMark else { return }
            sendAgain(entry, session: session)
        }
    }

    /// The connection has ended: the session stays for its time or goes with it.
    func leaveSession(reason: String) {
        guard let session, session.connection === self else { return }
        shard.counters.disconnected.add(1)
        shard.rules.clientDisconnected(self, session: session, reason: reason)
        tellDisconnected(session, reason: reason)
        // Rows of what it has sent come before those of its next connection, which may be another shard's.
        shard.rules.handOver()
        self.session = nil
        shard.clientLeft(session)
        shard.rules.forgetProcess(of: session.clientID)
        shard.detectFlapping(session.clientID)
    }
}

extension InflightEntry {
    fileprivate var delivery: DeliveryTraits {
        DeliveryTraits(qos: qos, isRetained: isRetained, identifier: identifiers.first)
    }
}

extension Session {
    /// The next message to send: retained ones for new subscriptions first, then the queue. A full window holds back nothing but what
    /// needs a place in it. [MQTT-3.3.4-10]
    fileprivate func nextWaiting(hasWindow: Bool) -> QueuedMessage? {
        if let retained = retainedBacklog.popUnacknowledged() { return QueuedMessage(retained) }
        guard hasWindow else { return queue.popFirstUnacknowledged() }
        return retainedBacklog.popOther().map(QueuedMessage.init) ?? queue.popFirst()
    }
}
