import Buffers
import Consensus
import Logging
import Membership
import Mesh
import RowQueue
import Sessions
import Storage
import Synchronization

/// What the log's turns own: the replica, the Raft member and, while this node leads, the server. It keeps them in line
/// with the node's ``SessionRole``.
final class SessionLogLoop {
    /// Milliseconds between checks of the role, the members and missing nodes.
    private static let tickInterval: Int64 = 50

    private(set) var replica: SessionReplica?
    private(set) var server: SessionServer?
    private(set) var group: DataGroup?
    private(set) var log: EntryLog?
    let catchUp: CatchUp?

    private unowned let service: SessionService
    private var role = SessionRole.undecided
    private var view: ClusterView?
    /// The id of the cluster whose other nodes may hold sessions.
    private var clusterWithPeers: UInt64?
    private var nextTick: Int64 = 0
    private var awaitedSequence: UInt64 = 0
    /// The Raft term that `server` was made in.
    private var serverTerm: UInt64 = 0
    /// Why the role cannot be taken up, and when it is tried again.
    private(set) var problem: (reason: String, retryAt: Int64)?
    private var lag = LagMeter()
    private let waiter: LogWaiter

    private var folder: SessionFolder { service.folder }
    private var logger: Logger { service.logger }
    private var runtime: any Runtime { service.runtime }

    /// Opens the store, if there is one. Blocks.
    init(_ service: SessionService) throws(StorageError) {
        self.service = service
        waiter = LogWaiter { [inbox = service.inbox] in inbox.wake() }
        catchUp = service.cluster.map { CatchUp(service.folder, cluster: $0, logger: service.logger) }
        try folder.recover()
        guard service.cluster == nil || folder.exists(folder.store) else { return }
        let machine = try openReplica().machine
        service.client.seed(machine.filters)
    }

    /// Does what is due.
    /// - Returns: milliseconds for which the thread may sleep.
    func turn(checksRole: Bool) -> Int64 {
        let now = runtime.now
        if checksRole || now >= nextTick {
            nextTick = now + Self.tickInterval
            tick(now: now)
        }
        let roundDelay = runRound(now: now, isInline: false) ?? .max
        // What inline rounds have left in memory.
        if group != nil { _ = replica?.machine.store.log.writeNow() }
        return max(0, min(roundDelay, nextTick - runtime.now))
    }

    /// Why the store or the Raft log does not work on this node.
    var failure: String? { replica?.failure ?? group?.raft.status.failure ?? problem?.reason }

    /// Nil if the Raft log cannot be read. Blocks on files while the core is excluded.
    var sharedSessions: SharedSessions? {
        guard let machine = replica?.machine, machine.position.isReplicated, let view else {
            return SharedSessions(lastDataSequence: 0, term: 0)
        }
        let configuration = DataGroup.configuration(id: view.id, name: view.name, directory: folder.raft(of: view.id))
        let term = group?.raft.status.term ?? service.cluster?.lastTerm(of: configuration)
        return term.map { SharedSessions(lastDataSequence: machine.lastDataSequence, term: $0) }
    }

    /// Whether another thread may run the next round. With Raft, that round does not touch the disk.
    /// - Parameter mayWrite: the thread may wait for a write to the page cache.
    func allowsInlineRound(mayWrite: Bool) -> Bool {
        guard group != nil, let replica else { return mayWrite && role == .lone && server?.term != nil }
        // A broadcast takes too long, and the leader reads the messages that it reports as dropped.
        return replica.isCurrent && replica.machine.store.log.admission.isEmpty && replica.machine.broadcasts.isEmpty
            && (server == nil || !service.delegate.wantsDroppedMessages)
    }

