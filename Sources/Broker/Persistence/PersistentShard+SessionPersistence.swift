import Buffers
import Cluster
import MQTTCodec
import Sinks
import Storage

extension PersistentShard: SessionPersistence {
    // MARK: The tick

    func releaseOutput() {
        guard let durable else { return }
        durable.release()
        congestion.isStorageRefusing = durable.refuses
        if !congestion.isStorageRefusing { durable.endOverdraft() }
    }

    func commitTick() { durable?.settle() }

    var hasUncommittedWrites: Bool { durable?.isUnsettled ?? false }

    func finishTick() {
        guard let durable else { return }
        durable.endRelays()
        durable.awaitLog()
        congestion.isLogBehind = durable.store.log.isBehind
    }

    func timerTick() { passOnLeftovers() }

    func close() {
        durable?.close()
        durable = nil
    }

    // MARK: Waiting for the WAL

    var refusesWrites: Bool { durable?.refuses ?? false }

    func hold(_ writer: PacketWriter) { durable?.hold(writer) }
    func holdUntilAllLogged(_ writer: PacketWriter) { durable?.holdBehindAll(writer) }
    func holdBack(_ writer: PacketWriter) -> Bool { durable?.holdBack(writer) ?? false }

    func store(_ appender: SinkAppender, areAwaited: Bool) { durable?.store(appender, areAwaited: areAwaited) }
    func commitRows() { durable?.commit() }

    func whenLogged(_ body: @escaping () -> Void) { if let durable { durable.whenLogged(body) } else { body() } }

    func whenStored(_ body: @escaping (Bool) -> Void) {
        if let durable { durable.whenStored(body) } else { body(true) }
    }

    func whenStoredAndLogged(_ body: @escaping (Bool) -> Void) {
        guard let durable else { return body(true) }
        durable.whenStored { [unowned self] isStored in
            guard isStored else { return body(false) }
            // The other shards have committed their parts to the same WAL.
            scheduleInNextTick { stage in
                stage.requireCommitted()
                stage.whenLogged { body(true) }
            }
        }
    }

    private func scheduleInNextTick(_ body: @escaping (DurableStage) -> Void) {
        core.scheduler.resume { if let stage = self.durable { body(stage) } }
    }

    func awaitShards(_ shards: UInt64, isRelayed: Bool) -> StorageEffect {
        effect { if isRelayed { durable?.relay(shards: shards) } else { durable?.await(shards: shards) } }
    }

    func awaitInboundMove() -> StorageEffect { effect { durable?.awaitArrival() } }
    func inboundMoveEnded(turn: UInt64) { durable?.ended(arrival: turn) }

    // MARK: Sessions

    /// Milliseconds after the start in which other nodes list their clients, and in which duplicate sessions are merged.
    private static let directoryTime: Int64 = 3000
    private static let mergeTime: Int64 = 30_000

    var acceptsClients: Bool { node.letsClientsIn }
    var mayHaveUnreachableSessions: Bool { links?.hub.mayMeetOtherSessions ?? false }

    func isKnownElsewhere(_ clientID: String) -> Bool { links?.hub.sessions.isFree(clientID) == false }

    func mayBeOnlineElsewhere(_ session: Session) -> Bool {
        let uptime = node.uptimeMilliseconds
        guard uptime < Self.mergeTime, let nodes = links?.hub.sessions, nodes.hasOthers else { return false }
        return uptime < Self.directoryTime || !nodes.nodes(withClient: session.clientID).isEmpty
    }

    func admits(_ client: any SessionClient, _ packet: ConnectPacket) -> Bool {
        links?.hub.sessions.admits(client, packet, on: self) ?? true
    }

    func announce(_ session: Session, isPersistent: Bool, announced: @escaping () -> Void) -> Bool {
        guard let nodes = links?.hub.sessions else { return true }
        nodes.added(session.clientID, isNew: true)
        nonisolated(unsafe) let announced = announced  // runs on this shard
        return !isPersistent || nodes.tell(index) { _ in announced() }
    }

