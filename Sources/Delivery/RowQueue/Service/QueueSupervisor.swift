import Problems

/// Gives one queue's worker the lease that the node's situation calls for, and moves its local rows when they belong in the
/// shared log. Confined to the queues' thread. [ADR-0037]
final class QueueSupervisor {
    private enum Access {
        case none
        /// It is not known yet whether the shared log has older rows for this node to send.
        case undecided
        case granted(QueueLease.Sources.Shared)
    }

    /// Milliseconds after which the local rows go ahead of an undecided access.
    private static let maxUndecided: Int64 = 5000
    /// Milliseconds for which the shared pause may differ from the node's, since it hears of its own change late.
    private static let pauseDelay: Int64 = 2000
    /// Milliseconds for which the last count of the shared rows applies while no core reports one.
    private static let maxUncounted: Int64 = 5000

    let queue: ActionQueue
    private let node: String
    private(set) var lease: QueueLease?
    private var reader: (any QueueReader)?
    private var mover: RowMover?
    private var checkIn: (number: UInt64, access: QueueLease.Sources.Shared)?
    /// The check-in that follows the removals of the last lease before the quorum ends.
    private var lastCheckIn: UInt64 = 0
    private var undecidedSince: Int64?
    /// By partition.
    private var passedEpochs: [Int: UInt64] = [:]
    /// Why the last sender could not deliver the replicated rows, until the next one has tried.
    private var outage: Problem?
    private var sharedPause: (value: Bool?, since: Int64)?
    private var fill = SharedFill()
    private var uncountedSince: Int64?
    /// The queue's key in the shared catalog, which outlasts edits.
    private var catalogKey: UInt64?

    init(_ queue: ActionQueue, node: String) {
        self.queue = queue
        self.node = node
    }

    /// Whether the next pass may find something to do although nothing has happened.
    var isWaiting: Bool { undecidedSince != nil || checkIn != nil }
    var isMoving: Bool { mover?.isStalled == false }
    var sharedKey: UInt64? { lease?.sources.shared?.key }

    func isSender(_ shared: SharedQueues) -> Bool { sharedKey != nil || shared.control.checkedIn < lastCheckIn }

    /// - Parameter isQuorumEnding: a row that is sent from here on could not be removed, and would be sent again.
    func step(_ shared: SharedQueues, isStopping: Bool, isQuorumEnding: Bool, now: Int64) {
        let current = queue.reader
        if !isQuorumEnding {
            lastCheckIn = 0
        } else if sharedKey != nil, lease?.isReleased == true {
            lastCheckIn = shared.requestCheckIn()
        }
        if lease?.isReleased == true || current !== reader { lease = nil }
        reader = current
        let binding = queue.binding
        let access = access(binding, shared)
        let isShared = binding.entry.action.replicates && queue.belongsInSharedLog && binding.entry.removedAt == nil
        let isMovable = isShared && !queue.isFallingBack && !isStopping
        var wanted = QueueLease.Sources(hasLocal: !isShared || queue.isFallingBack)
        if case .granted(let granted) = access, !isStopping, !isQuorumEnding { wanted.shared = granted }
        if isStopping, binding.entry.action.replicates, queue.view.sharedRows ?? 0 > 0 { wanted.hasLocal = false }
        var isUndecided = false
        if case .undecided = access, !isStopping {
            undecidedSince = undecidedSince ?? now
            isUndecided = now - (undecidedSince ?? now) < Self.maxUndecided
        } else {
            undecidedSince = nil
        }
        if let lease {
            let leases = shared.entry(of: binding.sharedStream)?.leases ?? []
            lease.isHandedOver =
                queue.logs.shared.conditions.contains(.served)
                && leases.contains { $0.holder == node && $0.successor != nil }
            if lease.sources != wanted || reader?.isSending != true { lease.revoke() }
        } else if let reader, reader.isSending, !isUndecided, isCheckedIn(for: wanted.shared, shared) {
            let offered = QueueLease(wanted, of: queue)
            if reader.accept(offered) { lease = offered }
        }
        if renewLease(shared, now: now) || wanted.shared == nil || reader?.isSending != true { checkIn = nil }
        passOnLeases(binding, shared)
        if !isMovable || lease?.hasLocal == true || mover?.isFinished == true { mover = nil }
        if mover == nil, isMovable, lease?.hasLocal != true, queue.flags.contains(.hasLocalRows) {
            mover = RowMover(queue)
        }
    }

