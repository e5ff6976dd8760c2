import MQTTCodec

/// A session that is being handed to another shard: gone for new look-ups, still here for mail by older routes.
struct Departure {
    var session: Session
    var target: Int
    var epoch: UInt64
    /// Shards that have not yet said that all their older mail is in.
    var awaited: Int
    /// Connections that want the session next, in order; the last one wins.
    var arrival: @Sendable (Shard) -> Void
}

/// A session on its way here: what came for it meanwhile.
struct Arrival {
    /// Counts such sessions up.
    let turn: UInt64
    var messages = MessageQueue()

    /// Far more than comes in the time that a session usually needs: its client may be there to take it all. Beyond that, QoS 0 goes
    /// first, then the oldest.
    static func limits(_ settings: MQTTZone) -> QueueLimits {
        QueueLimits(
            messages: max(settings.queueLimits.messages, 100_000), bytes: max(settings.queueLimits.bytes, 64 << 20))
    }
}

/// Sessions that move from one shard of this node to another, after their clients.
extension Shard {
    /// Whether it is on its way to another shard or node.
    func isLeaving(_ session: Session) -> Bool {
        session.departure != nil || leaving[ObjectIdentifier(session)] != nil
    }

    /// A connection on another shard wants a session that is here.
    ///
    /// The session's routes change first; then every other shard says that its mail by older routes has been posted
    /// (a fence); then the session goes. So each message reaches it exactly once and in order.
    func handOver(
        _ session: Session, to target: Int, connection: Connection, user: String?, abandoned: UInt64?,
        packet: ConnectPacket
    ) {
        nonisolated(unsafe) let connection = connection  // belongs to `target`; only passed back there
        endAbsences()
        guard sessions[ObjectIdentifier(session)] != nil, !session.isTerminated, !isLeaving(session) else {
            send(to: target) { shard in
                if connection.phase == .awaitingSession { shard.claimSession(for: connection, packet: packet) }
            }
            return
        }
        settleAbsence(of: session)
        guard session.isTerminated || session.belongs(to: user) else {
            send(to: target) { _ in connection.refuseSession(packet) }
            return
        }
        if session.isKept(from: packet, abandoned: abandoned) {
            send(to: target) { _ in connection.giveWay(packet) }
            return
        }
        endOldConnection(of: session, isDiscarded: packet.cleanStart)
        if session.isTerminated || packet.cleanStart {
            if !session.isTerminated { terminate(session, reason: .cleanStart) }
            send(to: target) { shard in
                if connection.phase == .awaitingSession { shard.claimSession(for: connection, packet: packet) }
            }
            return
        }
        if let stored = session.durable, stored.pendingExchanges > 0 {
            // What other shards are asked for comes back to this one.
            postpone {
                $0.handOver(
                    session, to: target, connection: connection, user: user, abandoned: abandoned,
                    packet: packet)
            }
            return
        }
        depart(session, to: target) { shard in
            if session.isTerminated {
                if connection.phase == .awaitingSession { shard.claimSession(for: connection, packet: packet) }
            } else if connection.phase == .awaitingSession {
                let isPresent = session.claimedAt != 0
                if isPresent { shard.counters.sessionsResumed.add(1) }
                connection.enter(session, isPresent: isPresent)
            } else {
                shard.awaitReturn(of: session)
            }
        }
    }

    private func depart(_ session: Session, to target: Int, arrival: @escaping @Sendable (Shard) -> Void) {
        let epoch = router.move(session, subscriptions: session.subscriptions.values, to: target)
        if let ledger = durable?.ledger, let stored = session.durable {
            // From here on messages go to the other shard, and may be written down here for others.
            stored.endStay(in: ledger)
            saveRecord(of: session)
        }
        leaving[ObjectIdentifier(session)] = Departure(
            session: session, target: target, epoch: epoch, awaited: node.shards.count - 1, arrival: arrival)
        let home = index
        for shard in 0..<node.shards.count where shard != index {
            send(to: shard) { $0.send(to: home) { $0.fencePassed(session) } }
        }
    }

    private func fencePassed(_ session: Session) {
        guard var departure = leaving.removeValue(forKey: ObjectIdentifier(session)) else { return }
        departure.awaited -= 1
        guard departure.awaited == 0 else {
            leaving[ObjectIdentifier(session)] = departure
            return
        }
        sessions[ObjectIdentifier(session)] = nil
        session.leavingWill = nil
        // On no shard until it arrives: what the target routes to it in between must queue behind what is parked there.
        session.attach(to: Session.inTransit)
        node.registry.move(session, to: departure.target)
        send(to: departure.target) { [arrival = departure.arrival] in $0.arrive(session, arrival) }
    }

    func takeParked(for session: Session) -> [QueuedMessage] {
        var arrival = arriving.removeValue(forKey: ObjectIdentifier(session))
        if let turn = arrival?.turn { durable?.ended(arrival: turn) }
        var messages: [QueuedMessage] = []
        arrival?.messages.drain { messages.append($0) }
        return messages
    }

    private func arrive(_ session: Session, _ arrival: (Shard) -> Void) {
        session.attach(to: index)
        // An administrator may have ended it on its way.
        guard !session.isTerminated else {
            for message in takeParked(for: session) { passOn(message, of: session) }
            arrival(self)
            return
        }
        sessions[ObjectIdentifier(session)] = session
        if let ledger = durable?.ledger, let stored = session.durable {
            // Before what is parked here is written down for it.
            stored.beginStay(in: ledger)
            saveRecord(of: session)
        }
        deliver(takeParked(for: session), to: session)
        arrival(self)
    }

    /// What came for a session while it was on its way here.
    func deliver(_ parked: [QueuedMessage], to session: Session) {
        for message in parked {
            if message.qos > 0, let stored = session.durable {
                var shared: Message? = message.message
                withExtendedLifetime(message.message) {
                    offerStored(
                        message.message.view, &shared, qos: message.qos, isRetained: message.isRetained,
                        identifiers: message.identifiers, session: session, durable: stored)
                }
            } else {
                enqueue(message, in: session)
            }
        }
    }
}
