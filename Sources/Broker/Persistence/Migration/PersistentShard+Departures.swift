import Buffers
import Cluster
import Storage

/// Sessions that other nodes ask for. [ADR-0013]
extension PersistentShard {
    /// Offers a session to the node whose client has it now, or ends it. Its connection here ends. [MQTT-3.1.4-3] [MQTT-3.1.4-4]
    /// Not while the node starts: another one may still have to reach it with what was published for the session in the meantime.
    /// - Returns: false when it is on its way between shards, or waits for them: to be tried again.
    func release(_ session: Session, _ request: TakeoverRequest) -> Bool {
        guard let hub = links?.hub, hub.acceptsClients.load(ordering: .acquiring),
            sessions.isSettled(session)
        else { return false }
        let nodes = hub.sessions
        // The client has connected here since the two sessions were compared: this one is the better now.
        if request.purpose == .merger, session.connection != nil, session.claimedAt > request.time {
            nodes.released(request, .absent)
            return true
        }
        let isOwner = request.purpose == .invitation || session.belongs(to: request.owner)
        guard isOwner || request.purpose == .merger else {
            nodes.released(request, .refused)
            return true
        }
        // Of two users with one client identifier on two nodes one has to go, with what is its own.
        let isDiscarded = request.purpose == .cleanStart || !isOwner || session.claimedAt == 0
        if isDiscarded { session.endReason = request.purpose == .cleanStart ? .cleanStart : .sessionReplaced }
        sessions.closeForTakeover(session, isDiscarded: isDiscarded)
        if isDiscarded, !session.isTerminated { sessions.terminate(session, reason: .cleanStart) }
        guard !session.isTerminated else {
            nodes.released(request, .absent)
            return true
        }
        // What other shards are asked for comes back to this one.
        if let stored = DurableSession.of(session), stored.pendingExchanges > 0 { return false }
        let departure = SessionDeparture(session, shard: index, number: request.number)
        session.outboundMigration = departure
        let sentBelow = DurableSession.of(session)?.sentBelow ?? 0
        let offer = SessionOffer.encode(
            session, now: now, wall: wall, sentBelow: sentBelow, reachedBy: hub.mesh.peers.map(\.name.text))
        nodes.released(request, .offer(offer), departure)
        return true
    }

    /// The other node doesn't take it: it waits here for its client.
    func keep(_ session: Session) {
        guard session.outboundMigration != nil, !session.isTerminated else { return }
        session.outboundMigration = nil
        // What had been published before may have reached the other one.
        session.keptSince = min(session.keptSince, wall)
        remembersWhatIsGiven(session)
        sessions.resumeExpiry(of: session)
    }

    /// The other node has it, on its disk: nothing of it is left here but what came for a shared group since it was sent.
    func forget(_ session: Session) {
        guard let departure = SessionDeparture.of(session), sessions.contains(session) else { return }
        session.will = nil
        session.queue.removeAll(before: departure.queueEnd)
        if let stage = durable, let stored = DurableSession.of(session) {
            stage.closeOpen()
            stage.batch.remove(0..<departure.end, from: stored.queue)
            stored.next = max(stored.next, departure.end)
        } else if departure.hasBegun {
            session.inflight.removeAll()
        }
        // The other node has asked for none of the messages if its own session supersedes this one.
        sessions.terminate(session, reason: departure.hasBegun ? nil : .sessionReplaced)
    }

    // MARK: Sending

    /// Sends what the session has, as far as the link takes it.
    func send(_ departure: SessionDeparture) {
        let session = departure.session
        guard let links, session.outboundMigration === departure || session.isTerminated else { return }
        while links.hub.mesh.sessionBacklog(of: departure.slot) < links.hub.highWaterMark / 2 {
            guard let (part, end) = nextPart(of: departure) else { break }
            let message = TakeoverMessage.part(departure.number, end, Array(part.bytes))
            guard links.hub.mesh.post(message.batch, to: departure.slot, lane: .sessions) != 0, end == .more else {
                return
            }
        }
        links.later { $0.send(departure) }
    }

    private func begin(_ departure: SessionDeparture) {
        let session = departure.session
        departure.hasBegun = true
        departure.unstored = session.queue
        departure.queueEnd = session.queue.nextNumber
        departure.retained = session.retainedBacklog.all
        if let stored = DurableSession.of(session) {
            durable?.commit()
            departure.end = stored.queue.nextPosition
            departure.sentBelow = stored.next
            departure.perhapsSentBelow = stored.sentBelow
            takeRefused(of: stored, departure)
        }
    }