    /// An expired lease is renewed once a check-in has shown that it is still this node's.
    /// - Returns: whether there is a lease that needs no check-in.
    private func renewLease(_ shared: SharedQueues, now: Int64) -> Bool {
        guard let lease else { return false }
        let isContested = sharedKey != nil && queue.logs.shared.conditions.isSuperset(of: [.replicated, .hasPeers])
        if isContested, lease.isExpired {
            guard !lease.isRevoked else { return true }
            guard isCheckedIn(for: lease.sources.shared, shared) else { return false }
        }
        lease.renew(until: isContested ? now + PeerReports.maxPause : .max)
        return true
    }

    /// - Returns: milliseconds after which to be called again.
    func pump(_ shared: SharedQueues) -> Int64? {
        assert(mover == nil || lease?.hasLocal != true, "Local rows are not sent and moved at the same time.")
        var delay = mover?.step()
        if mover?.isFinished == true { queue.noteChange() }
        guard let lease, !lease.isReleased else { return delay }
        // A pause applies to the rows that follow it in the log.
        if let key = sharedKey, !lease.isRevoked, !shared.isBehind, lease.sources.shared?.opening == shared.opening {
            lease.scanner.offer(shared: shared.contents.streams[key] ?? [], ends: shared.ends)
        }
        let wasStopped = lease.scanner.isStopped
        if let next = reader?.pump() { delay = min(delay ?? next, next) }
        if lease.scanner.isStopped != wasStopped { queue.noteChange() }
        return delay
    }

    /// See ``QueueView/sharedStreamIDs``.
    func streamIDs(in shared: SharedQueues) -> [UInt64] {
        guard shared.isReadable else { return [] }
        catalogKey = queue.isRemoved ? nil : shared.entry(of: queue.binding.sharedStream)?.key ?? catalogKey
        return catalogKey.flatMap { shared.contents.streams[$0] }?.map(\.id) ?? []
    }

    /// Cores report a queue by its action's version, so after an edit there is no count until the shared catalog, the
    /// leader and this node have the same one. The rows exist all the same.
    func carrySharedSize(into view: inout QueueView, now: Int64) {
        guard view.sharedRows == nil, !queue.isRemoved else { return uncountedSince = nil }
        let since = uncountedSince ?? now
        uncountedSince = since
        guard now - since < Self.maxUncounted, case let last = queue.view, last.sharedRows ?? 0 > 0 else { return }
        view.sharedRows = last.sharedRows
        view.sharedBytes = last.sharedBytes
    }

    /// Tells the node's publishers how full the replicated rows make the buffer.
    func updateFill(_ view: QueueView) {
        if queue.binding.entry.action.replicates, queue.belongsInSharedLog, !queue.isFallingBack {
            // The sender's own publishers wait for its inbox.
            fill.update(
                bytes: view.sharedRows == nil ? nil : view.sharedBytes, maxBytes: queue.reader?.maxBytes ?? .max,
                isSenderFull: sharedKey == nil ? view.remote?.isFull : false)
        } else {
            // New rows go to the node's own buffer.
            fill = SharedFill()
        }
        if case let isFull = fill.isFull || view.remote?.isFull == true, isFull != queue.isFullElsewhere {
            queue.set(.fullElsewhere, isFull)
            queue.fullQueues.noteChange()
        }
        queue.set(.overfull, fill.isOverfull)
    }

    /// Those of the node's worker, and of the senders'.
    func alarms() -> [Problem] {
        let known = outage.take()
        guard let reader, reader.isSending, !queue.isRemoved else { return [] }
        let view = queue.view
        let health = reader.health
        let isDivided = view.senders.count > 1
        var own = Problem.all(for: health, of: reader.sinkID, on: isDivided ? node : nil)
        // The rules' alarm has the cause, and the receiver may be up.
        if queue.action.isUnavailable { own.removeAll { $0.id.kind == Alarms.actions.down.kind } }
        let remote = view.senders.flatMap { sender in
            view.health[sender].map { Problem.all(for: $0, of: reader.sinkID, on: sender) } ?? []
        }
        if view.sharedRows ?? 0 > 0 {
            let connection = (sharedKey == nil ? view.remote : health)?.connection ?? .connecting
            outage =
                connection == .connecting
                ? known : (sharedKey == nil ? remote : own).first { $0.id.kind == Alarms.actions.down.kind }
        }
        return Dictionary(grouping: own + remote + (outage.map { [$0] } ?? []), by: \.id.kind).map { kind, alarms in
            // Each sender counts only its own rows.
            let causes = isDivided ? Set(alarms.map(\.cause)).sorted() : [alarms[0].cause]
            return Problem(kind, ofAction: reader.sinkID, cause: causes.joined(separator: "; "))
        }
    }

