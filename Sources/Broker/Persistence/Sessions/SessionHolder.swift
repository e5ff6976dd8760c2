import Buffers
import DequeModule
import MQTTCodec
import Replication
import Sessions

/// The sessions that the log has granted to one shard: builds them, records their changes, and gives them up. Every
/// session has a holder, which runs its timers, so the machine needs no clock. Confined to its shard. [ADR-0013]
final class SessionHolder: SessionRecording, SessionOwnership {
    /// Milliseconds in which the nodes' facts show whether any of them still reaches a fenced node.
    private static let linkReportDelay: Int64 = 2000
    /// Milliseconds in which the nodes tell a new leader of the clients that they have accepted without one.
    private static let registrationTime: Int64 = 2000
    /// Milliseconds for which a handover waits until the connection's input is handled. The other node waits for a second.
    private static let inputTimeout: Int64 = 500

    let unverified: UnverifiedTasks
    /// It retains this component. ``PersistenceRoles`` sets it before the first tick.
    unowned(unsafe) var table: SessionTable!

    private let logs: ShardLogs
    private let context: ShardContext
    private let writer: CommandWriter
    private let requests: SessionRequests
    private let sender: SessionSender
    private let relay: QueueRelay
    private let presence: PresenceOrder
    private let committer: TickCommitter
    private let rules: RuleStage
    private let scheduler: TaskScheduler
    private let outboxes: Outboxes
    private(set) var sessions: [UInt64: Session] = [:]
    /// Grants that wait for another session of the client to end or to arrive.
    private var postponed: Set<UInt64> = []
    /// The log does not know these clean sessions, so they end with their connections. The keys are their ids.
    private var unregistered: [UInt64: Session] = [:]
    /// These clients' sessions, by epoch, expired at their grant, before the leader reported the lengths of their queues.
    var expiredUncounted: [UInt64: String] = [:]
    /// This cluster's log has the shard's sessions. It is nil unless the node is the only member.
    private var ownCluster: UInt64?
    /// The log from before a join still has these sessions. Their epochs would name other sessions in any other log.
    private var leftBehind: (cluster: UInt64, epochs: [UInt64])?
    /// Monotonic milliseconds until which other nodes may be registering such sessions.
    private var registrationEnd: Int64 = 0

    init(
        _ logs: ShardLogs, requests: SessionRequests, sender: SessionSender, relay: QueueRelay, presence: PresenceOrder,
        committer: TickCommitter, rules: RuleStage, scheduler: TaskScheduler, outboxes: Outboxes
    ) {
        self.logs = logs
        context = logs.context
        writer = logs.writer
        (self.requests, self.sender, self.relay, self.presence) = (requests, sender, relay, presence)
        (self.committer, self.rules, self.scheduler, self.outboxes) = (committer, rules, scheduler, outboxes)
        unverified = UnverifiedTasks(client: writer.client)
    }

    private var node: PersistentNode { logs.node }

    func removeAll() {
        (sessions, unregistered) = ([:], [:])
        unverified.removeAll()
    }

    // MARK: Changes

    func clientEntered(_ session: Session) -> Bool {
        session.inheritedAt = nil
        guard let held = HeldSession.of(session) else {
            unregistered[session.id] = session
            return session.expiryInterval == 0
        }
        if !session.isPersistent, session.expiryInterval > 0 {
            guard !writer.client.refusesWrites else { return false }
            session.makePersistent()
        }
        held.resetFeed()
        register(session, held)
        return true
    }

    /// Saves a new connection. Until the log has it, a request for the session may be an earlier connection's.
    private func register(_ session: Session, _ held: HeldSession) {
        save(session)
        guard logs.hasPeers else { return }
        held.uncommittedConnections += 1
        committer.whenCommitted { _ in held.uncommittedConnections -= 1 }
    }

    func clientLeft(_ session: Session) {
        guard let held = HeldSession.of(session) else { return }
        sender.clientLeft(session, held)
        save(session)
    }

