import Buffers
import Logging
import Storage
import Topics

/// Messages of persistent sessions: into the log first, then to the client; what waits is read back in pages.
extension PersistentShard {
    /// A QoS 1 or 2 message for a persistent session that is here.
    @inline(never)
    func offerStored(
        _ message: MessageView, _ publication: inout Publication, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers, session: Session, durable: DurableSession, isFromBacklog: Bool = false
    ) {
        guard let stage = self.durable, !session.isTerminated else { return }
        // Of a shared group it has been asked before one of its members was chosen.
        if message.traits.exchange != 0, identifiers.sharedGroup == 0,
            node.recovered.contains(message, for: durable.queue.id)
        {
            return
        }
        if durable.memory == nil, let hub = links?.hub, hub.mayMeetOtherSessions { remembersWhatIsGiven(session) }
        // A group's may come back to a member that has passed it on.
        if let memory = durable.memory, message.traits.wasKept || !isFromBacklog && identifiers.sharedGroup == 0,
            memory.wasBrought(SharedMessageID(message.id, identifiers, of: session))
        {
            return
        }
        if !isFromBacklog, session.retainedBacklog.hasOthers {
            for retained in session.retainedBacklog.take(message.topic) { offer(retained, session, durable) }
        }
        var message = message
        // No other copy of the session has it, though it is older than they are: it was kept for this node.
        if identifiers.sharedGroup != 0, message.traits.receivedAt < session.keptSince, session.keptSince != .max {
            message.traits.receivedAt = wall
        }
        let waited = session.hasWaiting || session.inflight.hasResends
        guard
            let position = stage.append(
                message, qos: qos, isRetained: isRetained, identifiers: identifiers, session: session, durable: durable)
        else {
            keepRefused(message, &publication, qos, isRetained, identifiers, durable)
            return
        }
        if !durable.refused.isEmpty { durable.refused[message.id] = nil }
        let mayBeHad = message.traits.wasKept && mayHaveHad(message, identifiers, position, session)
        if !mayBeHad, let memory = durable.memory {
            memory.insert(SharedMessageID(message.id, identifiers, of: session))
        }
        if !waited, !mayBeHad, let connection = session.writer, !connection.isClosed,
            connection.hasRoom, session.hasWindow(on: connection),
            session.inflight.canAdd(DurableSession.packetIdentifier(position))
        {
            let kept = publication.copy(of: message)
            durable.advance(behind: position)
            stage.hold(connection)
            let item = DurableSession.Paged(
                position: position, message: kept, qos: qos, isRetained: isRetained, identifiers: identifiers)
            // At once: what has no time at all is in time. [MQTT-3.3.2-5]
            transmitStored(item, session: session, durable: durable, connection: connection, mayExpire: false)
            return
        }
        keepStored(message, &publication, position, qos, isRetained, identifiers, session, durable)
    }

    /// The node that has it sends it again to this one. Of a shared group somebody else may get it then.
    private func keepRefused(
        _ message: MessageView, _ publication: inout Publication, _ qos: UInt8, _ isRetained: Bool,
        _ identifiers: SubscriptionIdentifiers, _ durable: DurableSession
    ) {
        guard message.traits.wasKept, identifiers.sharedGroup == 0, durable.refused[message.id] == nil,
            durable.refused.count < settings.queueLimits.messages, WaitingMemory.bytes < settings.totalQueueBytes
        else { return }
        let kept = publication.copy(of: message)
        kept.countAsWaiting()
        durable.refused[message.id] = QueuedMessage(
            message: kept, qos: qos, isRetained: isRetained, identifiers: identifiers,
            storedBefore: durable.queue.nextPosition)
    }