    /// Applies committed entries, and tells the nodes.
    /// - Returns: milliseconds after which another round is due; nil if none is.
    func runRound(now: Int64, isInline: Bool) -> Int64? {
        guard let replica, let log else { return nil }
        let avoidsDisk = isInline && group != nil
        server?.beginRound(mayRead: !isInline, sendsDropped: !avoidsDisk && service.delegate.wantsDroppedMessages)
        let sequence = replica.advance(log, isInline: avoidsDisk)
        // Closing the store waits for its readers.
        if avoidsDisk, !replica.isCurrent { return 0 }
        if group == nil {
            log.release(through: .max)
            awaitedSequence = sequence ?? awaitedSequence
        } else if !isInline {
            replica.syncIfDue(log, now: now)
        }
        replica.shareRows()
        let wasServing = server?.term != nil
        if replica.isCurrent { server?.endRound(awaiting: awaitedSequence, now: now) } else { endServer() }
        if !wasServing, server?.term != nil { service.rows.setLeading(true) }
        if server?.needsRepair == true {
            endServer()
            replica.markDamaged()
            return 0
        }
        if let awaited = server?.awaitedSequence {
            waiter.wait(for: awaited)
            if replica.machine.store.acknowledgeable >= awaited { return 0 }
        }
        if replica.isCatchingUp || log.untakenBytes > 0 && replica.isWritable && replica.failure == nil { return 0 }
        if server?.hasWork == true || log.untakenBytes > 0 { return 1 }
        return server?.proposalDeadline.map { max(1, $0 - now) }
    }

    /// Lets another core lead, since this one is about to stop.
    /// - Returns: false once it does not lead, or no other core can.
    func resign() -> Bool {
        guard let group, let server, group.raft.status.state == .leader else { return false }
        return group.resign(now: runtime.now) { server.report(of: $0)?.applied != nil }
    }

    func stop() {
        leaveRole()
        replica?.close()
        replica = nil
    }

    // MARK: Roles

    private func tick(now: Int64) {
        let view = service.cluster?.view
        let (wanted, claim) = view.map(SessionRole.decide) ?? (.lone, nil)
        if view?.id != self.view?.id { leaveRole() }
        self.view = view
        publishMembership()
        if let claim, let view { service.proposeFounder(claim, replacing: view.founder) }
        if !wanted.continues(role), now >= problem?.retryAt ?? 0 { take(wanted, now: now) }
        service.storeWatch.publish(replica?.machine.store.log, failure: failure)
        guard let replica else { return service.client.setReport { $0.applied = nil } }
        if replica.machine.store.log.admission.contains(.failed) { replica.fail("its disk has failed") }
        if replica.failure != nil {
            service.isFailed.store(true, ordering: .relaxed)
            leaveRole()
        }
        if let group, let view {
            lead(group, replica, view, now: now)
        } else if role == .lone, server == nil, replica.isCurrent {
            beginServer()
        }
        if role == .lone, let view {
            let own = ConsensusMember(id: view.id, name: view.name, role: .voter)
            server?.setGroup(GroupMembership(members: [own], leaderID: view.id), cores: [])
        }
        server?.clusterID = view?.clusterID ?? 0
        server?.fenceMissing(now: now)
        if view.map({ $0.featureLevel >= ClusterFeatures.queueBudget }) ?? true {
            server?.setRoom(service.rows.sessionLimit)
        }
        service.client.setReport { report in
            report.applied = replica.isCurrent ? replica.machine.position.sequence : nil
            report.isDiskFull = replica.machine.store.log.admission.contains(.diskFull)
        }
    }

    /// Tells the node's client about the cluster, and whether this core's store has caught up.
    func publishMembership() {
        guard let view else { return }
        service.client.setCluster(
            view, isCatchingUp: isCatchingUp(view, now: runtime.now), awaitsTakeover: awaitsTakeover(view))
    }

    /// Whether the last peer has been removed, and its sessions have yet to arrive. Until then the node does not serve alone,
    /// which would report a client's new connection before the end of its old one. [ADR-0067]
    private func awaitsTakeover(_ view: ClusterView) -> Bool {
        if view.memberCount > 1 { clusterWithPeers = view.clusterID }
        guard view.memberCount == 1, clusterWithPeers == view.clusterID else { return false }
        let runs = replica?.machine.nodes.values
        if runs?.contains(where: { !$0.isFenced && $0.registration.name != view.name }) == true { return true }
        if server?.hasGrantsToSend == true { return true }
        clusterWithPeers = nil
        return false
    }

    private func isCatchingUp(_ view: ClusterView, now: Int64) -> Bool {
        guard view.role == .core, view.cores.count > 1 else { return false }
        let announcement = service.client.served?.announcement
        let applied = replica.flatMap { $0.isCurrent ? $0.machine.position.sequence : nil }
        let isBehind = lag.update(applied: applied, announced: announcement?.sequence, now: now)
        return isBehind || service.cluster?.awaitsVote == true && announcement != nil
    }