    func clientEntered(_ session: Session, writer: PacketWriter) -> Bool {
        guard let durable else { return true }
        if session.isPersistent {
            saveRecord(of: session)
        } else {
            guard session.expiryInterval > 0 else { return true }
            guard makeDurable(session) else { return false }
            // The client may resend the QoS 2 messages of a session on a dead node, unless that has expired.
            if !session.isCleanStart, Int64(session.expiryInterval) * 1000 >= ReceivedExchanges.patience,
                mayHaveUnreachableSessions
            {
                DurableSession.of(session)?.endedSinceRestart = []
            }
        }
        durable.hold(writer)
        return true
    }

    func clientLeft(_ session: Session) { with(session) { storeAbsence(of: session, $0) } }
    func delete(_ session: Session) { with(session) { dropStored(session, $0) } }
    func withdraw(_ clientID: String) { links?.hub.sessions.removed(clientID) }
    func canMove(_ session: Session) -> Bool { DurableSession.of(session)?.pendingExchanges ?? 0 == 0 }

    func willLeaveShard(_ session: Session) {
        guard let ledger = durable?.ledger, let stored = DurableSession.of(session) else { return }
        stored.endStay(in: ledger)
        saveRecord(of: session)
    }

    func didEnterShard(_ session: Session) {
        guard let ledger = durable?.ledger, let stored = DurableSession.of(session) else { return }
        stored.beginStay(in: ledger)
        saveRecord(of: session)
    }

    @inline(__always)
    private func with(_ session: Session, _ body: (DurableSession) -> Void) {
        if let stored = DurableSession.of(session) { body(stored) }
    }

    // MARK: Outbound messages

    func offer(
        _ message: MessageView, _ publication: inout Publication, qos: UInt8, isRetained: Bool,
        identifiers: SubscriptionIdentifiers, to session: Session
    ) {
        guard let stored = DurableSession.of(session) else { return }
        let storage = effect {
            offerStored(
                message, &publication, qos: qos, isRetained: isRetained, identifiers: identifiers, session: session,
                durable: stored)
        }
        publication.storage.formUnion(storage)
    }

    func sendQueued(of session: Session, to writer: PacketWriter) { with(session) { sendStored(session, $0, writer) } }

    func nextPosition(of session: Session) -> UInt64 { DurableSession.of(session)?.queue.nextPosition ?? 0 }

    func takeUnsent(_ identifier: UInt16, qos: UInt8, of session: Session) -> UInt64? {
        guard let stored = DurableSession.of(session),
            let index = stored.resend.firstIndex(where: { DurableSession.packetIdentifier($0) == identifier })
        else { return nil }
        let position = stored.resend[index]
        var hasQoS = false
        durable?.store.forEachNote(in: stored.queue, from: position) { found, note in
            hasQoS = found == position && StoredNote(rawValue: note).qos == qos
            return false
        }
        return hasQoS ? stored.resend.remove(at: index) : nil
    }

    func acknowledged(position: UInt64, of session: Session) { with(session) { finishStored(position, $0) } }

    func received(_ identifier: UInt16, position: UInt64, of session: Session) {
        with(session) { releaseStored(identifier, position, $0) }
    }

    func completed(_ identifier: UInt16, of session: Session) { with(session) { completeStored(identifier, $0) } }

    func dispatchRecovered(_ message: MessageView, _ publication: inout Publication, group: GroupSnapshot) -> Bool {
        if hasRecovered(message, group) { return true }
        guard RecoveredExchanges.isDelayed(message.traits.exchange) else { return false }
        var isDelivered = false
        let storage = effect { isDelivered = deliverToPlace(message, &publication, group: group) }
        publication.storage.formUnion(storage)
        return isDelivered
    }

    // MARK: Inbound messages