    private func keepStored(
        _ message: MessageView, _ publication: inout Publication, _ position: UInt64, _ qos: UInt8, _ isRetained: Bool,
        _ identifiers: SubscriptionIdentifiers, _ session: Session, _ durable: DurableSession
    ) {
        session.statistics.enqueued += 1
        // What a client that is there will get in a moment need not be read back.
        if session.connection != nil, durable.pageEnd == position,
            durable.page.count < DurableSession.pageMessages, message.payload.count < 4096
        {
            let kept = publication.copy(of: message)
            durable.page.append(
                DurableSession.Paged(
                    position: position, message: kept, qos: qos, isRetained: isRetained, identifiers: identifiers))
            durable.pageEnd = position + 1
        }
        durable.waitingBytes += message.topic.count + message.properties.count + message.payload.count + 96
        // What the client has had elsewhere pushes nothing out: it is taken out in a moment.
        if !(durable.memory?.hasDoubts ?? false) { keepWithinLimits(session, durable) }
    }

    /// QoS 0 goes first, then the oldest.
    private func keepWithinLimits(_ session: Session, _ durable: DurableSession) {
        let limits = settings.queueLimits
        while durable.waiting + session.queue.count > limits.messages
            || durable.waitingBytes + session.queue.bytes > limits.bytes
        {
            if let queued = session.queue.popFirstUnacknowledged() {
                core.drops.dropped(queued, session: session, reason: .queueFull)
                continue
            }
            guard durable.waiting > 0, let stage = self.durable else { return }
            if durable.waitingBytes > limits.bytes {
                // Only ever an upper bound; the store knows.
                let bytes = stage.store.size(of: durable.queue).bytes
                if bytes < durable.waitingBytes { durable.waitingBytes = bytes }
                if durable.waiting <= limits.messages, durable.waitingBytes <= limits.bytes { return }
            }
            dropOldest(session, durable, stage)
        }
    }

    private func dropOldest(_ session: Session, _ durable: DurableSession, _ stage: DurableStage) {
        let position = durable.next
        let average = durable.waitingBytes / max(1, durable.waiting)
        if rules.wantsDeliveryDropped, durable.page.isEmpty { _ = loadPage(session, durable, stage) }
        let first = durable.page.first.flatMap { $0.position == position ? $0 : nil }
        stage.remove(position, from: durable.queue)
        durable.advance(behind: position)
        if session.connection == nil { durable.forgetPage() }
        durable.waitingBytes = max(0, durable.waitingBytes - average)
        guard let first else {
            session.statistics.countDropped(.queueFull)
            counters.countDropped(.queueFull)
            return
        }
        let queued = QueuedMessage(
            message: first.message, qos: first.qos, isRetained: first.isRetained, identifiers: first.identifiers)
        core.drops.dropped(queued, session: session, reason: .queueFull)
    }

    // MARK: Sending

    /// Sends what waits while there is room in the client's window and buffer: what an earlier connection did not
    /// acknowledge, in its order, then the rest. [MQTT-4.4.0-1]
    func sendStored(_ session: Session, _ durable: DurableSession, _ connection: PacketWriter) {
        guard let stage = self.durable, !awaitsReunion(session, durable, connection) else { return }
        while connection.hasRoom {
            if let retained = session.retainedBacklog.popUnacknowledged() {
                core.delivery.transmit(QueuedMessage(retained), session: session, writer: connection)
                continue
            }
            let hasWindow = session.hasWindow(on: connection)
            if !durable.resend.isEmpty {
                guard hasWindow else { break }
                guard resendNext(session, durable, stage, connection) else { return }
                continue
            }
            if sendUnstored(session, durable, stage, connection, hasWindow: hasWindow) { continue }
            guard hasWindow, durable.waiting > 0 else { break }
            if durable.page.isEmpty {
                // The client works on these while the next ones are read: its flush comes back here. Not where that would wait for a sync
                // or for the client.
                if stage.writesNow, !connection.isStalled, connection.bufferedBytes >= DurableSession.flushBytes {
                    return
                }
                switch loadPage(session, durable, stage) {
                case .loaded: break
                case .nothing: continue
                case .later:
                    stage.retry(connection)
                    return
                }
            }
            guard let item = durable.page.first else { break }
            let identifier = DurableSession.packetIdentifier(item.position)
            if !session.inflight.canAdd(identifier) {
                // What came with the session from elsewhere took its identifier along; that one is answered in a moment.
                guard session.inflight.isForgotten(identifier) else { break }
                lines.log(
                    .warning,
                    "A client has left a message unanswered while 65,000 others were sent; it is to connect anew.",
                    metadata: ["client.id": "\(session.clientID.escaped)"])
                session.connection?.close(reason: "unanswered", code: .implementationSpecificError)
                return
            }
            durable.advance(behind: item.position)
            stage.requireCommitted()
            stage.hold(connection)
            transmitStored(item, session: session, durable: durable, connection: connection)
        }
        // QoS 0 does not wait for the window. [MQTT-3.3.4-10]
        while connection.hasRoom, !session.hasWindow(on: connection),
            let queued = session.queue.popFirstUnacknowledged()
        {
            core.delivery.transmit(queued, session: session, writer: connection)
        }
    }

