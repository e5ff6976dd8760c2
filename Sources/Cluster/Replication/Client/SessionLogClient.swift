package import Buffers
import Membership
import Mesh
import RowQueue
package import Sessions
package import Storage
import Synchronization

/// A node's end of the session log: it follows the leader, sends it the node's batches until they are confirmed, and
/// passes its events to the shards. [ADR-0031]
///
/// `@unchecked Sendable`: what changes is under `lock`. `postbox`, `delegate` and `wal` are set before other threads know
/// the client, and their owners outlive its use.
package final class SessionLogClient: @unchecked Sendable {
    /// False if the outcome is unknown: the commands may still be applied later.
    package typealias Completion = @Sendable (_ isCommitted: Bool) -> Void

    /// Milliseconds of silence after which a leader does not count as serving, and any other may be followed. It is
    /// a lease that other nodes rely on, so no setting changes it.
    package static let leaderTimeout: Int64 = 1500
    private static let highWaterMark = 16 << 20
    /// Bytes on the link to the leader at which batches wait here. Reports that renew leases queue behind them.
    private static let maxLinkBacklog = 2 << 20

    private struct Leader {
        let endpoint: Endpoint
        var announcement: Announcement
        var heardAt: Int64
        var greetedAt: Int64?
        var isServing = false
    }

    unowned(unsafe) var postbox: (any Postbox)!
    unowned(unsafe) var delegate: (any SessionLogDelegate)!

    let timeouts: ClusterTimeouts
    private let runtime: any Runtime
    private let rows: SharedRowLog
    /// Monotonic milliseconds at which ``sendDueBatch(at:)`` is called next.
    private var timer: Int64?
    private let lock = Monitor()
    private let stateBits = Atomic(SessionLogState().bits)
    private var registration: Registration
    private var isRegistered = false
    private var isGranted = false
    private var lastGrant: UInt64 = 0
    private var leader: Leader?
    /// See ``Hello/attempt``.
    private var attempt: UInt64 = 0
    private var stream: BatchStream
    private var filters = FilterMirror()
    private var report = NodeReport()
    /// Nil until the node knows its cluster, and for a node without one.
    private var clusterID: UInt64?
    private var members = 1
    /// It has the fields of the state that the log's thread decides.
    private var membership = SessionLogState()
    /// Set while the node has peers and is not served.
    private var probe: LeaderProbe?
    /// Of the leader that served the node last. Empty if the node has not watched the cluster since.
    private var lastVoters: [String] = []
    /// Monotonic milliseconds of the last change.
    private var checkedAt: Int64
    /// Monotonic milliseconds at which the node was last served with no batch waiting, or had one confirmed.
    private var progressAt: Int64
    private var wal: (log: SegmentLog, waiter: LogWaiter)?
    private let events = OutputBuffer()

    init(name: String, commitWindow: Int64, timeouts: ClusterTimeouts, rows: SharedRowLog, runtime: any Runtime) {
        stream = BatchStream(commitWindow: commitWindow)
        self.timeouts = timeouts
        self.rows = rows
        self.runtime = runtime
        registration = Registration(run: runtime.random(), name: name)
        progressAt = runtime.now
        checkedAt = progressAt
    }

    /// One atomic load.
    package var state: SessionLogState { unsafeBitCast(stateBits.load(ordering: .acquiring), to: SessionLogState.self) }
    package var refusesWrites: Bool { state.refusesWrites }

    /// Rises each time the node is fenced.
    var generation: UInt64 { lock.withLock { registration.generation } }
    /// The leader has sent all the sessions that it had for this node.
    var hasAllGrants: Bool { lock.withLock { isGranted } }
    package var nextBatch: UInt64 { lock.withLock { stream.nextNumber } }
    package var confirmedBatch: UInt64 { lock.withLock { stream.confirmed } }
    /// The node routes by the filters of this leader's term and this version. It is empty while no leader serves.
    package var filterPosition: [UInt64] {
        lock.withLock { leader.flatMap { $0.isServing ? [$0.announcement.term, report.filterVersion] : nil } ?? [] }
    }
    package var unconfirmedBytes: Int { lock.withLock { stream.bytes } }

    /// The leader's last announcement; nil while none serves this node, or it is silent.
    var served: (leader: Endpoint, announcement: Announcement)? {
        lock.withLock { leader.flatMap { isServed(now: runtime.now) ? ($0.endpoint, $0.announcement) : nil } }
    }

    /// The entries in this node's store, as the log's thread has last reported them; nil without a current store.
    var applied: UInt64? { lock.withLock { report.applied } }

    /// Whether a leader serves the node, and has left none of its batches waiting for long.
    var isPrompt: Bool { lock.withLock { state.isServed && runtime.now - progressAt < Self.leaderTimeout } }

    /// The id of the node's cluster; 0 without one.
    package var cluster: UInt64 { lock.withLock { clusterID ?? 0 } }
    /// The nodes in the cluster, with this one.
    package var memberCount: Int { lock.withLock { members } }
    /// As the leader has last announced them; nil without one.
    package var broadcasts: [Broadcast]? { lock.withLock { leader?.announcement.broadcasts } }

    /// Lets batches wait for the node's own WAL. Before the first one.
    package func follow(wal log: SegmentLog) {
        let waiter = LogWaiter { [unowned self] in lock.withLock { sendBatches() } }
        log.register(waiter)
        wal = (log, waiter)
    }

    // MARK: Submitting

    /// Appends a shard's commands to the log. The shard gets a ``ShardEvent/confirmed(_:)``.
    /// - Parameter walSequence: the commands leave when the node's own WAL has come this far.
    /// - Returns: the batch's number.
    package func submit(_ commands: OutputBuffer, _ urgency: Urgency, from shard: Int, after walSequence: UInt64)
        -> UInt64
    {
        lock.withLock { append(commands, urgency, walSequence: walSequence, shard: shard, completion: nil) }
    }

    /// Copies the commands, and appends them to the log. Without a completion they are not urgent.
    package func submit(_ commands: OutputBuffer, completion: Completion?) {
        let isWaiting = lock.withLock {
            let isWaiting = !state.isUnavailable
            let urgency: Urgency = completion == nil ? .background : .immediate
            _ = append(commands, urgency, walSequence: 0, shard: nil, completion: isWaiting ? completion : nil)
            return isWaiting
        }
        if !isWaiting { completion?(false) }
    }

    private func append(
        _ commands: OutputBuffer, _ urgency: Urgency, walSequence: UInt64, shard: Int?, completion: Completion?
    ) -> UInt64 {
        let now = runtime.now
        if stream.isEmpty, state.isServed { progressAt = now }
        // A lone node's commit costs less than the wake-up that a delay needs.
        let number = stream.append(
            commands.bytes, urgency: state.hasPeers ? urgency : .immediate, walSequence: walSequence,
            shard: shard, completion: completion, now: now)
        if let deadline = stream.deadline, deadline < timer ?? .max { setTimer(deadline) }
        sendBatches()
        if stream.bytes > Self.highWaterMark { publishState(now: nil) }
        return number
    }

    private func setTimer(_ deadline: Int64?) {
        timer = deadline
        if let deadline { postbox.schedule(at: deadline) { [weak self] in self?.sendDueBatch(at: deadline) } }
    }

    /// Sends the open batch if it has waited long enough, unless an earlier timer has replaced this one.
    private func sendDueBatch(at deadline: Int64) {
        lock.withLock {
            guard timer == deadline, case let now = runtime.now else { return }
            stream.closeIfDue(now: now)
            sendBatches()
            setTimer(stream.deadline ?? (stream.expectedDeadline > now ? stream.expectedDeadline : nil))
        }
    }

    private func sendBatches() {
        guard let leader, leader.isServing else { return }
        while stream.sentBytes < Self.highWaterMark, let batch = stream.nextUnsent, isWritten(batch.walSequence),
            leader.endpoint == .local || postbox.backlog(of: leader.endpoint) < Self.maxLinkBacklog
        {
            let message = OutputBuffer(capacity: batch.commands.count + 32)
            if let urgency = batch.urgency, urgency != .immediate {
                message.append(MessageKind.delayableBatch.rawValue)
                message.append(urgency.rawValue)
            } else {
                message.append(MessageKind.batch.rawValue)
            }
            batch.commands.withUnsafeBytes {
                LogEntry.batch(run: registration.run, number: batch.number, commands: $0).append(to: message)
            }
            postbox.send(message, to: leader.endpoint)
            stream.markSent()
        }
    }

    private func isWritten(_ sequence: UInt64) -> Bool {
        guard let wal, wal.log.acknowledgeable < sequence, !wal.log.admission.contains(.failed) else { return true }
        wal.waiter.wait(for: sequence)
        return wal.log.acknowledgeable >= sequence
    }

    /// - Returns: false if no leader would pass it on.
    package func send(_ relay: Relay) -> Bool { sendToLeader(MessageKind.relay.message(relay.append)) }

    /// - Returns: false if no leader would answer it.
    package func send(_ request: UnsentRequest) -> Bool {
        sendToLeader(MessageKind.unsentRequest.message(request.append))
    }

    private func sendToLeader(_ message: OutputBuffer) -> Bool {
        lock.withLock {
            guard let leader, leader.isServing else { return false }
            postbox.send(message, to: leader.endpoint)
            return true
        }
    }

    /// Waits until all batches are confirmed, for as long as a leader serves the node.
    package func flush(milliseconds: Int64) {
        let deadline = runtime.now + milliseconds
        lock.withLock {
            stream.close(now: runtime.now)
            sendBatches()
        }
        while lock.withLock({ !stream.isEmpty && leader?.isServing == true }), runtime.now < deadline {
            runtime.sleep(milliseconds: 2)
        }
    }

    // MARK: What the node knows of itself

    /// - Parameter awaitsTakeover: the last peer has been removed, and still counts until its sessions have arrived.
    func setCluster(_ view: ClusterView, isCatchingUp: Bool = false, awaitsTakeover: Bool = false) {
        change { _ in
            let id = view.clusterID
            if let clusterID, id != clusterID {
                leader = nil
                // They are those of another cluster's sessions.
                filters.invalidate()
                delegate.clusterChanged(hasLeft: clusterID != 0 && !view.isJoining)
            }
            clusterID = id
            members = view.memberCount
            membership.entry = view.isDiscovering ? .discovering : view.isJoining ? .joining : .complete
            membership.cores = view.cores.count > 1 ? .several : .one
            membership.hasPeers = members > 1 || awaitsTakeover
            membership.isCatchingUp = isCatchingUp
            rows.update(state.rowConditions, clusterID: id)
        }
    }

    func setReport(_ body: (inout NodeReport) -> Void) { change { _ in body(&report) } }

    /// A core that starts without a leader routes by the filters in its own store.
    func seed(_ keys: some Collection<FilterKey>) {
        change { _ in if filters.digest == nil { delegate.setFilters(filters.replace(with: Array(keys))) } }
    }

    /// Call it at least twice a second.
    package func checkTimeouts() { change { _ in sendBatches() } }

    // MARK: The leader

    /// The link is down, or the local leader has stopped.
    func lost(_ endpoint: Endpoint) { change { _ in if leader?.endpoint == endpoint { leader = nil } } }

    func received(_ kind: MessageKind, _ input: inout StoredReader, from endpoint: Endpoint) {
        change { done in
            switch kind {
            case .announcement: heard(Announcement(&input), from: endpoint)
            case .fenced where endpoint == leader?.endpoint && input.integer() == registration.generation:
                done += stream.takeCompletions().map { ($0, false) }
                restart()
            case .update where endpoint == leader?.endpoint: apply(&input, &done)
            case .probe:
                let isServed = isServed(now: runtime.now)
                postbox.send(MessageKind.probeAnswer.message { $0.append(flag: isServed) }, to: endpoint)
            case .probeAnswer: probe?.record(isServed: input.flag(), from: endpoint, now: runtime.now)
            default: break
            }
        }
    }

    private func heard(_ announcement: Announcement, from endpoint: Endpoint) {
        guard endpoint == .local || announcement.clusterID == clusterID else { return }
        let now = runtime.now
        if leader?.endpoint != endpoint || leader?.announcement.term != announcement.term {
            if let leader, leader.announcement.term > announcement.term, now - leader.heardAt < Self.leaderTimeout {
                return
            }
            leader = Leader(endpoint: endpoint, announcement: announcement, heardAt: now)
            attempt += 1
        }
        leader?.announcement = announcement
        leader?.heardAt = now
        if leader?.isServing == true { return sendReport() }
        if leader?.greetedAt.map({ now - $0 > Self.leaderTimeout }) ?? true { greet(now: now) }
    }

    private func greet(now: Int64) {
        guard let current = leader else { return }
        leader?.greetedAt = now
        registration.confirmed = stream.confirmed
        let hello = Hello(
            term: current.announcement.term, attempt: attempt, registration: registration, isRegistered: isRegistered,
            lastGrant: lastGrant,
            filterDigest: filters.digest, report: report)
        postbox.send(MessageKind.hello.message(hello.append), to: current.endpoint)
    }

    private func sendReport() {
        if let leader { postbox.send(MessageKind.report.message(report.append), to: leader.endpoint) }
    }

    /// Other nodes have taken over what this one held.
    private func restart() {
        stream.close(now: runtime.now)
        registration.generation += 1
        registration.firstFreshBatch = stream.nextNumber
        stream.removeExactlyOnceRows()
        (isRegistered, lastGrant) = (false, 0)
        leader?.isServing = false
        delegate.dropDelayedMessages()
        for shard in 0..<delegate.shardCount { deliver(.fenced, to: shard) }
        greet(now: runtime.now)
    }

    private func apply(_ input: inout StoredReader, _ done: inout [(Completion, Bool)]) {
        let header = UpdateHeader(&input)
        guard header.term == leader?.announcement.term, header.generation == registration.generation,
            header.isWelcome || leader?.isServing == true
        else { return }
        let now = runtime.now
        leader?.heardAt = now
        let changes = filters.apply(input.counted(), isComplete: header.replacesFilters)
        if !changes.isEmpty { delegate.setFilters(changes) }
        while !input.isAtEnd {
            let (shard, isUrgent, events) = (input.byte(), input.flag(), input.counted())
            if shard == ShardEvent.allShards {
                for shard in 0..<delegate.shardCount { delegate.deliver(events, to: shard, isUrgent: isUrgent) }
            } else {
                delegate.deliver(events, to: Int(shard) % delegate.shardCount, isUrgent: isUrgent)
            }
        }
        (lastGrant, isGranted) = (max(lastGrant, header.lastGrant), !header.hasMoreGrants)
        // After the events, so that a shard hears of a lost session before it releases that client's output.
        if header.confirmed > stream.confirmed || header.isWelcome { progressAt = now }
        var shards: UInt64 = 0
        stream.confirm(through: header.confirmed) { batch in
            shards |= batch.shards
            if let completion = batch.completion { done.append((completion, true)) }
        }
        while shards != 0 {
            deliver(.confirmed(stream.confirmed), to: shards.trailingZeroBitCount)
            shards &= shards - 1
        }
        if header.isWelcome {
            isRegistered = true
            leader?.isServing = true
            for shard in 0..<delegate.shardCount { deliver(.welcomed, to: shard) }
            stream.rewind()
        }
        sendBatches()
        guard header.filterVersion != report.filterVersion || header.isWelcome else { return }
        report.filterVersion = header.filterVersion
        sendReport()
    }

    private func deliver(_ event: ShardEvent, to shard: Int) {
        events.removeAll()
        event.append(to: events)
        delegate.deliver(events.bytes, to: shard, isUrgent: true)
    }

    // MARK: State

    /// Completions run after the lock is released.
    private func change(_ body: (_ done: inout [(Completion, Bool)]) -> Void) {
        var done: [(Completion, Bool)] = []
        lock.withLock {
            let (now, before, reported) = (runtime.now, state, report)
            // The process was frozen. The leader may have fenced it, and what it has sent meanwhile is stale.
            if case let pause = now - exchange(&checkedAt, with: now), pause > Self.leaderTimeout,
                before.hasPeers
            {
                leader = nil
                lastVoters = []
                if !before.isUnavailable { progressAt = min(now, progressAt + pause) }
            }
            report.lacksRetained = delegate.lacksRetained
            report.isMemoryFull = delegate.isMemoryFull
            report.wantsGroupMembers = delegate.wantsGroupMembers
            body(&done)
            if (report.lacksRetained, report.isMemoryFull) != (reported.lacksRetained, reported.isMemoryFull) {
                sendReport()
            }
            probePeers(now: now)
            publishState(now: now)
            // The leader has fenced this node, and cannot tell it.
            if state.mode == .cutOff, isRegistered { restart() }
            let wasUnavailable = before.isUnavailable
            if !wasUnavailable, state.isUnavailable { done += stream.takeCompletions().map { ($0, false) } }
        }
        for (completion, isCommitted) in done { completion(isCommitted) }
    }

    private func isServed(now: Int64) -> Bool {
        leader.map { $0.isServing && now - $0.heardAt < Self.leaderTimeout } ?? false
    }

    private var peers: [Endpoint] { postbox.peers.map { .peer(slot: $0.slot) } }

    private func probePeers(now: Int64) {
        if let leader, leader.isServing { lastVoters = leader.announcement.voters }
        guard membership.hasPeers, !isServed(now: now) else { return probe = nil }
        probe = probe ?? LeaderProbe(now: now)
        guard probe?.isDue(now: now) == true else { return }
        for peer in peers { postbox.send(MessageKind.probe.message { _ in }, to: peer) }
    }

    private func updateMode(now: Int64) -> SessionLogMode {
        let isServed = isServed(now: now)
        if isServed, stream.isEmpty { progressAt = now }
        let peers = probe == nil ? [] : postbox.peers
        let finding = probe?.finding(
            voters: lastVoters.map { [own = registration.name] name in
                name == own ? .local : peers.first { $0.name.text == name }.map { .peer(slot: $0.slot) }
            }, now: now)
        return SessionLogMode(isServed: isServed, isOverdue: now - progressAt > timeouts.sessionLog, peers: finding)
    }

    /// - Parameter now: nil keeps the mode, which depends on the time.
    private func publishState(now: Int64?) {
        var next = membership
        next.mode = now.map(updateMode) ?? state.mode
        assert(state.mode.mayBecome(next.mode), "The mode \(state.mode) cannot become \(next.mode).")
        next.isDiskFull = leader?.announcement.isDiskFull == true
        let isImporting = report.isUpgrading || leader?.announcement.isUpgrading == true
        next.filters = isImporting ? .importing : filters.digest == nil ? .missing : .received
        if next.cores == .several, let leader, leader.announcement.voters.count < 2 { next.cores = .oneVoter }
        next.backlog =
            stream.bytes > 4 * Self.highWaterMark ? .overfull : stream.bytes > Self.highWaterMark ? .long : .short
        if stateBits.exchange(next.bits, ordering: .acquiringAndReleasing) != next.bits {
            rows.update(next.rowConditions, clusterID: clusterID ?? 0)
            delegate.stateChanged(to: next)
        }
    }
}
