/// Runs the ``SenderPlanner`` and the ``LeasePlanner`` on the leader, from the nodes' reports. Confined to the queues' thread;
/// one for each period of leading.
struct LeaseManager {
    /// What one step knows of the cluster.
    struct Cluster {
        /// Of all nodes that are up, with this one.
        let reports: [String: QueueReport]
        /// Whether this node has run long enough to take silence for a node that is down.
        let hasHeardAll: Bool
        /// This node's, by their current streams.
        let queues: [StreamName: ActionQueue]
        let leader: String
    }

    /// Milliseconds after which a division that has had no effect is repeated.
    private static let divisionTimeout: Int64 = 2000

    private let log: SharedRowLog
    /// Milliseconds after which a holder that cannot send loses its lease.
    private let senderTimeout: Int64
    private var planner = LeasePlanner()
    /// By the queue's key, like the next.
    private var senders: [UInt64: SenderPlanner] = [:]
    private var divisions: [UInt64: (epoch: UInt64, at: Int64)] = [:]
    /// By the lease's key, since when the holder has been unable to send.
    private var unableSince: [UInt64: Int64] = [:]

    init(_ log: SharedRowLog, senderTimeout: Int64) {
        self.log = log
        self.senderTimeout = senderTimeout
    }

    mutating func step(_ contents: LogContents, in cluster: Cluster, now: Int64) {
        let cores = cluster.reports.filter(\.value.isReady).sorted { $0.key < $1.key }
        let draining = Set(cores.filter(\.value.isDraining).map(\.key))
        let spared = draining.union(cores.filter(\.value.isCatchingUp).map(\.key))
        let knownUnable = exchange(&unableSince, with: [:])
        let knownSenders = exchange(&senders, with: [:])
        divisions = divisions.filter { now - $0.value.at < Self.divisionTimeout }
        let batch = RowLogBatch()
        var all: [LeasePlanner.Queue] = []
        for entry in contents.catalog.entries where entry.removedAt == nil && entry.action.isEnabled {
            let stream = entry.action.stream(in: contents.catalog.clusterID)
            let candidates = cores.filter { $0.value.queues[stream]?.isRunning == true }.map(\.key)
            var leases = entry.leases.indices.map { partition in
                lease(partition, of: entry, stream, candidates, cluster, knownUnable, now)
            }
            if cluster.queues[stream]?.followsLeader == true { leases[0].pinnedTo = cluster.leader }
            if let queue = divisible(leases, stream, contents.streams[entry.key] ?? [], cluster) {
                senders[entry.key] = knownSenders[entry.key]
                switch senders[entry.key, default: SenderPlanner()].plan(queue, sparing: spared, now: now) {
                case .place(let cores): for (index, core) in cores.enumerated() { leases[index].pinnedTo = core }
                case .divide(let cores):
                    divide(entry, among: cores, batch, now)
                    for index in leases.indices { leases[index].pinnedTo = cores[0] }
                }
            }
            all += leases
        }
        for step in planner.plan(all, leader: cluster.leader, draining: draining, now: now) {
            switch step {
            case .move(let key, let epoch, let core):
                ControlRecord.move(key: key, epoch: epoch, to: core).append(to: batch)
            case .grant(let key, let epoch, let core):
                ControlRecord.grant(key: key, epoch: epoch, to: core).append(to: batch)
            }
        }
        log.submit(batch)
    }

    private mutating func lease(
        _ partition: Int, of entry: QueueCatalog.Entry, _ stream: StreamName, _ candidates: [String],
        _ cluster: Cluster, _ knownUnable: [UInt64: Int64], _ now: Int64
    ) -> LeasePlanner.Queue {
        var lease = LeasePlanner.Queue(key: entry.key(ofPartition: partition))
        lease.epoch = entry.leases[partition].epoch
        lease.holder = entry.leases[partition].holder
        lease.successor = entry.leases[partition].successor
        lease.candidates = candidates
        guard let holder = lease.holder else { return lease }
        let health = cluster.reports[holder]?.queues[stream]?.health
        lease.isBusy = health?.isBusy == true
        lease.isUnreachable = health?.isUnreachable == true
        guard !candidates.contains(holder) else { return lease }
        let since = knownUnable[lease.key] ?? now
        unableSince[lease.key] = since
        lease.isAbandoned = cluster.hasHeardAll && cluster.reports[holder] == nil || now - since >= senderTimeout
        return lease
    }

    /// Nil for a queue that has one partition and keeps it.
    private func divisible(
        _ leases: [LeasePlanner.Queue], _ stream: StreamName, _ streams: [RowStream], _ cluster: Cluster
    ) -> SenderPlanner.Queue? {
        // A leader that does not run this version of the action keeps the number of partitions.
        let reader = cluster.queues[stream].flatMap { $0.action.isUnavailable ? nil : $0.reader }
        let policy = reader?.senderPolicy ?? SenderPolicy(maxSenders: leases.count)
        guard leases.count > 1 || policy.maxSenders > 1 else { return nil }
        var queue = SenderPlanner.Queue(leases: leases, policy: policy)
        let ends = log.store.withStore { $0.ends(of: streams.map(\.id)) } ?? [:]
        queue.rows = streams.size(in: log).rows
        queue.removedRows = Int(ends.values.reduce(0, +)) - queue.rows
        let senders = leases.compactMap(\.holder).compactMap { holder in
            cluster.reports[holder]?.queues[stream]?.health.map { (name: holder, health: $0) }
        }
        let connected = senders.map(\.health).filter { $0.connection == .connected }
        queue.needsOneSender = senders.contains(where: \.health.needsOneSender)
        queue.isDelivering = connected.contains { $0.limiter != .pause && $0.limiter != .breaker }
        if !connected.isEmpty { queue.failing = Set(senders.filter { $0.health.faultPause != nil }.map(\.name)) }
        return queue
    }

    private mutating func divide(_ entry: QueueCatalog.Entry, among cores: [String], _ batch: RowLogBatch, _ now: Int64)
    {
        let epoch = entry.leases[0].epoch
        guard divisions[entry.key]?.epoch != epoch else { return }
        divisions[entry.key] = (epoch, now)
        ControlRecord.divide(key: entry.key, epoch: epoch, among: cores).append(to: batch)
    }
}
