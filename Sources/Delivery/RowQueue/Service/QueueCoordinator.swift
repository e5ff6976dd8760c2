import Buffers
import Problems

/// What the queues' thread owns. It follows the shared log and the other nodes, supervises each queue, and does the disk
/// reads for the workers. [ADR-0037]
final class QueueCoordinator {
    /// What it tells other threads after each pass.
    struct Summary: Equatable {
        var alarms: Set<Problem> = []
        /// By id, the rows of removed actions.
        var parkedRows: [String: Int] = [:]
        /// It holds a lease that another core could take, or is moving rows.
        var hasWorkToHandOver = false
        /// The other cores that are served and not draining.
        var stayingCores = 0
        /// Some replicated rows are queued, and have a sender.
        var isDelivering = false
        /// Some node sends replicated rows, or their removal is not committed.
        var hasSenders = false
    }

    /// Milliseconds between passes while there are peers, or something is awaited.
    private static let tickInterval: Int64 = 250
    private static let sweepInterval: Int64 = 60_000
    /// Milliseconds for which rows may be on their way into the shared log without an alarm. After a join or a restart
    /// they wait for an election.
    private static let moveGrace: Int64 = 5000
    private static let announcementTimeout: Int64 = 5000

    let shared: SharedQueues
    private let name: String
    private let logs: RowLogs
    private let registry: QueueRegistry
    private let announcer: Announcer
    private let budget: QueueBudget
    private let startedAt: Int64
    private var supervisors: [QueueSupervisor] = []
    private var indexes: (byQueue: [ObjectIdentifier: Int], bySharedKey: [UInt64: Int]) = ([:], [:])
    /// By index, when a supervisor wants to be pumped.
    private var due: [Int: Int64] = [:]
    private var peers: PeerReports
    private var leading: (keeper: SharedLogKeeper, leases: LeaseManager)?
    private var nextPass: Int64 = 0
    private var nextSweep: Int64
    private var nextMeasurement: Int64 = 0
    /// The ``FullQueues/version`` at the last measurement. A queue that has filled leaves the others less.
    private var measuredVersion = 0
    private var unreplicatedSince: Int64?
    private var unannouncedSince: Int64?

    init(name: String, logs: RowLogs, registry: QueueRegistry, announcer: Announcer, budget: QueueBudget) {
        self.name = name
        self.logs = logs
        self.registry = registry
        self.announcer = announcer
        self.budget = budget
        shared = SharedQueues(logs.shared, run: logs.runtime.random())
        peers = PeerReports(name: name, timeout: logs.timeouts.sender)
        startedAt = logs.runtime.now
        nextSweep = startedAt + Self.sweepInterval
    }

    /// Does what is due.
    /// - Returns: the summary if it has made a pass, and the milliseconds for which the thread may sleep.
    func poll(_ work: WorkSignal.Work, isDraining: () -> Bool, isStopping: Bool, endsQuorum: Bool) -> (
        summary: Summary?, delay: Int64
    ) {
        let now = logs.runtime.now
        let events = logs.shared.takeEvents()
        var (isChanged, grown) = shared.absorb(events)
        for report in events.reports {
            if report.withUnsafeBytes({ peers.receive($0, cluster: logs.shared.clusterID, now: now) }) {
                isChanged = true
            }
        }
        var summary: Summary?
        if work.isChanged || isChanged || now >= nextPass {
            summary = pass(isDraining: isDraining(), isStopping: isStopping, endsQuorum: endsQuorum, now: now)
            grown = []
        }
        if case let version = logs.fullQueues.version, version != measuredVersion || now >= nextMeasurement {
            measuredVersion = version
            nextMeasurement = now + QueueBudget.interval
            budget.update(registry.queues, peers: peers.reports.values.map(\.budget))
        }
        for index in work.queues.compactMap({ indexes.byQueue[$0] }) + grown.compactMap({ indexes.bySharedKey[$0] }) {
            due[index] = now
        }
        for index in due.filter({ $0.value <= now }).keys.sorted() {
            due[index] = supervisors[index].pump(shared).map { now + $0 }
        }
        let retry = shared.isBehind ? now + (shared.isReadable || shared.result == nil ? 1 : 100) : .max
        return (summary, min(nextPass, nextMeasurement, retry, due.values.min() ?? .max) - now)
    }

