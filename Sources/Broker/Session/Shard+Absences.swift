import HeapModule

/// Sessions whose clients are away, and their end.
extension Shard {
    /// The client is gone: ends the session or keeps it for its expiry interval. [MQTT-3.1.2-23] [MQTT-3.1.2-8]
    /// [MQTT-4.1.0-1] [MQTT3-3.1.2-8]
    func clientLeft(_ session: Session) {
        session.connection = nil
        session.setOnline(false)
        router.advertise(session)
        if let will = session.will {
            if will.delay == 0 || session.expiryInterval == 0 {
                publishWill(of: session)
            } else {
                session.willAt = now + Int64(will.delay) * 1000
            }
        }
        if let stored = session.durable, session.expiryInterval > 0 { storeAbsence(of: session, stored) }
        if session.expiryInterval == 0 {
            terminate(session, reason: .sessionEnded)
        } else {
            awaitReturn(of: session)
        }
    }

    /// Twice a second: the system's clock may have been set, as on a machine without a battery for it once that has reached a time server.
    /// Who left before did so by the old time: after the next start it would seem to have been away for longer than it was.
    func followClock() {
        let (before, lead) = (clockLead, wall - now)
        clockLead = lead
        guard abs(lead - before) > 10_000 else { return }
        if index == 0 {
            node.logger.notice("The system's clock was set.", metadata: ["clock.seconds": "\((lead - before) / 1000)"])
        }
        // What was written before the machine started may have been by the right time.
        let isOurs = before...max(before, now + before)
        for session in sessions.values where session.connection == nil && isOurs.contains(session.leftAt) {
            session.leftAt += lead - before
            saveRecord(of: session)
        }
    }

    func awaitReturn(of session: Session) {
        if session.expiryInterval != .max { session.expiresAt = now + Int64(session.expiryInterval) * 1000 }
        scheduleAbsence(session)
    }

    /// For a session that was read from the disk.
    func resumeAbsence(of session: Session) {
        if session.attachedShard == index, session.connection == nil, !session.isTerminated {
            scheduleAbsence(session)
            endAbsences()
        }
    }

    private func scheduleAbsence(_ session: Session) {
        guard let absence = dueAbsence(of: session) else { return }
        absences.insert(absence)
        // Clients that come and go leave entries behind; those of sessions that are absent here are all that count.
        if absences.count > 2 * sessions.count + 1024 {
            absences = Heap(sessions.values.compactMap { $0.connection == nil ? dueAbsence(of: $0) : nil })
        }
    }

    private func dueAbsence(of session: Session) -> Absence? {
        let next = min(session.willAt ?? .max, session.expiresAt)
        return next == .max ? nil : Absence(at: next, session: session)
    }

    func endAbsences() {
        // Wills that are due at the start: other nodes' clients are to get them, too.
        guard node.letsClientsIn else { return }
        while let absence = absences.min, absence.at <= now {
            absences.removeMin()
            let session = absence.session
            // First whether it is here: elsewhere its properties are another thread's.
            guard session.attachedShard == index, session.connection == nil, !session.isTerminated, !isLeaving(session)
            else {
                continue
            }
            if session.will != nil, mayLiveElsewhere(session) {
                absences.insert(Absence(at: now + 500, session: session))
                continue
            }
            if let willAt = session.willAt, willAt <= now {
                session.willAt = nil
                publishWill(of: session)
            }
            if session.expiresAt <= now {
                terminate(session, reason: .sessionExpired)
            } else {
                scheduleAbsence(session)
            }
        }
    }

    /// The client has come back, so it is nowhere else: what has been due meanwhile takes place before it is let in.
    func settleAbsence(of session: Session) {
        guard session.connection == nil, session.claimedAt != 0 else { return }
        if let willAt = session.willAt, willAt <= now {
            session.willAt = nil
            publishWill(of: session)
        }
        if session.expiresAt <= now { terminate(session, reason: .sessionExpired) }
    }

    /// Milliseconds after the start in which other nodes tell which clients they have, and in which the sessions of one client become one.
    private static let directoryTime: Int64 = 3000
    private static let reunionTime: Int64 = 30_000

    /// Whether a client of an earlier life of the node may have gone on at another one meanwhile: then its will says nothing any more.
    private func mayLiveElsewhere(_ session: Session) -> Bool {
        let uptime = node.uptimeMilliseconds
        guard uptime < Self.reunionTime, let sessions = links?.hub.sessions, sessions.hasOthers else { return false }
        return uptime < Self.directoryTime || !sessions.nodes(withClient: session.clientID).isEmpty
    }

    /// Ends a session: its subscriptions, what waited, its name. A delayed will is due now.
    /// [MQTT-4.1.0-2]
    /// - Parameter reason: why its messages are dropped, unless ``Session/endReason`` is set already; nil if another copy
    ///   of the session has them.
    func terminate(_ session: Session, reason: DropReason?) {
        guard !session.isTerminated else { return }
        session.isTerminated = true
        session.endReason = session.endReason ?? reason
        counters.sessionsTerminated.add(1)
        if reason == .cleanStart { counters.sessionsDiscarded.add(1) }
        for subscription in session.subscriptions.values { router.remove(subscription) }
        if let stored = session.durable { dropStored(session, stored) }
        passOnWhatIsLeft(of: session)
        session.removeAllSubscriptions()
        session.retainedBacklog = RetainedBacklog()
        session.retainedRequests = []
        sessions[ObjectIdentifier(session)] = nil
        node.registry.remove(session)
        links?.hub.sessions.removed(session.clientID)
        if let will = session.will {
            session.will = nil
            publish(will, of: session)
        }
        rules.forgetProcess(of: session.clientID)
    }

    /// What a member of a shared group leaves behind goes to another member, in its order: QoS 1 that was not
    /// acknowledged, and what has not been sent. Not QoS 2 under way: the client may have it. [MQTT-4.8.2-5]
    /// The rest of what the session has in memory alone is dropped.
    private func passOnWhatIsLeft(of session: Session) {
        let unacknowledged = session.inflight.unacknowledged
        session.inflight.removeAll()
        var waiting = session.queue
        session.queue = MessageQueue()
        for entry in unacknowledged where entry.position == InflightEntry.noPosition {
            guard let message = entry.message else { continue }
            let queued = QueuedMessage(
                message: message, qos: entry.qos, isRetained: entry.isRetained, identifiers: entry.identifiers)
            // When the node stops, all members go.
            if entry.qos == 1, !isDraining { passOn(queued, of: session) } else { discard(queued, of: session) }
        }
        waiting.drain { if isDraining { discard($0, of: session) } else { passOn($0, of: session) } }
    }

    /// Gives a shared group's message to another member, and discards any other.
    func passOn(_ queued: QueuedMessage, of session: Session) {
        guard queued.identifiers.sharedGroup != 0 else { return discard(queued, of: session) }
        if queued.message.traits.expiresAt <= wall {
            dropped(queued, session: session, reason: .expired)
        } else {
            redispatch(queued.message, group: queued.identifiers.sharedGroup)
        }
    }

    private func discard(_ queued: QueuedMessage, of session: Session) {
        if let reason = session.endReason { dropped(queued, session: session, reason: reason) }
    }
}