    /// Retained messages for new subscriptions and QoS 0 that came before what is stored next.
    /// - Returns: whether there was one to send.
    private func sendUnstored(
        _ session: Session, _ durable: DurableSession, _ stage: DurableStage, _ connection: PacketWriter,
        hasWindow: Bool
    ) -> Bool {
        if hasWindow, durable.waiting == 0, let retained = session.retainedBacklog.popOther() {
            offer(retained, session, durable)
            return true
        }
        guard let first = session.queue.firstUnacknowledged,
            first.storedBefore <= durable.next || durable.waiting == 0 || !hasWindow
        else { return false }
        guard let queued = session.queue.popFirstUnacknowledged() else { return false }
        core.delivery.transmit(queued, session: session, writer: connection)
        return true
    }

    /// Puts what a subscription has asked for, and was not sent yet, into the log, as far as the queue has room.
    func keepRetained(_ session: Session, _ durable: DurableSession) {
        let limits = settings.queueLimits
        while durable.waiting + session.queue.count < limits.messages,
            durable.waitingBytes + session.queue.bytes < limits.bytes,
            let retained = session.retainedBacklog.popOther()
        {
            offer(retained, session, durable)
        }
    }

    /// From here on it is kept like any other message.
    private func offer(_ retained: RetainedDelivery, _ session: Session, _ durable: DurableSession) {
        let queued = QueuedMessage(retained)
        guard queued.message.traits.expiresAt > wall else {
            return core.drops.dropped(queued, session: session, reason: .expired)
        }
        var publication = Publication(queued.message)
        withExtendedLifetime(queued.message) {
            var view = queued.message.view
            // The exchange by which it came is over: who had got the message then is to get it again. [MQTT-3.8.4-4]
            view.traits.exchange = 0
            offerStored(
                view, &publication, qos: queued.qos, isRetained: true, identifiers: queued.identifiers,
                session: session, durable: durable, isFromBacklog: true)
        }
    }

    /// Sends a message whose position has been passed already.
    private func transmitStored(
        _ item: DurableSession.Paged, session: Session, durable: DurableSession, connection: PacketWriter,
        mayExpire: Bool = true
    ) {
        let delivery = DeliveryTraits(qos: item.qos, isRetained: item.isRetained, identifier: item.identifiers.first)
        let view = item.message.view
        defer { withExtendedLifetime(item.message) {} }
        // What was sent once is not given up any more. [MQTT-4.3.3-7]
        guard view.traits.expiresAt > wall || !mayExpire else {
            self.durable?.remove(item.position, from: durable.queue)
            core.drops.dropped(view, as: delivery, session: session, reason: .expired)
            return
        }
        let identifier = DurableSession.packetIdentifier(item.position)
        session.inflight.add(
            item.message, qos: item.qos, isRetained: item.isRetained, identifiers: item.identifiers,
            identifier: identifier, position: item.position)
        let fits = connection.send(
            view, qos: item.qos, isRetained: item.isRetained, isDuplicate: item.position < durable.sentBelow,
            packetIdentifier: identifier, identifiers: item.identifiers)
        guard fits else {
            session.inflight.discard(identifier)
            self.durable?.remove(item.position, from: durable.queue)
            core.drops.dropped(view, as: delivery, session: session, reason: .tooLarge)
            return
        }
        session.statistics.delivered += 1
        if rules.wantsDelivered { rules.messageDelivered(view, as: delivery, session: session) }
    }

