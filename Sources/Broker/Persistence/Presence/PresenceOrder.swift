import Replication

/// Raises the events of a shard's connections in the order in which the session log has the connections. Confined to its
/// shard. [ADR-0067]
///
/// A session's record has the connection whose start was raised and whose end was not. Only the holder raises events, in the
/// batch that changes the record, and the log takes their rows only under the holder's epoch. While the node cannot be sure
/// to hold the session, the events wait in the ``PresenceBacklog``.
///
/// A node that is alone cannot lose a session, so its events need not wait for the log. Their rows are in its own WAL, where
/// ``UnconfirmedEvents`` keeps them until the log has confirmed the record.
final class PresenceOrder: PresenceOrdering {
    /// One tick raises the events of at most this many clients.
    private static let stepSize = 1000
    /// A node that is alone trims its unconfirmed events at this interval, in milliseconds.
    private static let trimInterval: Int64 = 400
    /// A cluster ends the connections of a node that has left within this many milliseconds, even after an election.
    private static let takeoverTime: Int64 = 4000
    /// Rules that arrive within this many milliseconds of a join count as those that the cluster had.
    private static let rulesTime: Int64 = 60_000

    let unconfirmed: UnconfirmedEvents
    /// They retain this component. ``PersistenceRoles`` sets them before the first tick.
    unowned(unsafe) var holder: SessionHolder!
    unowned(unsafe) var requests: SessionRequests!
    unowned(unsafe) var table: SessionTable!
    unowned(unsafe) var reporter: PresenceReporter!

    private let logs: ShardLogs
    private let backlog: PresenceBacklog
    private let rules: RuleStage
    private let scheduler: TaskScheduler
    /// By epoch, the sessions that have ended, and are deleted when their events have been raised.
    private var endings: [UInt64: (clientID: String, delete: () -> Void)] = [:]
    /// The clients that the current pass over the backlog has not reached.
    private var due: [String] = []
    /// The next trim is due at this monotonic time, in milliseconds.
    private var nextTrim: Int64 = 0
    /// Until this monotonic time, in milliseconds, the cluster that the node has left may raise events for its clients.
    private var takeoverEnd = Int64.min
    /// These sessions have outlasted a join, and wait for the cluster's rules.
    private var joined: (sessions: [Session], installCount: Int, until: Int64)?
    private var loneEnds = LoneEnds()
    /// The node's own buffers had undelivered events at its last timer tick without peers.
    private var hadOwnRows = false
    /// Other nodes have reported these sessions' clients as gone, and their starts have not been repeated yet.
    private var reportedGone: [Session] = []

    init(_ logs: ShardLogs, rules: RuleStage, scheduler: TaskScheduler) {
        (self.logs, self.rules, self.scheduler) = (logs, rules, scheduler)
        backlog = logs.node.presence
        unconfirmed = UnconfirmedEvents(logs)
    }

    /// A node has started once it has its rules and its persistent subscribers. It gets its previous run's sessions earlier.
    private var hasStarted: Bool { !logs.node.isStartingUp }

    /// While the node is alone, no other node can raise an event for a client.
    private var isAlone: Bool { !logs.hasPeers }

    /// A node that is alone registers the connections that it accepted without the log only if something listens.
    var needsRegistrations: Bool { !isAlone || reporter.hasListeners && !logs.state.refusesWrites }

    /// Events are raised only while the node surely holds its sessions, and their rows would follow the earlier ones.
    private var canRaise: Bool {
        guard hasStarted, !isAlone else { return hasStarted && logs.context.now >= takeoverEnd }
        return logs.state.mode == .served && !logs.context.hasJustResumed
            && !rules.events.isMovingPresenceRows
    }

    private func mayRaise(for session: Session) -> Bool { canRaise && (session.registration != nil || isAlone) }

    func removeAll() {
        (endings, joined, reportedGone) = ([:], nil, [])
        unconfirmed.removeAll()
    }

    // MARK: Events

    var hasOpenEvents: Bool { !backlog.isEmpty || !hasStarted }

    func commitsWithRecord(of session: Session) -> Bool { session.registration != nil && !isAlone }

    func report(_ event: PresenceEvent, of session: Session) {
        guard !session.isAbandoned else { return backlog.removeStart(of: event.clientID) }
        let epoch = HeldSession.of(session)?.epoch
        if mayRaise(for: session), !hasWaitingEvents(session) { return raise([event], epoch: epoch, of: session) }
        if !backlog.append(event, epoch: epoch, owner: session.owner, shard: logs.context.index) {
            logs.context.lines.warning(
                "Too many connection events wait for the session log; those of a closed connection are dropped.",
                metadata: ["limit": "\(PresenceBacklog.maxEvents)"])
        }
        // The record must not have a connection whose start is not raised.
        if !flush(session), event.start != nil { holder.save(session) }
    }

