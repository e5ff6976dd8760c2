import Buffers
import Cluster
import Storage
import Topics

/// Sessions that come from other nodes. [ADR-0013]
extension PersistentShard {
    /// Subscribes for a session before it is here. What comes for it meanwhile waits beside it, as for one that changes shards.
    func beginArrival(_ arrival: SessionArrival, offer bytes: [UInt8]) {
        guard let hub = links?.hub else { return }
        guard let offer = bytes.withUnsafeBytes({ SessionOffer($0, clientID: arrival.client) }) else {
            lines.log(.error, "A session of another node can't be read; it stays there.")
            hub.sessions.failed(arrival)
            return
        }
        guard !awaitsMembers(arrival, offer) else {
            links?.later(50) { _ in hub.sessions.again(arrival, offer: bytes) }
            return
        }
        let session = makeSession(arrival.client, offer.record)
        switch node.registry.claim(arrival.client, shard: index, make: { session }) {
        case .new: break
        case .here(let other), .elsewhere(let other, _):
            guard sessions.isSettled(other) else {
                // It had gone to that node and is not forgotten yet, or changes shards.
                links?.later { shard in hub.sessions.again(arrival, offer: bytes) }
                return
            }
            guard other.connection == nil, other.claimedAt != 0, offer.record.claimedAt > other.claimedAt else {
                beginMerger(of: arrival, with: other, offer)
                return
            }
            let isCopy = other.lineage == offer.record.lineage
            guard !offer.record.isCleanStart, !isCopy || other.keptSince != .max else {
                // The client has gone on with the one that comes, and left nothing here that it still wants.
                drop(other, reason: offer.record.isCleanStart ? .cleanStart : nil)
                hub.sessions.again(arrival, offer: bytes)
                return
            }
            setAside(other, for: session, arrival)
        }
        hub.sessions.added(arrival.client)
        arrival.session = session
        arrival.offer = offer
        session.attach(to: Session.inTransit)
        session.setStored(durable != nil)
        session.isArriving = true
        // Before others are asked for what they have published.
        session.previousNode = formerPlace(of: arrival, offer)
        // None of it is stored before the session is.
        _ = adopt(offer.subscriptions, session)
        // The client may never have heard of the newer session.
        if let older = arrival.older, older.lineage != session.lineage {
            _ = adopt(older.subscriptions.values.lazy.map(SubscriptionRecord.init), session)
        }
        hub.sessions.subscribed(for: arrival, hasRoutes: !session.subscriptions.isEmpty)
    }

    /// Milliseconds for which a session waits for nodes that could reach it, and can't reach this one.
    private static let patience: Int64 = 3000

    /// Whether what nodes publish that could reach the session might miss it here: after an outage links come up one after another.
    private func awaitsMembers(_ arrival: SessionArrival, _ offer: SessionOffer) -> Bool {
        guard !offer.subscriptions.isEmpty, let hub = links?.hub else { return false }
        let there = hub.mesh.peers.map(\.name.text) + [node.name]
        if let missing = arrival.missing {
            return now < missing.until && !missing.nodes.allSatisfy(there.contains)
        }
        let missing = offer.reachedBy.filter { !there.contains($0) }
        arrival.missing = (missing, now + Self.patience)
        return !missing.isEmpty
    }

    private func formerPlace(of arrival: SessionArrival, _ offer: SessionOffer) -> FormerPlace? {
        guard let hub = links?.hub else { return nil }
        let turn = hub.turns.last
        let nodes = hub.mesh.peers.filter { $0.slot == arrival.source || offer.reachedBy.contains($0.name.text) }
        return FormerPlace(
            nodes: nodes.reduce(0) { $0 | 1 << UInt64($1.slot) }, turn: turn,
            since: offer.heldFor < 0 ? .min : wall - offer.heldFor, leftAt: wall)
    }

    private func makeSession(_ clientID: String, _ record: SessionRecord) -> Session {
        let publisher = record.makePublisher(clientID: clientID)
        let session = Session(
            id: context.nextSessionID(), clientID: clientID, publisher: publisher, shard: index, now: record.createdAt)
        record.restore(session, hasAccessControl: node.access != nil)
        return session
    }

