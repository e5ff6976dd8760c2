import Buffers
import Logging
import Storage

/// One node's part in a Raft group, as a sequence of turns: events go in, and messages, applied entries and one write come
/// out. It has no thread and no socket, and takes the time and its background tasks from the configured runtime.
///
/// `@unchecked Sendable`: it belongs to the thread that has begun a turn in its ``Inbox``.
final class RaftGroup: @unchecked Sendable {
    private let configuration: RaftConfiguration
    private let logger: Logger
    private let member: RaftMember
    private var applier: Applier
    private var proposals: Proposals
    private var changes: MembershipChanges
    private var snapshots: Snapshots
    private var cache: StateCache
    private var backoff: ElectionBackoff
    private var catchUp = CatchUpWatch()
    private var lostEntries = LostEntriesWatch()
    private var nextTick: Int64 = 0
    private var announcer = CommitAnnouncer()
    /// Why the member has stopped permanently.
    private(set) var failure: String?

    /// Reads the member's files, and restores the machine's last known state. Blocks.
    init(
        _ configuration: RaftConfiguration, machine: any StateMachine, transport: (any RaftTransport)?, inbox: Inbox,
        logger: Logger
    ) throws(ConsensusStartError) {
        self.configuration = configuration
        self.logger = logger
        var (stored, wal) = try StoredMember.open(configuration)
        applier = Applier(machine)
        do {
            try Self.prepare(&stored, wal, &applier, configuration)
        } catch {
            wal.close()
            throw error
        }
        member = RaftMember(stored, wal: wal, configuration, transport: transport)
        proposals = Proposals(configuration, inbox: inbox)
        changes = MembershipChanges(configuration)
        snapshots = Snapshots(newest: stored.snapshot, configuration, inbox: inbox, logger: logger)
        cache = StateCache(index: applier.machineIndex, configuration, inbox: inbox, logger: logger)
        backoff = ElectionBackoff(stored.ballot, configuration)
        do { member.handle(try member.core.start(stored.ballot, stored.log)) } catch {
            wal.close()
            throw ConsensusStartError(.unusable, "the Raft log in \(configuration.raftFolder) cannot start: \(error)")
        }
    }

    private static func prepare(
        _ stored: inout StoredMember, _ wal: RaftWAL, _ applier: inout Applier, _ configuration: RaftConfiguration
    ) throws(ConsensusStartError) {
        let cached = try StoredMember.readCache(configuration)
        try stored.checkNothingIsMissing(cache: cached, configuration)
        if configuration.bootstraps, stored.log.lastIndex == 0, !configuration.files.exists(configuration.markFile) {
            try stored.appoint([ConsensusMember(id: configuration.id, name: configuration.name, role: .voter)], in: wal)
        }
        do {
            if let cached { try applier.restore(cache: cached) }
            if let snapshot = stored.snapshot { try applier.restore(snapshot) }
        } catch { throw ConsensusStartError(.unusable, "\(configuration.folder): \(error.reason)") }
    }

    // MARK: Turns

    /// - Parameter isInline: leaves the write, and the taking of a snapshot, to a later turn.
    /// - Returns: a write, whose result is an event of a later turn.
    func turn(_ events: [GroupEvent], isInline: Bool) -> LogWriter.Write? {
        member.core.now = configuration.runtime.now
        for event in events { attempt { try handle(event) } }
        attempt(advance)
        guard failure == nil else { return nil }
        snapshots.advance(applier, member, mayTake: !isInline)
        cache.advance(applier, member)
        member.outbox.flush(isBallotStored: member.writer.isBallotStored)
        return isInline ? nil : member.writer.takeWrite(now: member.core.now)
    }

    /// When the next turn is due without an event.
    var deadline: Int64 {
        var tick = min(tickDeadline, announcer.deadline)
        if !changes.isEmpty { tick = min(tick, member.core.now + Int64(configuration.heartbeatMilliseconds)) }
        return min(tick, member.writer.deadline, snapshots.deadline, cache.deadline)
    }

    private var tickDeadline: Int64 { member.isLeader ? nextTick : member.core.electionDeadline + backoff.delay }

    /// After a failure the member applies, stores and sends nothing more.
    private func attempt(_ body: () throws -> Void) {
        do { try body() } catch {
            guard failure == nil else { return }
            let reason = (error as? Applier.Failure)?.reason ?? "\(error)"
            failure = reason
            logger.error("The Raft log has stopped on this node.", metadata: ["reason": "\(reason)"])
        }
    }

    private func handle(_ event: GroupEvent) throws {
        switch event {
        case .proposal(let proposal): proposals.add(proposal)
        case .change(let change, let completion): changes.add(change, now: member.core.now, completion)
        case _ where failure != nil: break
        case .message(let bytes, let id, let name):
            guard id != 0, let message = RaftMessage(decoding: bytes) else {
                return logger.warning("Dropped an invalid Raft message.", metadata: ["log.member": "\(name)"])
            }
            try receive(Envelope(id: id, name: name, message: message))
        case .logWritten(let error): try written(error)
        case .snapshotWritten(let error):
            if let snapshot = try snapshots.written(error, member) { try applier.restore(snapshot) }
        case .snapshotRead(let result): snapshots.read(result, member)
        case .cacheWritten(let error): cache.written(error)
        }
    }