    private func access(_ binding: ActionQueue.Binding, _ shared: SharedQueues) -> Access {
        let log = queue.logs.shared
        let conditions = log.conditions
        let action = binding.entry.action
        guard action.isShareable, !action.isUnavailable, binding.entry.removedAt == nil, log.isConnected else {
            return .none
        }
        let isAlone = !conditions.contains(.replicated)
        let unknown = isAlone && !conditions.contains(.refusing) ? Access.undecided : .none
        guard conditions.contains(.served) else { return unknown }
        guard !isAlone || shared.isLeading && shared.hasData else { return .none }
        guard let opening = shared.opening, shared.isReadable, !shared.awaitsAdoption,
            let entry = shared.entry(of: binding.sharedStream),
            // The cluster may be at a later version of the action than this node.
            entry.removedAt == nil, entry.action.stream(in: shared.catalog.clusterID) == binding.sharedStream
        else { return unknown }
        let epochs = entry.leases.map { isAlone || $0.holder == node && $0.successor == nil ? $0.epoch : nil }
        guard isAlone || log.mayHoldLease, epochs.contains(where: { $0 != nil }) else { return .none }
        return .granted(.init(key: entry.key, epochs: epochs, opening: opening, releasedOrigin: entry.releasedOrigin))
    }

    /// The only core of a cluster needs no lease.
    func holders(of entry: QueueCatalog.Entry, _ shared: SharedQueues) -> [String] {
        guard queue.logs.shared.conditions.contains(.replicated) else { return shared.isLeading ? [node] : [] }
        var seen: Set<String> = []
        return entry.leases.compactMap(\.holder).filter { seen.insert($0).inserted }
    }

    /// A lease begins when this core's copy has the last holder's removals, and any later lease.
    private func isCheckedIn(for access: QueueLease.Sources.Shared?, _ shared: SharedQueues) -> Bool {
        guard let access else { return true }
        if checkIn?.access != access { checkIn = (shared.requestCheckIn(), access) }
        return shared.control.checkedIn >= checkIn?.number ?? .max && !shared.isBehind
    }

    private func passOnLeases(_ binding: ActionQueue.Binding, _ shared: SharedQueues) {
        guard shared.isReadable, let entry = shared.entry(of: binding.sharedStream) else { return }
        let held = lease?.sources.shared?.epochs
        let isAlone = held != nil && entry.leases.count > 1 && !queue.logs.shared.conditions.contains(.replicated)
        for (partition, lease) in entry.leases.enumerated() {
            // The worker may still be sending the partition's rows, unless its lease names that partition as another's.
            let isFree = held.map { $0.count == entry.leases.count && $0[partition] == nil } ?? true
            var successor = lease.holder == node && isFree ? lease.successor : nil
            // The only core sends all rows, so a core that joins must get its partitions from this one.
            if isAlone, lease.holder != node || lease.successor != nil { successor = node }
            guard let successor, passedEpochs.updateValue(lease.epoch, forKey: partition) != lease.epoch else {
                continue
            }
            let batch = RowLogBatch()
            ControlRecord.grant(key: entry.key(ofPartition: partition), epoch: lease.epoch, to: successor).append(
                to: batch)
            queue.logs.shared.submit(batch)
        }
    }

    /// - Parameter shared: what the shared catalog says; nil if no operator has said anything there.
    /// - Returns: the pause that the node is to take over, or with nil in the catalog, to submit.
    func pauseToSynchronize(with shared: Bool?, now: Int64) -> Bool? {
        let isNews = sharedPause.map { $0.value != shared } ?? true
        if isNews || queue.hasPendingPause || queue.isPaused == shared ?? false { sharedPause = (shared, now) }
        guard !queue.hasPendingPause, queue.isPaused != shared ?? false,
            isNews || now - (sharedPause?.since ?? now) >= Self.pauseDelay
        else { return nil }
        sharedPause = (shared, now)
        return shared ?? true
    }
}