    func beginInboundFlow(
        _ packet: PublishView, _ message: inout MessageView, _ publication: inout Publication, of session: Session
    ) {
        guard let stored = DurableSession.of(session) else { return }
        // The flow is written even if nothing else is. [MQTT-4.1.0-1]
        publication.storage.insert(.written)
        // Its queue must exist before the message's record is begun.
        if stored.exchangeQueue == nil, let durable {
            do throws(StorageError) { _ = try durable.exchangeQueue(of: stored) } catch {
                durable.refuse(error)
                publication.storage.insert(.refused)
            }
        }
        if links != nil { publication.flow = ReceivedExchanges.name(stored.queue, packet.packetIdentifier) }
        message.traits.exchange = RecoveredExchanges.key(stored.queue, packet.packetIdentifier)
        if packet.isDuplicate {
            message.traits.isResent = stored.endedSinceRestart.map { !$0.contains(packet.packetIdentifier) } ?? false
        } else {
            // The identifier stands for another message. [MQTT-3.3.1-1]
            stored.endedSinceRestart = nil
            durable?.forgetRecovered(message.traits.exchange)
        }
    }

    func finishPublish(
        _ packet: PublishView, _ message: MessageView, _ publication: Publication, of session: Session,
        writer: PacketWriter
    ) -> Bool {
        guard let durable, packet.qos != .atMostOnce else { return true }
        if packet.qos == .exactlyOnce, let stored = DurableSession.of(session) {
            let identifier = packet.packetIdentifier
            if publication.notifiedNodes != 0 { stored.told[identifier, default: 0] |= publication.notifiedNodes }
            guard durable.append(exchange: identifier, of: message, session: session, durable: stored) else {
                return false
            }
        }
        guard !publication.storage.contains(.refused) else { return false }
        durable.hold(writer)
        return true
    }

    func endInboundFlow(_ identifier: UInt16, of session: Session) { with(session) { endExchange(identifier, $0) } }

    func endExpiredInboundFlows(of session: Session) {
        guard let stored = DurableSession.of(session) else { return }
        for identifier in stored.exchanges.keys where !session.awaitingRelease.contains(identifier) {
            endExchange(identifier, stored)
        }
    }

    // MARK: Retained and delayed messages

    /// Milliseconds until delayed messages that could not be stored for all receivers are published again.
    private static let delayedRetryInterval: Int64 = 1000

    func save(retained message: Message) -> StorageEffect { effect { _ = persistRetained(message) } }

    func deleteRetained(_ topic: Bytes, stamp: RetainedStamp?, existed: Bool) -> StorageEffect {
        effect { persistRetainedRemoval(topic, stamp, wasThere: existed) }
    }

    func deleteTombstone(_ topic: Bytes) -> StorageEffect { effect { forgetRetainedDeletion(topic) } }

    func flow(ofDelayed message: MessageView) -> UInt64 {
        RecoveredExchanges.key(delayed: message.id, qos: message.traits.qos)
    }

    func save(delayed: DelayedMessage) -> StorageEffect { effect { _ = persistDelayed(delayed) } }

    /// Not before the other nodes' clients can get them, and not while a full disk or link would lose them.
    var canPublishDelayed: Bool {
        node.letsClientsIn && !refusesWrites && durable?.isPlacing != true && links?.isOverfull() != true
    }

    func publishDelayed(_ due: [DelayedMessage], _ publish: @escaping () -> Void) {
        guard let durable else { return publish() }
        guard durable.keepPlaces(of: due) else {
            publish()
            return deleteWhenStored(due, durable)
        }
        durable.isPlacing = true
        durable.whenLogged { [unowned self, unowned durable] in
            durable.isPlacing = false
            publish()
            deleteWhenStored(due, durable)
        }
    }

    private func deleteWhenStored(_ due: [DelayedMessage], _ durable: DurableStage) {
        // So that the removal follows their entries in the WAL.
        durable.await(shards: entryShards(of: due))
        durable.whenStored { [unowned self, unowned durable] isStored in
            if isStored {
                for delayed in due { deleteDelayed(delayed.message.header.id) }
                durable.end(due.map(\.message.header.traits.exchange).filter { $0 != 0 })
            } else if durable.refuses {
                // The disk is full. If it is another node that refused, they stay on disk until the next start instead,
                // since other receivers have them already.
                node.delayed.restore(
                    due.map { DelayedMessage(message: $0.message, dueAt: wall + Self.delayedRetryInterval) })
            }
        }
    }
}