    /// All of it has come. Messages that were sent to both nodes must have come here, too, before they can be told apart.
    func completeArrival(_ arrival: SessionArrival, _ end: TakeoverMessage.PartEnd) {
        guard let hub = links?.hub else { return }
        if let session = arrival.other {
            merge(arrival, into: session)
            return
        }
        guard let session = arrival.session else { return }
        switch end {
        case .noSession:
            abandon(arrival)
            hub.sessions.stored(arrival)
        case .last where arrival.older != nil, .lastOfOverlap:
            guard !session.subscriptions.isEmpty else { return finishArrival(arrival) }
            hub.sessions.flushHere(for: arrival, on: index) { $0.finishArrival(arrival) }
        default: finishArrival(arrival)
        }
    }

    /// Takes in what has come, some of it in a turn of the loop. Then the session is in place, and the other node is told once the log
    /// has it.
    private func finishArrival(_ arrival: SessionArrival) {
        guard let session = arrival.session, let hub = links?.hub else { return }
        // An administrator may have ended it on its way.
        guard !session.isTerminated else {
            session.attach(to: index)
            for message in core.moves.takeParked(for: session) { sessions.passOn(message, of: session) }
            if let older = arrival.older { drop(older, reason: session.endReason) }
            hub.sessions.stored(arrival)
            return
        }
        guard !isLogBusy else {
            links?.later { $0.finishArrival(arrival) }
            return
        }
        var isTaken = false
        if effect(of: { isTaken = take(arrival, into: session) }).contains(.refused) { isTaken = false }
        if isTaken, !arrival.parts.isEmpty {
            links?.later { $0.finishArrival(arrival) }
            return
        }
        begin(session, arrival)
        let parked = core.moves.takeParked(for: session)
        arrival.broughtEnd = DurableSession.of(session)?.queue.nextPosition ?? 0
        if isTaken {
            // This node may not have noticed yet what the other one has begun to remember for.
            if !arrival.given.isEmpty { remembersWhatIsGiven(session) }
            DurableSession.of(session)?.memory?.bring(arrival.given)
            DurableSession.of(session)?.memory?.doubtsEnd = 1
            let given = Set(arrival.given)
            let fresh = parked.filter { message in
                let id = SharedMessageID(message.message.view.id, message.identifiers, of: session)
                return !arrival.known.contains(id) && (given.isEmpty || !given.contains(id.hash))
            }
            isTaken = !effect { core.delivery.deliver(parked: fresh, to: session) }.contains(.refused)
        }
        guard isTaken else {
            // What it has brought is still where it came from. First: this session may be the member that gets what is passed on.
            if let stored = DurableSession.of(session) {
                durable?.remove(0..<stored.queue.nextPosition, from: stored.queue)
            }
            for message in parked { sessions.passOn(message, of: session) }
            reinstateOlder(arrival)
            drop(session, reason: nil)
            hub.sessions.failed(arrival)
            return
        }
        if arrival.older == nil { settle(arrival, session) } else { mergeOlder(arrival) }
    }

    /// It is in place: the other node is told once the log has it.
    func settle(_ arrival: SessionArrival, _ session: Session) {
        guard let hub = links?.hub else { return }
        sessions.resumeExpiry(of: session)
        guard let durable else {
            hub.sessions.stored(arrival)
            return
        }
        session.isArriving = false
        saveRecord(of: session)
        durable.whenLogged { hub.sessions.stored(arrival) }
    }

    private func begin(_ session: Session, _ arrival: SessionArrival) {
        session.attach(to: index)
        sessions.insert(session)
        session.leftAt = wall
        guard let offer = arrival.offer else { return }
        // After a restart the times run from this.
        session.leftAt = max(1, wall - offer.absentFor)
        if offer.expiresIn >= 0 { session.expiresAt = now + offer.expiresIn }
        if offer.willIn >= 0 { session.willAt = now + offer.willIn }
        // Another one of the client's may still follow it.
        if offer.keptFor >= 0, links?.hub.mayMeetOtherSessions ?? false { session.keptSince = wall - offer.keptFor }
    }