    func save(_ session: Session) {
        guard let held = HeldSession.of(session), session.connectedAt != 0 else { return }
        session.leftAt = session.connection != nil ? 0 : session.leftAt == 0 ? context.wall : session.leftAt
        var status = SessionStatus()
        status.owner = session.owner.map { Array($0.utf8) }
        (status.isPersistent, status.isOnline) = (session.isPersistent, session.connection != nil)
        (status.shard, status.connection) = (UInt8(context.index), held.connection)
        (status.sentBelow, status.connectedAt) = (held.sentBelow, session.connectedAt)
        // Fed messages cannot be dropped, so only a long queue is read ahead, which hides the log's latency.
        let (inflight, limit) = (session.writer?.limits.receiveMaximum ?? 0, context.settings.queueLimits.messages)
        held.hasReadAhead = limit >= 1000
        status.maxInflight = UInt16(clamping: inflight)
        status.window = UInt16(clamping: inflight + (held.hasReadAhead ? min(limit / 4, 1024) : 0))
        let record = SessionRecord(session, connection: presence.openConnection(of: session))
        writer.append(.update(epoch: held.epoch, status, record: record.encoded))
    }

    func save(_ subscription: Subscription, of session: Session) -> Bool {
        guard session.isPersistent else { return true }
        guard !logs.state.refusesWrites else {
            context.counters.storageRefused.add(1)
            return false
        }
        // The session's record has it, with its position.
        guard subscription.stream == nil else { return true }
        writer.append(for: session) { .subscribe(epoch: $0, StoredSubscription(subscription)) }
        session.writer?.awaitRouting()
        logs.holds.hasSubscribed = true
        return true
    }

    func forget(_ subscription: Subscription, of session: Session) {
        guard subscription.stream == nil else { return save(session) }
        writer.append(for: session) { .unsubscribe(epoch: $0, filter: Array(subscription.filter.utf8)) }
    }

    func delete(_ session: Session) {
        guard let held = HeldSession.of(session) else { return unregistered[session.id] = nil }
        // The record outlasts the session, and must not bring a published will back.
        if presence.hasWaitingEvents(session), !unverified.contains(epoch: held.epoch) { save(session) }
        _ = release(session)
        storeRows(of: held)
        let reason = session.endReason ?? .sessionEnded
        if reason == .sessionExpired, !held.isCounted { expiredUncounted[held.epoch] = session.clientID }
        let deletion = { [unowned self] in delete(epoch: held.epoch, reason: reason, sentBelow: held.sentBelow) }
        // The log keeps a waiting will for the session's next holder. An end is raised only once the will need not wait any
        // longer, and the deletion must then share its batch, or the next holder would end the connection again.
        presence.end(epoch: held.epoch, of: session.clientID) { [unverified] in
            unverified.run(afterTasksOf: held.epoch, deletion)
        }
    }

    private func delete(epoch: UInt64, reason: DropReason, sentBelow: UInt64) {
        writer.append(
            .delete(
                epoch: epoch, reason: UInt8(reason.rawValue), sentBelow: sentBelow,
                reportsDrops: rules.events.wantsDeliveryDropped))
    }

    func discardQueue(of session: Session, isDryRun: Bool) -> Int {
        guard session.isPersistent, let held = HeldSession.of(session) else { return 0 }
        // A client may have stored the packet identifier of a QoS 2 message, which only the rest of that flow releases.
        let sent = session.connection == nil ? held.resend.filter { $0.qos == 1 }.map(\.position) : []
        let count = held.queuedCount + sent.count
        guard !isDryRun else { return count }
        for position in sent { sender.acknowledged(position, of: held) }
        writer.append(.acknowledge(epoch: held.epoch, held.sentBelow..<UInt64.max))
        if !sent.isEmpty { held.resend.removeAll { $0.qos == 1 } }
        let fed = held.buffer.count
        held.buffer.removeAll { $0.position >= held.sentBelow }
        held.unfed = max(0, held.unfed - count + fed - held.buffer.count)
        return count
    }

    /// The log applies the rows of a QoS 2 message only under its session's epoch, so they must precede the command that ends it.
    private func storeRows(of held: HeldSession) {
        if held.lastFlowNumber != 0, rules.pending.storesRows { rules.storeRows() }
    }

    private func release(_ session: Session) -> HeldSession? {
        guard let held = HeldSession.of(session) else { return nil }
        (sessions[held.epoch], session.registration) = (nil, nil)
        return held
    }

    // MARK: Ownership

    var mayHaveLostSessions: Bool { unverified.isUnverified || logs.hasPeers && context.hasJustResumed }

