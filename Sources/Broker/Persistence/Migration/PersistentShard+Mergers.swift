import Buffers
import Cluster
import Storage
import Topics

/// Two sessions of one client, as a crash or a partition leaves them: that of another node ends in the one here. [ADR-0013]
extension PersistentShard {
    /// There is a session of the client here, which stays. What the other node's has is this one's, unless the client wanted to begin
    /// anew since.
    func beginMerger(of arrival: SessionArrival, with session: Session, _ offer: SessionOffer) {
        guard let hub = links?.hub else { return }
        let time = offer.record.claimedAt
        let isNewer = time > (session.certainAt == 0 ? session.claimedAt : session.certainAt)
        let isCopy = session.lineage == offer.record.lineage
        arrival.other = session
        arrival.isNewer = isNewer
        arrival.offer = offer
        guard isNewer || !session.isCleanStart && (!isCopy || offer.keptFor >= 0) else {
            endDoubts(of: session)
            hub.sessions.stored(arrival)
            return
        }
        // From now on both get what is published.
        remembersWhatIsGiven(session)
        // A client that found this session may count on what it had subscribed to in the other one. Not who was told that it begins
        // anew; and a copy that is older knows nothing of what the client has unsubscribed from since.
        let countsOnOther = !isCopy && !(session.connection != nil && session.hasBegunAnew)
        if isNewer || countsOnOther, !adopt(offer.subscriptions, session) {
            hub.sessions.failed(arrival)
            return
        }
        hub.sessions.subscribed(for: arrival, hasRoutes: !offer.subscriptions.isEmpty)
    }

    /// From now on, so that it does not get the same from another session of its client.
    func remembersWhatIsGiven(_ session: Session) {
        guard let hub = links?.hub, let stored = DurableSession.of(session), stored.memory == nil else { return }
        stored.memory = DeliveryMemory(hub.remembered)
        hub.expectReunion()
    }

    /// Subscribes to what another session of the client has and this one has not.
    /// - Returns: false when the store takes nothing at the moment.
    func adopt(_ entries: some Sequence<SubscriptionRecord>, _ session: Session) -> Bool {
        for entry in entries where session.subscriptions[ByteString(entry.filter)] == nil {
            let subscription = entry.makeSubscription(of: session)
            guard save(subscription, of: session) else { return false }
            if session.add(subscription) == nil { router.add(subscription) }
        }
        links?.hub.postRouteChanges()
        return true
    }

    /// Takes in what the other session has, some of it in a turn of the loop.
    func merge(_ arrival: SessionArrival, into session: Session) {
        guard let hub = links?.hub, let offered = arrival.offer else { return }
        guard !isLogBusy else {
            links?.later { $0.merge(arrival, into: session) }
            return
        }
        guard sessions.isSettled(session) else {
            hub.sessions.failed(arrival)
            return
        }
        // A copy of this very session has what came before it was left alone; the rest is in no other.
        let isCopy = session.lineage == offered.record.lineage && !arrival.isNewer
        let first = isCopy ? wall - offered.keptFor : .min
        let known = DurableSession.of(session)?.memory?.all ?? []
        let storage = effect {
            _ = arrival.takeParts(most: Self.arrivalBytes) { part in
                takeIn(&part, of: arrival, session, since: first, unless: known)
                return true
            }
        }
        guard !storage.contains(.refused) else {
            hub.sessions.failed(arrival)
            return
        }
        guard arrival.parts.isEmpty else {
            links?.later { $0.merge(arrival, into: session) }
            return
        }
        DurableSession.of(session)?.memory?.bring(arrival.given)
        endDoubts(of: session)
        if let durable { durable.whenLogged { hub.sessions.stored(arrival) } } else { hub.sessions.stored(arrival) }
    }