    /// The other node is gone before all had come.
    func abandon(_ arrival: SessionArrival) {
        guard let session = arrival.session, !session.isTerminated else { return }
        session.attach(to: index)
        for message in core.moves.takeParked(for: session) { sessions.passOn(message, of: session) }
        reinstateOlder(arrival)
        drop(session, reason: nil)
    }

    /// Ends a session that is not in force, without its will.
    /// - Parameter reason: why its messages are dropped; nil if another copy of the session has them.
    func drop(_ session: Session, reason: DropReason?) {
        guard !session.isTerminated else { return }
        session.will = nil
        session.endReason = reason
        counters.sessionsDiscarded.add(1)
        sessions.terminate(session, reason: nil)
    }

    // MARK: What it brings

    /// Whether the log takes nothing until it has written what waits: in a moment it does.
    var isLogBusy: Bool { durable?.store.log.admission == .backlog }

    /// Bytes of a session that are taken in within one turn of the loop, or little more.
    static let arrivalBytes = 1 << 20

    /// Takes in some of what has come, and notes which messages these are.
    /// - Returns: false when it can't be read, or not be stored.
    private func take(_ arrival: SessionArrival, into session: Session) -> Bool {
        if !arrival.hasBegun {
            arrival.hasBegun = true
            guard makeDurable(session) else { return false }
            if arrival.older != nil { remembersWhatIsGiven(session) }
            for subscription in session.subscriptions.values where !save(subscription, of: session) { return false }
        }
        return arrival.takeParts(most: Self.arrivalBytes) { part in
            SessionCopy.read(&part, wall: wall) { record in
                switch record {
                case .released(let identifier): take(released: identifier, into: session)
                case .received(let identifier): take(received: identifier, into: session)
                case .repeating: DurableSession.of(session)?.endedSinceRestart = []
                case .given(let hashes): arrival.given += hashes
                case .message(let sent, let note, let bytes):
                    guard let message = StoredMessageCodec.decode(Bytes(bytes)) else { return }
                    arrival.known.insert(
                        SharedMessageID(id: message.id, group: message.target?.groupHash ?? 0))
                    take(message, Bytes(bytes), note, sent, into: session)
                }
            }
        }
    }

    private func take(received identifier: UInt16, into session: Session) {
        session.awaitingRelease.insert(identifier, now: now)
        guard let stored = DurableSession.of(session) else { return }
        stored.told[identifier] = .max
        _ = durable?.append(exchange: identifier, of: nil, session: session, durable: stored)
    }

    private func take(released identifier: UInt16, into session: Session) {
        session.inflight.add(
            nil, qos: 2, isRetained: false, identifiers: SubscriptionIdentifiers(), identifier: identifier,
            position: InflightEntry.noPosition)
        if let stored = DurableSession.of(session) { releaseStored(identifier, InflightEntry.noPosition, stored) }
    }

    private func take(
        _ message: StoredMessageCodec.Decoded, _ bytes: Bytes, _ note: StoredNote, _ sent: SessionCopy.SentAs,
        into session: Session
    ) {
        if note.qos > 0, let stored = DurableSession.of(session) {
            durable?.take(bytes, note, sent, into: stored)
            return
        }
        let paged = makePaged(message, note, position: 0, session)
        if case .by(let identifier) = sent {
            session.inflight.add(
                paged.message, qos: paged.qos, isRetained: paged.isRetained, identifiers: paged.identifiers,
                identifier: identifier, position: InflightEntry.noPosition)
        } else {
            core.delivery.enqueue(
                QueuedMessage(
                    message: paged.message, qos: paged.qos, isRetained: paged.isRetained,
                    identifiers: paged.identifiers), in: session)
        }
    }
}

/// A message as one session may get it: by a subscription of its own, and once more as a member of each shared group.
struct SharedMessageID: Hashable {
    var id: MessageID
    /// ``SharedGroup/hash``; 0 for a subscription of its own.
    var group: UInt64

    init(id: MessageID, group: UInt64) {
        self.id = id
        self.group = group
    }

    init(_ id: MessageID, _ identifiers: SubscriptionIdentifiers, of session: Session) {
        self.id = id
        // 1 when the session is no member any more.
        group =
            identifiers.sharedGroup == 0 ? 0 : session.membership(in: identifiers.sharedGroup)?.shared?.nameHash ?? 1
    }
}