    /// Ends the connection in a record that the node has been granted. The caller changes the record next.
    func reportLost(_ record: SessionRecord?, of clientID: String, epoch: UInt64) {
        guard let record, let connection = record.connection, reporter.hasListeners || !hasStarted else { return }
        let end = PresenceEvent(
            change: .lost(at: logs.context.wall), connection: connection, clientID: clientID, username: record.username,
            attributes: record.access?.attributes)
        guard !unconfirmed.wasRecovered(end) else { return }
        if canRaise, backlog[clientID]?.recorded == nil { return raise([end], epoch: epoch) }
        backlog.prepend(end, epoch: epoch)
    }

    /// The connection that belongs in the session's record.
    func openConnection(of session: Session) -> ConnectionSummary? {
        guard let entry = backlog[session.clientID] else { return session.connection?.summary }
        return entry.recorded?.end.connection
    }

    func hasWaitingEvents(_ session: Session) -> Bool { backlog[session.clientID] != nil }

    /// Raises the events that wait for a session that the node holds, and saves its record.
    /// - Returns: false if they still wait.
    @discardableResult
    func flush(_ session: Session) -> Bool {
        guard hasWaitingEvents(session) else { return true }
        guard mayRaise(for: session) else { return false }
        raise(
            backlog.take(of: session.clientID, includesOpen: true), epoch: HeldSession.of(session)?.epoch, of: session)
        holder.save(session)
        return true
    }

    /// Deletes a session when the events of its ended connections have been raised.
    func end(epoch: UInt64, of clientID: String, delete: @escaping () -> Void) {
        guard backlog[clientID] != nil else { return delete() }
        endings[epoch] = (clientID, delete)
        if canRaise { finishEnding(epoch) }
    }

    private func finishEnding(_ epoch: UInt64) {
        guard let ending = endings.removeValue(forKey: epoch) else { return }
        raise(backlog.take(of: ending.clientID, includesOpen: false), epoch: epoch)
        ending.delete()
    }

    /// Adds the events' rows to the tick's writes, ahead of the next change of the session's record.
    /// If the last event is a start, `session` has its connection.
    private func raise(_ events: [PresenceEvent], epoch: UInt64?, of session: Session? = nil) {
        guard isAlone else {
            return rules.withRequiredEpoch(epoch ?? 0) { for event in events { reporter.raise(event, epoch: epoch) } }
        }
        guard reporter.hasListeners else { return }
        for event in events {
            if event.start != nil { unconfirmed.addStart(event, of: session) }
            reporter.raise(event, epoch: nil)
            guard event.start == nil else { continue }
            if rules.pending.storesRows { rules.storeRows() }
            unconfirmed.addEnd(event)
            loneEnds.add(event.clientID)
        }
    }

    // MARK: Losses

    /// The session's next holder raises the end of the connection in its record.
    func revoked(epoch: UInt64, of session: Session?) {
        guard let clientID = endings.removeValue(forKey: epoch)?.clientID ?? session?.clientID else { return }
        backlog.removeRecorded(of: clientID, epoch: epoch)
    }

    /// The node has lost the sessions that have ended too.
    func fenced() { for epoch in Array(endings.keys) { revoked(epoch: epoch, of: nil) } }

    /// The node has lost the sessions that have ended, and no other node raises the ends that their records have.
    func keepEndings() {
        for (epoch, ending) in exchange(&endings, with: [:]) {
            backlog.keepRecorded(of: ending.clientID, epoch: epoch)
            ending.delete()
        }
    }

    /// The client stays connected without its session, so its start is raised when the log knows it again.
    /// - Parameter hasHeir: whether the session's next holder reports the connection as ended.
    func repeatStart(of session: Session, hasHeir: Bool) {
        guard backlog[session.clientID]?.events.last?.start == nil, let connection = session.connection as? Connection
        else { return }
        if hasHeir, isAlone { takeoverEnd = logs.context.now + Self.takeoverTime }
        if !hasHeir, reporter.hasListeners {
            unconfirmed.addStart(PresenceEvent(.lost(at: 0), of: connection.summary, in: session), of: session)
        }
        reporter.connected(connection, session, isRepeated: hasHeir)
    }