    private func pass(isDraining: Bool, isStopping: Bool, endsQuorum: Bool, now: Int64) -> Summary {
        let conditions = logs.shared.conditions
        announce(now: now)
        updateSupervisors()
        peers.expire(now: now)
        var reports = peers.reports
        reports[name] = report(isDraining: isDraining)
        reports[name]?.endsQuorum = endsQuorum
        let isQuorumEnding = reports.values.contains(where: \.endsQuorum)
        var summary = Summary()
        for supervisor in supervisors {
            updateView(of: supervisor, reports, now: now)
            supervisor.step(shared, isStopping: isStopping, isQuorumEnding: isQuorumEnding, now: now)
            summary.alarms.formUnion(supervisor.alarms())
        }
        shared.sendCheckIn(now: now)
        indexes.bySharedKey = Dictionary(
            supervisors.enumerated().compactMap { index, one in one.sharedKey.map { ($0, index) } }
        ) { $1 }
        due = Dictionary(uniqueKeysWithValues: supervisors.indices.map { ($0, now) })
        lead(reports, now: now)
        for (node, report) in reports where node != name && !report.incompleteRules.isEmpty {
            summary.alarms.insert(Alarms.rules.incompleteOnPeer((node: node, cause: report.incompleteRules)))
        }
        let hasPeers = conditions.contains(.hasPeers)
        if hasPeers, let own = reports[name],
            let message = peers.message(for: own, cluster: logs.shared.clusterID, now: now)
        {
            logs.shared.broadcast(report: message)
        }
        if now >= nextSweep { sweep(now: now) }
        summary.parkedRows = source(among: reports)?.removed ?? [:]
        for report in reports.values { summary.parkedRows.merge(report.ownRemoved, uniquingKeysWith: +) }
        for (action, rows) in summary.parkedRows {
            let isSpread = reports.contains { $0 != name && $1.ownRemoved[action] != nil }
            summary.alarms.insert(.removed(action, rows: rows, isOnOtherNodes: isSpread))
        }
        if hasUnreplicatedRows(now: now) { summary.alarms.insert(Alarms.actions.rowsNotReplicated(())) }
        summary.stayingCores = reports.count { $0 != name && $1.isReady && !$1.isDraining }
        summary.isDelivering = supervisors.lazy.map(\.queue).contains {
            $0.view.sharedRows ?? 0 > 0 && !$0.view.senders.isEmpty && !$0.isPaused
        }
        summary.hasSenders = reports.values.contains { $0.queues.values.contains { $0.health != nil } }
        let canHandOver = summary.stayingCores > 0
        summary.hasWorkToHandOver = supervisors.contains {
            $0.isMoving || canHandOver && $0.sharedKey != nil && !($0.queue.followsLeader && shared.isLeading)
        }
        // No event reports the removal of replicated rows, and only a pass counts them.
        let hasSharedRows = supervisors.contains { $0.queue.view.sharedRows ?? 0 > 0 }
        let isTicking =
            hasPeers || hasSharedRows || shared.awaitsCheckIn || leading?.keeper.awaitsAdoption == true
            || unannouncedSince != nil || supervisors.contains(where: \.isWaiting)
        nextPass = isTicking ? now + Self.tickInterval : nextSweep
        return summary
    }

    private func announce(now: Int64) {
        let conditions = logs.shared.conditions
        announcer.update(isWanted: conditions.contains(.hasPeers) || shared.hasData)
        guard logs.isAnnounced, conditions.contains(.served), shared.isReadable, !hasOwnRules else {
            return unannouncedSince = nil
        }
        unannouncedSince = unannouncedSince ?? now
        guard now - (unannouncedSince ?? now) >= Self.announcementTimeout else { return }
        unannouncedSince = now
        announcer.repeatLatest()
    }

    private var hasOwnRules: Bool { announcer.latest.map(shared.catalog.includes) ?? (shared.catalog.generation > 0) }

    private func updateSupervisors() {
        registry.releaseRemoved()
        supervisors = registry.queues.map { queue in
            indexes.byQueue[ObjectIdentifier(queue)].map { supervisors[$0] } ?? QueueSupervisor(queue, node: name)
        }
        indexes.byQueue = Dictionary(
            uniqueKeysWithValues: supervisors.enumerated().map { (ObjectIdentifier($1.queue), $0) })
    }

    private func lead(_ reports: [String: QueueReport], now: Int64) {
        guard shared.isLeading else { return leading = nil }
        guard shared.result == .complete, shared.hasData, hasOwnRules else { return }
        var duties =
            leading.take() ?? (
                SharedLogKeeper(logs.shared, now: now), LeaseManager(logs.shared, senderTimeout: peers.timeout)
            )
        duties.keeper.step(shared, now: now, wall: logs.runtime.read().wall)
        if logs.shared.conditions.isSuperset(of: [.replicated, .served]) {
            let queues = supervisors.map(\.queue).filter { !$0.isRemoved }.map { ($0.binding.sharedStream, $0) }
            let cluster = LeaseManager.Cluster(
                reports: reports, hasHeardAll: now - startedAt >= peers.timeout,
                queues: Dictionary(queues) { $1 }, leader: name)
            duties.leases.step(shared.contents, in: cluster, now: now)
        }
        leading = duties
    }

    private func sweep(now: Int64) {
        nextSweep = now + Self.sweepInterval
        logs.streams.sweep()
        shared.forgetDropped()
    }

