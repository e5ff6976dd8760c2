import MQTTCodec

/// Clients that connect, and the sessions that they get.
extension Shard {
    /// Finds or makes the session of a CONNECT, wherever it is, and lets the connection in when it is here.
    /// [MQTT-3.1.2-6] [MQTT-3.1.3-2] [MQTT3-3.1.3-2]
    func claimSession(for connection: Connection, packet: ConnectPacket) {
        // Other nodes first, where one may have it.
        if let nodes = links?.hub.sessions, !nodes.admits(connection, packet, on: self) { return }
        claimHere(for: connection, packet: packet)
    }

    /// The same on this node alone.
    func claimHere(for connection: Connection, packet: ConnectPacket) {
        switch node.registry.claim(packet.clientID, shard: self, make: { newSession(packet, connection: connection) }) {
        case .new(let session):
            sessions[ObjectIdentifier(session)] = session
            counters.sessionsCreated.add(1)
            enterNew(session, connection, packet)
        case .here(let session):
            takeOver(session, for: connection, packet: packet)
        case .elsewhere(let session, let owner):
            let shard = index
            let (user, abandoned) = (connection.access?.owner, connection.numberIfAbandoned)
            nonisolated(unsafe) let connection = connection  // touched on this shard only, where the mail comes back to
            send(to: owner) {
                $0.handOver(
                    session, to: shard, connection: connection, user: user, abandoned: abandoned,
                    packet: packet)
            }
        }
    }

    /// A session that outlives its connection is promised once the other nodes know of it: its client may be there in a moment.
    private func enterNew(_ session: Session, _ connection: Connection, _ packet: ConnectPacket) {
        guard let nodes = links?.hub.sessions else {
            connection.enter(session, isPresent: false)
            return
        }
        nodes.added(session.clientID, isNew: true)
        guard connection.expiryInterval(of: packet) > 0 else {
            connection.enter(session, isPresent: false)
            return
        }
        nonisolated(unsafe) let connection = connection  // comes back to this very shard
        let isTold = nodes.tell(index) { shard in
            guard shard.sessions[ObjectIdentifier(session)] != nil, session.claimedAt == 0 else {
                // Another connection of the client was faster.
                connection.close(reason: "takenover", code: .sessionTakenOver)
                return
            }
            if connection.phase == .awaitingSession {
                connection.enter(session, isPresent: false)
            } else {
                shard.terminate(session, reason: .sessionEnded)
            }
        }
        if isTold { connection.enter(session, isPresent: false) }
    }

    private func newSession(_ packet: ConnectPacket, connection: Connection) -> Session {
        let publisher = Publisher(
            clientID: packet.clientID, username: packet.username, peerHost: connection.endpoints.peerHost,
            peerName: connection.endpoints.peerName)
        let session = Session(
            id: nextSessionID(), clientID: packet.clientID, publisher: publisher, shard: index, now: wall)
        let id = nextMessageID()
        session.lineage = id.high &* 0x9E37_79B9_7F4A_7C15 ^ id.low
        return session
    }

    /// The session is on this shard: ends its old connection and gives it to the new one. [MQTT-3.1.4-3] [MQTT-3.1.4-4]
    /// [MQTT-3.1.2-4] [MQTT-3.1.2-5] [MQTT3-3.1.2-4] [MQTT3-3.1.2-6] [MQTT3-3.1.4-2] [MQTT3-3.1.4-3]
    private func takeOver(_ session: Session, for connection: Connection, packet: ConnectPacket) {
        // It may be over since the last look at the clock. [MQTT-4.1.0-2]
        endAbsences()
        guard sessions[ObjectIdentifier(session)] != nil, !isLeaving(session) else {
            // On its way here or away: try again when the mail that moves it has been read.
            retry(connection, packet: packet)
            return
        }
        settleAbsence(of: session)
        guard session.isTerminated || session.belongs(to: connection.access?.owner) else {
            connection.refuseSession(packet)
            return
        }
        if session.isKept(from: packet, abandoned: connection.numberIfAbandoned) {
            connection.giveWay(packet)
            return
        }
        endOldConnection(of: session, isDiscarded: packet.cleanStart)
        if session.isTerminated || packet.cleanStart {
            if !session.isTerminated { terminate(session, reason: .cleanStart) }
            claimHere(for: connection, packet: packet)
            return
        }
        // One that no client has been promised yet is new to this one as well.
        let isPresent = session.claimedAt != 0
        if isPresent { counters.sessionsResumed.add(1) }
        connection.enter(session, isPresent: isPresent)
    }

    private func retry(_ connection: Connection, packet: ConnectPacket) {
        nonisolated(unsafe) let connection = connection  // comes back to this very shard
        execute { shard in
            if connection.phase == .awaitingSession { shard.claimSession(for: connection, packet: packet) }
        }
    }

    func endOldConnection(of session: Session, isDiscarded: Bool) {
        guard let old = session.connection else { return }
        // First: a session with expiry 0 ends with its connection.
        if isDiscarded, session.endReason == nil { session.endReason = .cleanStart }
        counters.sessionsTakenOver.add(1)
        old.close(reason: isDiscarded ? "discarded" : "takenover", code: .sessionTakenOver)
    }

    /// Reads what a connection had already received, in a turn of its own, then from the network again.
    func resumeReading(_ connection: Connection) {
        nonisolated(unsafe) let connection = connection  // comes back to this very shard
        execute { _ in connection.resumeIfPossible() }
    }
}