    private func take(_ wanted: SessionRole, now: Int64) {
        guard replica?.failure == nil else { return }
        leaveRole()
        do {
            switch wanted {
            case .undecided, .excluded: break
            case .lone: try becomeLone()
            case .member(let founds): try becomeMember(founds: founds)
            case .replicant: try becomeReplicant()
            }
            (role, problem) = (wanted, nil)
            if wanted != .undecided, wanted != .excluded { service.importLoneStores() }
        } catch {
            leaveRole()
            var reason = "\(error)"
            let isDamaged = (error as? ConsensusStartError).map { $0.kind != .unusable } ?? false
            if isDamaged {
                reason += ". If the other cores have a quorum, stop this one, move its data directory away, start it "
                reason += "and join it again; otherwise restore a backup"
            }
            if problem?.reason != reason {
                logger.error("Cannot open the session log.", metadata: ["error": "\(reason)"])
                if isDamaged { service.delegate.reportDamagedRaftLog(reason) }
            }
            problem = (reason, now + 1000)
        }
    }

    private func leaveRole() {
        endServer()
        catchUp?.cancel()
        group?.raft.stop()
        // What is committed belongs in the store, since another log may follow.
        while let log, let replica, replica.isCurrent, log.untakenBytes > 0, replica.isWritable {
            _ = replica.advance(log)
        }
        (group, log, role, awaitedSequence) = (nil, nil, .undecided, 0)
        replica?.restart()
        replica?.shareRows()
    }

    private func openReplica() throws(StorageError) -> SessionReplica {
        if let replica {
            try replica.reopen()
            return replica
        }
        let opened = try SessionReplica(
            folder, delegate: service.delegate, rows: service.rows, waiter: waiter, logger: logger)
        replica = opened
        return opened
    }

    /// A replicated store without this member's Raft log belongs to a cluster that the node has left.
    private func setAsideFormerCluster(_ replica: SessionReplica, id: UInt64) throws(StorageError) {
        if replica.machine.position.isReplicated, !folder.exists(folder.raft(of: id)) {
            try replica.replaceStore(movingTo: folder.former)
        }
        for path in folder.raftLogs where path != folder.raft(of: id) { try folder.remove(path) }
    }

    /// The cluster imports what the node had on its own.
    private func setAsideForImport(_ replica: SessionReplica) throws(StorageError) {
        let position = replica.machine.position
        guard !position.isReplicated, position.sequence > 0 else { return }
        // An import would make the cluster's publishers wait.
        let isEmpty = SessionExport.isEmpty(replica.machine)
        let path = folder.makeImportPath()
        try replica.replaceStore(movingTo: path)
        if isEmpty { try folder.remove(path) }
    }

    private func becomeLone() throws {
        let replica = try openReplica()
        if let view {
            try setAsideFormerCluster(replica, id: view.id)
            if folder.exists(folder.raft(of: view.id)) { try applyRestOfRaftLog(replica, view) }
        }
        if replica.machine.position.isReplicated { try replica.setReplicated(false) }
        for path in folder.raftLogs { try folder.remove(path) }
        replica.restart()
        try replica.acceptDamage()
        let log = EntryLog(after: replica.machine.position) { [inbox = service.inbox] in inbox.wake() }
        self.log = log
        _ = replica.advance(log)
    }

    /// The other cores have left, or were lost and this one was recovered: its Raft log may be ahead of its store.
    private func applyRestOfRaftLog(_ replica: SessionReplica, _ view: ClusterView) throws {
        let configuration = DataGroup.configuration(id: view.id, name: view.name, directory: folder.raft(of: view.id))
        replica.restart()
        try replica.acceptDamage()
        let log = EntryLog(after: nil) {}
        guard let raft = try service.cluster?.startAlone(configuration, machine: log) else { return }
        defer { raft.stop() }
        // An entry of the new term commits all before it.
        let outcome = ProposalWait()
        while !outcome.isCommitted || log.untakenBytes > 0, replica.failure == nil, !replica.needsCopy {
            if let failure = raft.status.failure { throw ConsensusStartError(.unusable, failure) }
            outcome.propose(LogEntry.barrier(token: 0).encoded, to: raft)
            if replica.advance(log) == nil { runtime.sleep(milliseconds: 2) }
        }
        guard replica.needsCopy else { return }
        logger.error("The only core's session store was not up to date. It continues with the sessions that it has.")
    }