    /// Who keeps it has said that all is here. Another session on this node gets it when it comes again.
    private func takeRefused(of stored: DurableSession, _ departure: SessionDeparture) {
        guard departure.slot >= 0, !stored.refused.isEmpty else { return }
        departure.hasRefused = true
        let inOrder = stored.refused.sorted {
            ($0.value.storedBefore, $0.key.high, $0.key.low) < ($1.value.storedBefore, $1.key.high, $1.key.low)
        }
        for (_, message) in inOrder { departure.unstored.append(message) }
    }

    /// - Returns: nil when the log has not been written so far yet.
    func nextPart(of departure: SessionDeparture) -> (OutputBuffer, TakeoverMessage.PartEnd)? {
        let session = departure.session
        if !departure.hasBegun { begin(departure) }
        let buffer = OutputBuffer(capacity: 4096)
        SessionCopy.begin(buffer, wall: wall)
        let start = buffer.count
        guard !session.isTerminated else { return (buffer, .noSession) }
        if !departure.hasSentExchanges { appendExchanges(of: departure, to: buffer) }
        if let stored = DurableSession.of(session) {
            switch appendStored(of: departure, stored, to: buffer) {
            case .end: break
            case .more: return (buffer, .more)
            // What has been put in is not read again.
            case .later: return buffer.count > start ? (buffer, .more) : nil
            }
        }
        while let queued = departure.unstored.popFirst() {
            SessionCopy.append(queued, .not, of: session, to: buffer)
            if buffer.count >= SessionCopy.partBytes { return (buffer, .more) }
        }
        for retained in departure.retained {
            SessionCopy.append(QueuedMessage(retained), .not, of: session, to: buffer)
        }
        let isOverlapping = departure.hasRefused || session.statistics.enqueued != departure.enqueued
        return (buffer, isOverlapping ? .lastOfOverlap : .last)
    }

    /// What stands in front of the messages: what the client was given lately, exchanges, and messages in flight that are in memory alone.
    private func appendExchanges(of departure: SessionDeparture, to buffer: OutputBuffer) {
        let session = departure.session
        departure.hasSentExchanges = true
        if let memory = DurableSession.of(session)?.memory { SessionCopy.append(given: memory, to: buffer) }
        if DurableSession.of(session)?.endedSinceRestart != nil, departure.slot >= 0, let links,
            links.listening & 1 << UInt64(departure.slot) != 0
        {
            SessionCopy.appendRepeating(to: buffer)
        }
        for identifier in session.awaitingRelease.identifiers { SessionCopy.append(received: identifier, to: buffer) }
        for entry in session.inflight.inOrder {
            guard let message = entry.message else {
                SessionCopy.append(released: entry.packetIdentifier, to: buffer)
                continue
            }
            let queued = QueuedMessage(
                message: message, qos: entry.qos, isRetained: entry.isRetained, identifiers: entry.identifiers)
            SessionCopy.append(queued, .by(entry.packetIdentifier), of: session, to: buffer)
        }
    }

    private enum Reading { case end, more, later }

    /// What the log has, with what is in memory alone and belongs in front of it.
    private func appendStored(
        of departure: SessionDeparture, _ stored: DurableSession, to buffer: OutputBuffer
    ) -> Reading {
        guard let stage = durable, departure.position < departure.end else { return .end }
        let outcome = stage.reader.read(stored.queue, from: departure.position, limit: .max) { message in
            guard message.position < departure.end else { return false }
            while let first = departure.unstored.first, first.storedBefore <= message.position {
                guard let queued = departure.unstored.popFirst() else { break }
                SessionCopy.append(queued, .not, of: departure.session, to: buffer)
            }
            let identifier = DurableSession.packetIdentifier(message.position)
            let sent: SessionCopy.SentAs =
                message.position < departure.sentBelow
                ? .by(identifier) : message.position < departure.perhapsSentBelow ? .perhapsBy(identifier) : .not
            SessionCopy.append(stored: message.body, note: message.note, sent, to: buffer)
            departure.position = message.position + 1
            return buffer.count < SessionCopy.partBytes
        }
        switch outcome {
        case .end: return .end
        case .more(let next): return next <= departure.end && departure.position < departure.end ? .more : .end
        case .pending, .failed: return .later
        case .damaged(let position):
            lose(position, departure.session, stored, stage)
            departure.position = position + 1
            return .more
        }
    }
}