    func ifStillHeld(_ session: Session, run task: @escaping () -> Void) {
        guard let held = HeldSession.of(session), unverified.isUnverified, !context.isDraining else {
            return task()
        }
        unverified.add(epoch: held.epoch, task)
    }

    func mayBeServedElsewhere(_ session: Session) -> Bool {
        guard let age = session.inheritedAt.map({ context.now - $0 }) else { return false }
        // A fenced node serves its subscribers until ``LeaderLoss`` disconnects them, which takes half of this.
        let overlap = 2 * context.timeouts.sessionLog
        return age < Self.linkReportDelay || age < overlap && node.hasBrokenLinks.load(ordering: .relaxed)
    }

    func willLeaveShard(_ session: Session) { if let held = HeldSession.of(session) { sessions[held.epoch] = nil } }

    func didEnterShard(_ session: Session) {
        guard let held = HeldSession.of(session) else { return }
        assert(table.isSettled(session), "A shard holds only the sessions that it owns.")
        sessions[held.epoch] = session
        save(session)
    }

    /// A leader has begun to serve the node.
    func welcomed() {
        if logs.hasPeers { registrationEnd = context.now + Self.registrationTime }
        unverified.runIfVerified()
    }

    /// Tells the log of the clients that were accepted without it.
    func registerSessions() {
        guard !unregistered.isEmpty, logs.state.isServed, presence.needsRegistrations else { return }
        for (_, session) in unregistered.sorted(by: { $0.key < $1.key }) {
            requests.register(session.clientID, owner: session.owner, connectedAt: session.connectedAt)
        }
    }

    /// Notices that a node which was alone has got another cluster's log. That log imports the persistent sessions. No
    /// other node knows the clean ones, so their clients stay connected, keep their wills, and are registered again.
    func followCluster() {
        let (state, id) = (logs.state, writer.client.cluster)
        // A join that fails can bring the previous log back.
        if let (cluster, epochs) = leftBehind, cluster == id {
            leftBehind = nil
            for epoch in epochs { delete(epoch: epoch, reason: .sessionEnded, sentBelow: 0) }
        }
        let previous = ownCluster == id ? nil : ownCluster
        if previous != nil || state.hasPeers { ownCluster = nil }
        if state.isServed, !state.hasPeers { ownCluster = id }
        guard let previous else { return }
        presence.keepEndings()
        unverified.runAll()
        let clean = table.settled.filter { !$0.isPersistent && $0.connection != nil }
        presence.hasJoined(closing: table.settled.filter(\.isPersistent))
        presence.awaitRules(for: clean)
        leftBehind = (previous, clean.compactMap { release($0)?.epoch })
        for session in clean { keepConnected(session, hasHeir: false) }
    }

    private func keepConnected(_ session: Session, hasHeir: Bool) {
        assert(!session.isPersistent && session.registration == nil, "Only a clean session does without the log.")
        unregistered[session.id] = session
        presence.repeatStart(of: session, hasHeir: hasHeir)
    }

    // MARK: Grants

    func granted(epoch: UInt64, _ image: SessionImage) {
        let clientID = String(decoding: image.client, as: UTF8.self)
        let record = image.record.withUnsafeBytes { SessionRecord($0, clientID: clientID) }
        if record == nil, !image.record.isEmpty {
            context.lines.log(
                .error, "Cannot read a session record; it is dropped.",
                metadata: ["client.id": "\(clientID.escaped)"])
        }
        requests.noteGrant(of: clientID)
        let claim = node.registry.claim(clientID, shard: context.index) {
            let host = record?.connection?.peerHost ?? record?.access?.peerHost ?? ""
            let name = record?.connection?.peerName ?? record?.details?.peerName ?? ""
            return Session(
                id: context.nextSessionID(), clientID: clientID,
                publisher: Publisher(
                    clientID: clientID, username: record?.username, peerHost: host, peerName: name,
                    access: record?.access),
                shard: context.index, now: record?.createdAt ?? context.wall)
        }
        switch claim {
        case .new(let session): restore(session, epoch: epoch, image, record)
        case .here(let session) where table.isSettled(session):
            granted(epoch: epoch, image, record, beside: session)
        case .elsewhere(_, let owner), .departed(from: let owner):
            outboxes.send(to: owner) { [peer = node.shards[owner]] in peer.roles.holder.granted(epoch: epoch, image) }
        case .here, .missing:
            postponed.insert(epoch)
            scheduler.postpone { [unowned self] in
                if postponed.remove(epoch) != nil { granted(epoch: epoch, image) }
            }
        }
    }