    private func becomeMember(founds: Bool) throws {
        guard let view, let cluster = service.cluster else { return }
        assert(group == nil && log == nil, "A core leaves its previous role first.")
        let (replica, directory) = (try openReplica(), folder.raft(of: view.id))
        try setAsideFormerCluster(replica, id: view.id)
        if !founds, !folder.exists(directory) { try setAsideForImport(replica) }
        try folder.make(directory)
        if founds { try replica.setReplicated(true) }
        replica.restart()
        if founds { try replica.acceptDamage() }
        var configuration = DataGroup.configuration(id: view.id, name: view.name, directory: directory)
        configuration.bootstraps = founds
        let inbox = service.inbox
        let log = EntryLog(after: nil) { inbox.wake() }
        let group = try DataGroup(configuration, log: log, cluster: cluster, logger: logger) {
            inbox.wake(checksRole: true)
        }
        (self.log, self.group) = (log, group)
    }

    private func becomeReplicant() throws(StorageError) {
        guard let replica else { return }
        try setAsideForImport(replica)
        replica.close()
        self.replica = nil
        try folder.remove(folder.store)
    }

    // MARK: Leading

    private func lead(_ group: DataGroup, _ replica: SessionReplica, _ view: ClusterView, now: Int64) {
        let status = group.raft.status
        if status.state != .leader || status.term != serverTerm || server?.hasFailed == true { endServer() }
        if server?.hasOtherCopy ?? (status.state == .follower), replica.health.takeLoss() { replica.markDamaged() }
        // Only the leader, so that one core keeps its store when reads fail on all.
        if replica.health.isUnreadable(now: now), server?.hasCurrentCopy == true { replica.markDamaged() }
        do throws(StorageError) {
            let others = view.cores.filter { $0.id != view.id }.map(\.name)
            try catchUp?.advance(replica, sources: others.filter { $0 == status.leader } + others, now: now)
        } catch { logger.warning("Cannot replace the session store.", metadata: ["error": "\(error)"]) }
        guard status.state == .leader, let log else { return }
        if server == nil, !replica.needsCopy, !replica.isCatchingUp {
            if !log.hasOrigin, view.founder == view.id {
                group.raft.propose(EntryLog.origin(replica.machine.position)) { _ in }
            }
            if replica.isCurrent {
                serverTerm = status.term
                beginServer()
            } else if view.founder != view.id {
                // Commits what the previous leader left, which shows whether the store is current.
                group.raft.propose(LogEntry.barrier(token: 0).encoded) { _ in }
            }
        }
        guard let server else {
            if replica.needsCopy { group.resign(now: now) { _ in true } }
            return
        }
        server.setGroup(group.membership, cores: view.cores)
        guard server.term != nil else { return }
        if view.founder == view.id { return service.proposeFounder(MetaState.sessionsFounded, replacing: view.id) }
        if view.isCurrent, let cluster = service.cluster {
            group.reconcile(cluster.plan(sessions: server.groupFacts), now: now)
        }
        if !replica.machine.store.log.admission.isDisjoint(with: .diskFull) {
            group.resign(now: now) { server.report(of: $0).map { $0.applied != nil && !$0.isDiskFull } ?? false }
        }
    }

    private func beginServer() {
        guard let replica, let log, replica.failure == nil else { return }
        assert(server == nil && replica.isCurrent, "One server at a time runs, on a current store.")
        let proposer = Proposer(log: log, raft: group?.raft, commitWindow: service.commitWindow, time: runtime)
        server = SessionServer(
            replica.machine, proposer: proposer, postbox: service,
            greetingTimeout: service.client.timeouts.greeting, runtime: runtime, logger: logger)
    }

    private func endServer() {
        guard let server else { return }
        server.stop()
        self.server = nil
        service.rows.setLeading(false)
        service.client.lost(.local)
    }
}

extension SessionRole {
    /// Whether a node in the `current` role needs no change. A member stays one while its cluster's state is unknown.
    fileprivate func continues(_ current: SessionRole) -> Bool {
        switch (self, current) {
        case (.member, .member), (.undecided, .member): true
        default: self == current
        }
    }
}

/// One proposal, made again until it is committed.
private final class ProposalWait: Sendable {
    private let state = Mutex((isPending: false, isCommitted: false))

    var isCommitted: Bool { state.withLock { $0.isCommitted } }

    func propose(_ command: [UInt8], to raft: any Consensus) {
        guard state.withLock({ !$0.isCommitted && !exchange(&$0.isPending, with: true) }) else { return }
        raft.propose(command) { [self] result in state.withLock { $0 = (false, (try? result.get()) != nil) } }
    }
}