    private func receive(_ envelope: Envelope) throws(RaftCore.Failure) {
        let term = envelope.message.term
        switch envelope.message.body {
        case .snapshot: return try snapshots.receive(envelope, member)
        case .append(let append):
            catchUp.heard(append, term: term)
            backoff.heardLeader(term: term)
        case .vote(let request) where !request.isPreVote && term == member.term && member.core.state == .candidate:
            let own = (member.log.lastTerm, member.log.lastIndex, configuration.id)
            backoff.heardRival(isBetter: (request.lastTerm, request.lastIndex, envelope.id) > own)
        case .appendResult(let answer):
            if lostEntries.hasLostEntries(envelope.id, answer: answer, term: term, member.core) { readmit(envelope.id) }
            if answer.rejected > 0 { member.repeatSnapshotRequest(for: envelope.id) }
        default: break
        }
        member.handle(try member.core.receive(envelope, snapshot: member.log.snapshot))
    }

    private func written(_ error: StorageError?) throws {
        let wasBlocked = member.core.isDiskFull
        if !member.writer.finishWrite(error, now: member.core.now), let error {
            throw Applier.Failure(reason: "the Raft log cannot be written: \(error)")
        }
        member.core.isDiskFull = error != nil
        if let error, !wasBlocked {
            logger.warning("Cannot write the Raft log; retrying.", metadata: ["reason": "\(error)"])
        }
        let stored = member.writer.storedIndex
        if stored > member.core.storedIndex, !snapshots.isInstalling {
            member.handle(try member.core.entriesStored(through: stored))
        }
    }

    private func advance() throws {
        guard failure == nil else { return }
        let now = member.core.now
        backoff.update(member)
        if now >= tickDeadline { try tick(announcesCommit: false) }
        try applyCommitted()
        catchUp.update(member, applied: applier.index)
        // Followers and membership changes wait for an entry of the leader's term. A refusal is tried again in the next turn.
        if member.isLeader, member.log.lastTerm != member.term { _ = member.submit(.barrier(term: member.term)) }
        if member.isLeader, member.writer.isFarBehind, changes.isEmpty { resign() }
        changes.advance(member)
        if !changes.holdsProposals { proposals.submit(to: member) }
        if announcer.update(member) { try tick(announcesCommit: true) }
    }

    private func tick(announcesCommit: Bool) throws(RaftCore.Failure) {
        nextTick = member.core.now + Int64(configuration.heartbeatMilliseconds)
        member.handle(try member.core.tick(announcesCommit: announcesCommit, leaderGrace: backoff.leaderGrace))
        backoff.update(member)
    }

    private func applyCommitted() throws {
        while applier.index < member.commitIndex, !snapshots.isInstalling {
            let index = applier.index + 1
            let entry = member.log[index]
            proposals.applied(index: index, term: entry.term, results: try applier.applyNext(entry))
            snapshots.applied(entry)
            guard let members = entry.members else { continue }
            member.handle(try member.core.membershipCommitted(Membership(index: index, members: members)))
        }
    }

    /// The others can commit without the leader's disk, but the leader holds its unsynced entries in memory.
    private func resign() {
        guard member.log.membership.members.count(where: { $0.role == .voter }) > 1 else { return }
        changes.add(.transfer(to: nil), now: member.core.now) { [logger] result in
            guard case .success = result else { return }
            logger.warning("Transferred the leadership of the Raft log, because this disk cannot keep up.")
        }
    }

    /// Removes a member that has lost entries and adds it again, so that it gets them and does not vote until then.
    private func readmit(_ id: UInt64) {
        guard changes.isEmpty, let lost = member.log.membership.members.first(where: { $0.id == id }) else { return }
        logger.warning(
            "A member has lost entries that it had acknowledged; removing it and adding it again.",
            metadata: ["log.member": "\(lost.name)"])
        for change in [
            MembershipChange.remove(id: id), .add(id: id, name: lost.name), .assign(id: id, role: lost.role),
        ] {
            changes.add(change, now: member.core.now) { [logger] result in
                guard case .failure(let error) = result else { return }
                logger.error(
                    "Cannot add the member again. Remove it, then join it again.",
                    metadata: ["log.member": "\(lost.name)", "reason": "\(error)"])
            }
        }
    }

    // MARK: Status and end

    var snapshotCounters: ConsensusSnapshots { snapshots.counters }

    func update(_ status: inout ConsensusStatus) {
        status.state = member.core.state
        status.term = member.term
        if exchange(&status.leaderID, with: member.core.leaderID) != status.leaderID {
            status.leader = member.core.leader?.name
        }
        status.lastIndex = member.log.lastIndex
        status.commitIndex = member.commitIndex
        status.appliedIndex = max(applier.index, applier.machineIndex)
        status.members = member.log.membership.members
        status.isCurrent = catchUp.isCurrent
        status.disk = .init(
            writingSince: member.writer.writingSince, lastWrite: member.writer.lastWrite, isFull: member.core.isDiskFull
        )
    }

    /// Call it after the status is published, so that the status is never older than an answer.
    func answerRequests() {
        proposals.answer()
        changes.answer()
    }

    /// Answers all requests, including those that no turn has taken.
    func endRequests(_ events: [GroupEvent]) {
        for event in events {
            if case .proposal(let proposal) = event { proposals.add(proposal) }
            if case .change(let change, let completion) = event { changes.add(change, now: 0, completion) }
        }
        proposals.end(failure ?? "the node is stopping")
        changes.end(failure ?? "the node is stopping")
    }

    /// Stores what is left, and closes the files. Blocks. No write may be running.
    func close() {
        snapshots.close()
        if let error = member.writer.close(), failure == nil {
            logger.warning("Cannot write the end of the Raft log.", metadata: ["reason": "\(error)"])
        }
        cache.close(failure == nil ? applier : nil, member)
    }
}