    /// A join closes the connections of persistent sessions, and the cluster raises their ends. Their starts may still be in
    /// the node's own buffer and follow those ends, so the node then raises the ends again, behind its rows.
    func hasJoined(closing sessions: [Session]) {
        loneEnds.mayBeLate = true
        guard hadOwnRows || rules.events.hasMovablePresenceRows else { return }
        for session in sessions where !hasWaitingEvents(session) {
            guard let connection = session.connection?.summary else { continue }
            let end = PresenceEvent(.lost(at: logs.context.wall), of: connection, in: session)
            backlog.append(end, epoch: nil, owner: session.owner, shard: logs.context.index)
        }
    }

    /// The cluster's rules can arrive after its log. The sessions' starts are then raised once more, for those rules.
    func awaitRules(for sessions: [Session]) {
        joined = (sessions, rules.installCount, logs.context.now + Self.rulesTime)
    }

    private func followRules() {
        guard let (sessions, installCount, until) = joined else { return }
        if logs.context.now >= until { return joined = nil }
        guard installCount != rules.installCount else { return }
        joined = nil
        let raised = sessions.filter { !hasWaitingEvents($0) }
        scheduler.resume { [unowned self] in
            for session in raised where table.isSettled(session) { repeatStart(of: session, hasHeir: false) }
        }
    }

    /// Raises the starts of those clients again that are connected to this shard. A start that is still to be raised suffices.
    func repeatStarts(of hashes: Set<UInt64>) {
        reportedGone += table.settled.filter { hashes.contains(LoneEnds.hash(of: $0.clientID)) }
        repeatNextStarts()
    }

    private func repeatNextStarts() {
        guard canRaise, !reportedGone.isEmpty else { return }
        for _ in 0..<Self.stepSize {
            guard let session = reportedGone.popLast() else { break }
            guard table.isSettled(session), let connection = session.connection as? Connection,
                mayRaise(for: session), !hasWaitingEvents(session)
            else { continue }
            reporter.connected(connection, session)
        }
        rules.handOver()
        if !reportedGone.isEmpty { scheduler.postpone { [unowned self] in repeatNextStarts() } }
    }

    /// The log knows of a later connection, whose start has been raised.
    func discardEvents(of clientID: String, connectedThrough time: Int64) {
        guard backlog.removeEvents(of: clientID, connectedThrough: time) else { return }
        logs.context.lines.info(
            "The events of a connection are dropped: the session log has a later one of its client.",
            metadata: ["client.id": "\(clientID.escaped)"])
    }

    /// Call it after the tick's commit. Once the node has peers, an entry that lingers could repeat another node's end.
    func finishTick() {
        followRules()
        guard !unconfirmed.isEmpty, !isAlone || logs.context.now >= nextTrim, endings.isEmpty,
            logs.writer.commands.isEmpty, canRaise, logs.state.isServed
        else { return }
        nextTrim = logs.context.now + Self.trimInterval
        unconfirmed.trim(keeping: backlog)
    }

    // MARK: The backlog

    /// Call it twice a second, and when a leader begins to serve the node.
    func resume() {
        if isAlone, logs.state.isServed { hadOwnRows = rules.events.hasMovablePresenceRows }
        if !isAlone, !loneEnds.isEmpty, hadOwnRows || rules.events.hasMovablePresenceRows { loneEnds.mayBeLate = true }
        if let links = logs.node.links {
            loneEnds.announce(
                over: links, memberCount: logs.writer.client.memberCount, areRowsShared: !isAlone && canRaise,
                now: logs.context.now)
        }
        repeatNextStarts()
        guard canRaise, !backlog.isEmpty || !endings.isEmpty else { return }
        for epoch in endings.keys.sorted() { finishEnding(epoch) }
        rules.handOver()
        guard due.isEmpty else { return }
        due = backlog.clientIDs
        step()
    }

    private func step() {
        for _ in 0..<Self.stepSize {
            guard canRaise, let clientID = due.popLast() else {
                due = []
                break
            }
            advance(clientID)
        }
        rules.handOver()
        if !due.isEmpty { scheduler.postpone { [unowned self] in step() } }
    }

    private func advance(_ clientID: String) {
        let found = logs.node.registry.find(clientID)
        guard let entry = backlog[clientID], found?.owner ?? entry.shard == logs.context.index else { return }
        if let session = found?.session {
            // One that the log does not know is registered like any other.
            if table.isSettled(session) { flush(session) }
        } else if entry.recorded == nil, let last = entry.events.last {
            requests.register(
                clientID, owner: entry.owner, connectedAt: last.connection.connectedAt, hasEnded: true)
        }
    }
}