    private func hold(_ session: Session, epoch: UInt64) -> HeldSession {
        assert(session.registration == nil, "A session is held under one epoch at a time.")
        let held = HeldSession(epoch: epoch)
        (session.registration, sessions[epoch], unregistered[session.id]) = (held, session, nil)
        return held
    }

    /// The client has a session here already.
    private func granted(epoch: UInt64, _ image: SessionImage, _ record: SessionRecord?, beside session: Session) {
        if let held = HeldSession.of(session) {
            guard held.epoch < epoch else { return }
            abandon(session, isTakeover: false)
            return granted(epoch: epoch, image)
        }
        // It was opened with Clean Start, without the log, which may know of another user or a later connection.
        let isOtherUser = image.status.owner.map { $0 != session.owner.map { Array($0.utf8) } } ?? false
        if isOtherUser || image.status.isPersistent && image.status.connectedAt > session.connectedAt {
            requests.close(unregistered: session, isOtherUser ? .otherUser : .stale)
            if !session.isTerminated { drop(session) }
            return granted(epoch: epoch, image)
        }
        presence.reportLost(record, of: session.clientID, epoch: epoch)
        guard !image.status.isPersistent else {
            presence.end(epoch: epoch, of: session.clientID) { [unowned self] in
                delete(epoch: epoch, reason: .cleanStart, sentBelow: 0)
            }
            return requests.resume(session.clientID)
        }
        register(session, hold(session, epoch: epoch))
        presence.flush(session)
        requests.resume(session.clientID)
    }

    private func restore(_ session: Session, epoch: UInt64, _ image: SessionImage, _ record: SessionRecord?) {
        let held = hold(session, epoch: epoch)
        table.insert(session)
        if let record {
            record.restore(session, hasAccessControl: node.access != nil)
            session.connectedAt = max(1, image.status.connectedAt)
            if image.status.isPersistent { restoreQueue(of: session, held, image) }
            if record.connection != nil, logs.hasPeers { session.inheritedAt = context.now }
            presence.reportLost(record, of: session.clientID, epoch: epoch)
            if record.connection != nil || session.leftAt == 0 || image.status.shard != context.index { save(session) }
            if session.hasUnretainedWill { session.deadlinesWaitUntil = registrationEnd }
            table.resumeExpiry(of: session, isAwaited: requests.isWaiting(session.clientID))
        } else if image.status.isPersistent || !requests.isWaiting(session.clientID) {
            // The client's next connection must not overtake the republished events of its earlier ones.
            session.hasAnnouncedEnd = presence.hasWaitingEvents(session)
            table.terminate(session, reason: .sessionEnded)
        } else {
            context.counters.sessionsCreated.add(1)
        }
        requests.resume(session.clientID)
        // Its clients were all refused.
        if session.connectedAt == 0, table.isSettled(session) {
            table.terminate(session, reason: .sessionEnded)
        }
    }

    private func restoreQueue(of session: Session, _ held: HeldSession, _ image: SessionImage) {
        session.makePersistent()
        held.isCounted = false
        held.sentBelow = image.status.sentBelow
        held.lastFlowNumber = image.lastFlowNumber
        held.resend = Deque(image.sent.map { ($0.position, $0.note.qos) })
        for subscription in image.subscriptions.lazy.map({ $0.makeSubscription(of: session) })
        where session.add(subscription) == nil {
            node.router.add(subscription)
        }
        held.journaledFlows = node.journaled.flows(of: session.clientID, connectedAt: image.status.connectedAt)
        for identifier in image.flows {
            session.awaitingRelease.insert(identifier, now: context.now)
            held.journaledFlows[identifier] = nil
        }
        for identifier in image.released {
            session.inflight.add(
                nil, qos: 2, isRetained: false, identifiers: SubscriptionIdentifiers(), identifier: identifier,
                position: InflightEntry.noPosition)
        }
        session.inflight.beginResend()
        for message in relay.take(queueOf: session) { sender.delivery.enqueue(message, in: session) }
    }

    // MARK: Losses