    // MARK: Reports

    private func report(isDraining: Bool) -> QueueReport {
        var report = QueueReport(isLeading: shared.isLeading, isDraining: isDraining)
        report.incompleteRules = announcer.incompleteRules
        report.budget = budget.report
        report.ownRemoved = registry.contents.parkedRows(in: logs.local)
        guard logs.shared.conditions.contains(.hasPeers) || shared.hasData else { return report }
        report.isCatchingUp = logs.shared.conditions.contains(.catchingUp)
        report.isReady =
            shared.isReadable && logs.shared.conditions.contains(.served) && logs.shared.mayHoldLease
            && !supervisors.contains { $0.lease?.scanner.isUnreadable == true }
        for supervisor in supervisors {
            let binding = supervisor.queue.binding
            guard binding.entry.removedAt == nil else { continue }
            let reader = supervisor.queue.reader
            let isRunning = reader?.isSending == true && !binding.entry.action.isUnavailable
            var queue = QueueReport.Queue(isRunning: isRunning, ownRows: supervisor.queue.ownRows)
            if shared.isReadable, let entry = shared.entry(of: binding.sharedStream) {
                let size = shared.contents.streams[entry.key]?.size(in: logs.shared) ?? (rows: 0, bytes: 0)
                queue.shared = .init(
                    rows: size.rows, bytes: size.bytes, isPaused: entry.isPaused,
                    holders: supervisor.holders(of: entry, shared))
            }
            if supervisor.isSender(shared) { queue.health = reader?.health }
            queue.health?.needsOneSender = supervisor.lease?.scanner.needsOneSender() == true
            if binding.entry.action.isShareable || queue.ownRows > 0 { report.queues[binding.sharedStream] = queue }
        }
        report.removed = shared.contents.parkedRows(in: logs.shared)
        return report
    }

    /// A core has its own copy of the shared log. A replicant hears of it from the leader.
    private func source(among reports: [String: QueueReport]) -> QueueReport? {
        shared.isReadable ? reports[name] : reports.values.first { $0.isLeading && $0.isReady }
    }

    private func updateView(of supervisor: QueueSupervisor, _ reports: [String: QueueReport], now: Int64) {
        let queue = supervisor.queue
        let binding = queue.binding
        let stream = binding.sharedStream
        var view = QueueView(
            sharedStreamIDs: supervisor.streamIDs(in: shared),
            peerRows: reports.reduce(0) { $0 + ($1.key == name ? 0 : $1.value.queues[stream]?.ownRows ?? 0) })
        let conditions = logs.shared.conditions
        let isAttended = reports.values.contains { $0.isReady && $0.queues[stream]?.isRunning == true }
        queue.isSentByOthers = binding.entry.action.isUnavailable && isAttended
        if let known = source(among: reports)?.queues[stream]?.shared {
            queue.noteListed(stream)
            view.sharedRows = known.rows
            view.sharedBytes = known.bytes
            if isAttended, binding.entry.action.replicates || known.rows > 0 { view.senders = known.holders }
            if !isAttended, shared.isLeading { view.unattendedRows = known.rows }
            let isFull = known.bytes > queue.reader?.maxBytes ?? .max
            queue.set(.unattended, !isAttended && isFull && conditions.contains(.served))
            queue.set(.hasSharedRows, known.rows > 0 && shared.opening == nil)
            if binding.entry.action.replicates || known.rows > 0,
                let isPaused = supervisor.pauseToSynchronize(with: known.isPaused, now: now)
            {
                if known.isPaused == nil { queue.submitPause(isPaused) } else { registry.setPaused(isPaused, queue) }
            }
        } else if shared.isLeading {
            queue.set(.hasSharedRows, false)
        } else if !conditions.contains(.hasPeers) {
            // The store has closed, as it does before the sinks drain.
            view.sharedRows = queue.view.sharedRows
        }
        for sender in view.senders where sender != name {
            view.health[sender] = reports[sender]?.queues[stream]?.health
        }
        supervisor.updateFill(view)
        supervisor.carrySharedSize(into: &view, now: now)
        queue.view = view
    }

    // MARK: Alarms

    private func hasUnreplicatedRows(now: Int64) -> Bool {
        let conditions = logs.shared.conditions
        let isUnreplicated =
            conditions.contains(.replicated)
            && supervisors.contains { supervisor in
                let entry = supervisor.queue.binding.entry
                return entry.action.replicates && entry.removedAt == nil
                    && (supervisor.queue.flags.contains(.hasLocalRows) || supervisor.isMoving)
            }
        let since = conditions.contains(.refusing) ? now - Self.moveGrace : unreplicatedSince ?? now
        unreplicatedSince = isUnreplicated ? since : nil
        return unreplicatedSince.map { now - $0 >= Self.moveGrace } ?? false
    }
}