    // MARK: Reading back

    private enum Loading { case loaded, nothing, later }

    /// - Returns: false when it has to be tried again later.
    private func resendNext(
        _ session: Session, _ durable: DurableSession, _ stage: DurableStage, _ connection: PacketWriter
    ) -> Bool {
        guard let position = durable.resend.first else { return true }
        if !session.inflight.canAdd(DurableSession.packetIdentifier(position)) { return false }
        var found: DurableSession.Paged?
        stage.commit()
        let outcome = stage.reader.read(durable.queue, from: position, limit: 1) { stored in
            if stored.position == position { found = makePaged(stored, session) }
            return false
        }
        switch outcome {
        case .pending, .failed:
            stage.retry(connection)
            return false
        case .damaged(let at) where at == position: lose(at, session, durable, stage)
        case .damaged, .end, .more: break
        }
        durable.resend.removeFirst()
        if let found {
            stage.requireCommitted()
            stage.hold(connection)
            transmitStored(found, session: session, durable: durable, connection: connection, mayExpire: false)
        }
        return true
    }

    private func loadPage(_ session: Session, _ durable: DurableSession, _ stage: DurableStage) -> Loading {
        stage.commit()
        var bytes = 0
        let outcome = stage.reader.read(durable.queue, from: durable.next, limit: DurableSession.pageMessages) {
            stored in
            guard let paged = makePaged(stored, session) else {
                lose(stored.position, session, durable, stage)
                return true
            }
            durable.page.append(paged)
            durable.pageEnd = stored.position + 1
            bytes += stored.body.count
            return bytes < DurableSession.pageBytes
        }
        guard durable.page.isEmpty else { return .loaded }
        switch outcome {
        case .pending, .failed: return .later
        case .damaged(let position):
            lose(position, session, durable, stage)
            durable.advance(behind: position)
            return .nothing
        case .end, .more:
            // Nothing is there any more.
            durable.next = durable.queue.nextPosition
            durable.pageEnd = durable.next
            return .nothing
        }
    }

    private func makePaged(_ stored: StoredMessage, _ session: Session) -> DurableSession.Paged? {
        guard let decoded = StoredMessageCodec.decode(stored.body) else { return nil }
        return makePaged(decoded, StoredNote(rawValue: stored.note), position: stored.position, session)
    }

    func makePaged(
        _ decoded: StoredMessageCodec.Decoded, _ note: StoredNote, position: UInt64, _ session: Session
    ) -> DurableSession.Paged {
        var identifiers = SubscriptionIdentifiers()
        if let target = decoded.target {
            for identifier in target.identifiers { identifiers.add(identifier) }
            if !target.sharedFilter.isEmpty {
                let key = ByteString(String(decoding: target.sharedFilter, as: UTF8.self))
                identifiers.sharedGroup = session.subscriptions[key]?.sharedGroup.load(ordering: .relaxed) ?? 0
            }
        } else {
            identifiers.add(note.identifier)
        }
        let message = rules.needsPublisher ? decoded.makeMessage() : Message.make(copying: decoded.view)
        return DurableSession.Paged(
            position: position, message: message, qos: note.qos, isRetained: note.isRetained,
            identifiers: identifiers)
    }

    func lose(_ position: UInt64, _ session: Session, _ durable: DurableSession, _ stage: DurableStage) {
        stage.remove(position, from: durable.queue)
        session.statistics.dropped += 1
        counters.storageLost.add(1)
        lines.log(
            .error, "A stored message is damaged and lost.",
            metadata: ["client.id": "\(session.clientID.escaped)", "queue.position": "\(position)"])
    }
}