    /// Another node has a connection of the client. The leader repeats this until the session is handed over.
    /// - Parameter isAccepted: that connection has been served for a while, so a will would follow its messages. [!MQTT-3.1.2-8]
    func wanted(epoch: UInt64, client: Bytes, by holder: Holder, isCleanStart: Bool, isAccepted: Bool) {
        guard let session = sessions[epoch], table.isSettled(session) else { return }
        // The other connection may be the earlier one, which the log cannot tell yet.
        guard HeldSession.of(session)?.uncommittedConnections ?? 0 == 0 else { return }
        if session.connection?.delaysTakeover(timeout: Self.inputTimeout) == true {
            return scheduler.postpone { [unowned self, client = Array(client)] in
                client.withUnsafeBytes {
                    wanted(epoch: epoch, client: $0, by: holder, isCleanStart: isCleanStart, isAccepted: isAccepted)
                }
            }
        }
        if isAccepted, session.hasUnretainedWill { session.will = nil }
        table.closeForTakeover(session, isDiscarded: isCleanStart)
        if isCleanStart { table.terminate(session, reason: .cleanStart) }
        guard !session.isTerminated else {
            return writer.append(.handOver(epoch: 0, client: Array(client), to: holder))
        }
        guard presence.flush(session) else { return }
        // The next holder would publish the resent QoS 2 message again, unless its flow is recorded first.
        if let owner = session.pendingFlowShard { return flushBroadcasts(of: owner) }
        if session.leavingWill.take() != nil { save(session) }
        if let held = HeldSession.of(session) { storeRows(of: held) }
        relay.send(queueOf: session, to: holder)
        writer.append(.handOver(epoch: epoch, client: Array(client), to: holder))
        drop(session)
    }

    /// A session that is not handed over within a second is taken by force, so its flow's record cannot wait for its turn.
    private func flushBroadcasts(of owner: Int) {
        guard owner != context.index else { return writer.releaseBroadcasts(all: true) }
        outboxes.send(to: owner) { [peer = node.shards[owner]] in peer.roles.holder.flushBroadcasts(of: owner) }
    }

    /// - Parameter client: unless it is empty, another connection has taken the session, and the machine remembers the loss
    ///   until it hears from this node.
    func revoked(epoch: UInt64, client: Bytes) {
        postponed.remove(epoch)
        unverified.remove(epoch: epoch)
        presence.revoked(epoch: epoch, of: nil)
        node.delayed.removeUngranted(of: epoch)
        if let session = sessions[epoch] { abandon(session, isTakeover: !client.isEmpty) }
        guard !client.isEmpty else { return }
        requests.noteGrant(of: String(decoding: client, as: UTF8.self))
        writer.append(.forget(epoch: epoch))
    }

    /// Other nodes have taken over all sessions, and have published their wills.
    func fenced() {
        followCluster()
        (postponed, expiredUncounted) = ([], [:])
        unverified.removeAll()
        presence.fenced()
        for (epoch, session) in sessions {
            // A client with a will has to connect again, so that it can say that it is online. So does one that has missed
            // the other nodes' `$SYS` messages.
            guard !session.isPersistent, session.will == nil, session.connection != nil,
                !session.subscriptions.values.contains(where: \.isToSystem)
            else {
                abandon(session, isTakeover: false)
                continue
            }
            _ = release(session)
            presence.revoked(epoch: epoch, of: session)
            keepConnected(session, hasHeir: true)
        }
    }

    /// Closes the connection without events, will or acknowledgements: the session's new holder speaks for it.
    /// - Parameter isTakeover: another connection is known to have the session. A client that is told so may not reconnect.
    private func abandon(_ session: Session, isTakeover: Bool) {
        if let held = release(session) { presence.revoked(epoch: held.epoch, of: session) }
        (session.will, session.isAbandoned) = (nil, true)
        if let client = session.writer, client.isHeld || client.heldCount > 0 {
            client.abandonOutput()
        } else if isTakeover {
            session.connection?.close(reason: "takenover", code: .sessionTakenOver)
        } else {
            session.connection?.close(reason: LeaderLoss.reason, code: .useAnotherServer)
        }
        drop(session)
    }

    /// Forgets a session that lives on elsewhere. QoS 0 messages that are still in its queue are dropped.
    private func drop(_ session: Session) {
        _ = release(session)
        session.will = nil
        table.terminate(session, reason: .sessionReplaced)
    }
}