    /// Gives the session the messages of a part of another one that it has not been given.
    private func takeIn(
        _ part: inout [UInt8], of arrival: SessionArrival, _ session: Session, since first: Int64,
        unless known: Set<UInt64>
    ) {
        _ = SessionCopy.read(&part, wall: wall) { record in
            switch record {
            case .released, .received, .repeating: break
            case .given(let hashes): arrival.given += hashes
            case .message(_, let note, let bytes):
                guard let message = StoredMessageCodec.decode(Bytes(bytes)) else { return }
                // What a member of a group is given no other copy of its session gets, also in the moment in which that moves.
                let isOfGroup = note.qos == 1 && !(message.target?.sharedFilter.isEmpty ?? true)
                guard isOfGroup || message.traits.receivedAt >= first else { return }
                give(makePaged(message, note, position: 0, session), to: session, unless: known)
            }
        }
    }

    // MARK: The client has gone on with the other node's

    /// The session that comes takes the place of the one here, which gathers on until that one is in place.
    func setAside(_ older: Session, for session: Session, _ arrival: SessionArrival) {
        node.registry.replace(older, by: session)
        older.outboundMigration = SessionDeparture(older, shard: index, number: arrival.number)
        arrival.older = older
    }

    /// The newer one does not come.
    func reinstateOlder(_ arrival: SessionArrival) {
        guard let session = arrival.session, let older = arrival.older else { return }
        arrival.older = nil
        node.registry.replace(session, by: older)
        keep(older)
    }

    /// Gives the session that has come what waits in the older one, some of it in a turn of the loop. Then that one ends.
    func mergeOlder(_ arrival: SessionArrival) {
        guard let session = arrival.session, let older = arrival.older, let departure = SessionDeparture.of(older),
            let hub = links?.hub
        else { return }
        guard !session.isTerminated else {
            drop(older, reason: session.endReason)
            hub.sessions.stored(arrival)
            return
        }
        guard !isLogBusy else {
            links?.later { $0.mergeOlder(arrival) }
            return
        }
        let first = session.lineage == older.lineage ? older.keptSince : .min
        let known = (DurableSession.of(session)?.memory?.all ?? []).union(arrival.known.lazy.map(\.hash))
        var taken = 0
        var isComplete = false
        let storage = effect {
            while !isComplete, taken < Self.arrivalBytes, let (bytes, end) = nextPart(of: departure) {
                var part = Array(bytes.bytes)
                taken += part.count
                takeIn(&part, of: arrival, session, since: first, unless: known)
                isComplete = end != .more
            }
        }
        guard !storage.contains(.refused) else {
            // It is still where it came from.
            if let stored = DurableSession.of(session) { durable?.remove(0..<arrival.broughtEnd, from: stored.queue) }
            reinstateOlder(arrival)
            drop(session, reason: nil)
            hub.sessions.failed(arrival)
            return
        }
        guard isComplete else {
            links?.later { $0.mergeOlder(arrival) }
            return
        }
        DurableSession.of(session)?.memory?.bring(arrival.given)
        forget(older)
        settle(arrival, session)
    }

    private func give(_ paged: DurableSession.Paged, to session: Session, unless known: Set<UInt64>) {
        let id = SharedMessageID(paged.message.view.id, paged.identifiers, of: session)
        guard !known.contains(id.hash) else { return }
        guard paged.message.traits.expiresAt > wall else {
            let queued = QueuedMessage(
                message: paged.message, qos: paged.qos, isRetained: paged.isRetained, identifiers: paged.identifiers)
            return core.drops.dropped(queued, session: session, reason: .expired)
        }
        let end = DurableSession.of(session)?.queue.nextPosition
        var publication = Publication(paged.message)
        withExtendedLifetime(paged.message) {
            core.delivery.offer(
                paged.message.view, &publication, qos: paged.qos, isRetained: paged.isRetained,
                identifiers: paged.identifiers, session: session)
        }
        // What a full disk has refused is to come again.
        if paged.qos == 0 || DurableSession.of(session)?.queue.nextPosition != end {
            DurableSession.of(session)?.memory?.expect(id.hash)
        }
    }

    /// Tells the other nodes of the sessions here whose clients have one there, too.
    func compare(_ suspects: Set<UInt64>) {
        for session in sessions.all where !core.moves.isLeaving(session) && !session.isTerminated {
            let hash = ClientDirectory.hash(session.clientID)
            guard suspects.contains(hash) else { continue }
            links?.hub.sessions.compare(
                session.clientID, hash, time: session.claimedAt, isOnline: session.connection != nil)
        }
    }
}
