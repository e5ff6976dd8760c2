import Access
import Buffers
import Logging
import Replication
import RowQueue
import Sessions
import Storage
import Synchronization

/// What a node stores: its own WAL, and its part in the session log, whose events it passes to the shards.
///
/// `@unchecked Sendable`: `service`, `store`, `unrouted`, `journaled`, `links`, `retainedSync` and the shards are set before the threads start;
/// `inbox` belongs to whoever holds the log client's lock; the rest is thread-safe.
final class PersistentNode: SessionLogDelegate, @unchecked Sendable {
    /// Nil for a node that stores nothing.
    let service: SessionService?
    private(set) var store: DurableStore?
    /// Nil without a WAL.
    private(set) var unrouted: UnroutedQueue?
    private(set) var journaled = RowJournal.Recovered()
    private(set) var shards: [PersistentShard] = []
    let presence = PresenceBacklog()
    /// These two are nil for a node without a mesh.
    weak var links: NodeLinks?
    var retainedSync: RetainedSync?
    /// A retained message of another node could not be stored here.
    let missesRetained = Atomic<Bool>(false)
    /// See ``ClusterFitness/hasBrokenLinks``.
    let hasBrokenLinks = Atomic<Bool>(false)

    private let services: NodeServices
    private let logAlarms: SessionLogAlarms
    private let storageAlarms: (wal: StorageAlarms, sessions: StorageAlarms)
    private var mailboxes: [Mailbox] = []
    private let inbox = Outbox()
    private let hasDropListeners = Atomic<Bool>(false)
    private let memoryLimit: Atomic<Int>
    private let isReplicant: Bool
    /// The WAL has the time of a retained sync.
    private let hasSyncRecord = Atomic(false)

    init(_ services: NodeServices, options: NodeOptions, rows: SharedRowLog, alarms: AlarmTable) {
        self.services = services
        memoryLimit = Atomic(options.mqtt.totalQueueBytes)
        isReplicant = options.isReplicant
        logAlarms = SessionLogAlarms(alarms, node: services.name)
        let wal = StorageAlarms(alarms, services.logger)
        storageAlarms = (wal, StorageAlarms(alarms, services.logger, beside: wal))
        service = (options.sessionDirectory ?? options.storage.map { $0.directory + "/sessions" }).map { directory in
            SessionService(
                name: services.name, directory: directory, durability: options.storage?.durability ?? .none,
                commitWindow: options.commitWindow, timeouts: options.timeouts,
                files: options.storage?.files ?? SystemFiles(),
                hasThreads: options.storage?.hasThreads ?? true,
                rows: rows, runtime: services.runtime, logger: services.logger)
        }
        service?.delegate = self
    }

    var router: Router { services.router }
    var registry: ClientRegistry { services.registry }
    var delayed: DelayedStore { services.delayed }
    var access: AccessControl? { services.access }
    /// One of the node's two stores has found the disk full.
    var isDiskFull: Bool { storageAlarms.wal.isDiskFull }
    var acceptsClients: Bool { services.conditions.state.admission == .accept }
    var isStartingUp: Bool { services.conditions.isStartingUp }
    var isUnfit: Bool { services.conditions.holds(.unfit) }

    /// Opens the node's own WAL, if there is one, and restores the retained messages. Before the shards' threads start.
    func open(_ shards: [PersistentShard], storage: StorageOptions?) throws(StorageError) {
        (self.shards, mailboxes) = (shards, shards.map(\.scheduler.mailbox))
        guard let storage else { return }
        var settings = StoreOptions(directory: storage.directory)
        settings.log.durability = storage.durability
        settings.log.hasThreads = storage.hasThreads
        settings.log.fit(diskBytes: storage.files.diskBytes(storage.directory))
        settings.log.onEvent = { [alarms = storageAlarms.wal] in alarms.tell($0) }
        let (store, report) = try DurableStore.open(settings, files: storage.files)
        self.store = store
        self.report(report.findings)
        let unrouted = UnroutedQueue(store)
        self.unrouted = unrouted
        for shard in shards { shard.open(store, unrouted: unrouted) }
        service?.client.follow(wal: store.log)
        let now = services.runtime.read().wall
        journaled = try RowJournal.recover(from: store, now: now)
        for end in try UnconfirmedEvents.recover(from: store, for: shards.map(\.roles.presence.unconfirmed), now: now) {
            presence.append(end, epoch: nil, owner: nil, shard: 0)
        }
        if isReplicant, let syncedAt = try RetainedTables.lastSync(in: store) {
            hasSyncRecord.store(true, ordering: .relaxed)
            if try RetainedTables.dropOutdated(from: store, syncedAt: syncedAt, now: now) {
                retainedSync?.requireSync()
            }
        }
        try RetainedTables.restore(services.retained, from: store, now: now, logger: services.logger)
        if services.retained.count > 0 { retainedSync?.noteRestored() }
    }

    /// Takes part in the session log, and imports the sessions that an earlier version left in the WAL.
    func startSessionLog(_ options: NodeOptions) throws(StorageError) {
        guard let service else { return }
        for source in store.map(options.importSources) ?? [] { service.imports.add(source) }
        try service.start()
    }

    func close() {
        service?.stop()
        store.take()?.close()
    }

    /// Call it twice a second.
    func timerTick(now: Int64) {
        storageAlarms.wal.timerTick()
        guard let client = service?.client else { return }
        client.checkTimeouts()
        logAlarms.update(client.state, now: now)
    }

    /// Only a restart ends it.
    var hasFailed: Bool { store?.log.admission.contains(.failed) == true || service?.hasFailed == true }

    func setMemoryLimit(_ bytes: Int) { memoryLimit.store(bytes, ordering: .relaxed) }

    /// A replicant notes when it last had its cluster's retained messages.
    /// - Parameter wall: nil if it is in no cluster.
    func recordRetainedSync(at wall: Int64?) {
        guard isReplicant, let store else { return }
        hasSyncRecord.store(wall != nil, ordering: .relaxed)
        do throws(StorageError) { try RetainedTables.recordSync(at: wall, in: store) } catch {
            services.logger.warning("Cannot store the time of the last retained sync.", metadata: ["error": "\(error)"])
        }
    }

    /// Precedes the storing of other nodes' retained messages, which would otherwise pass for the replicant's own after a crash.
    func willReceiveRetained(at wall: Int64) {
        if !hasSyncRecord.load(ordering: .relaxed) { recordRetainedSync(at: wall) }
    }

    /// Each shard says in every tick whether its rules want dropped messages.
    @inline(__always)
    func noteDropListeners(_ areThere: Bool) {
        if hasDropListeners.load(ordering: .relaxed) != areThere {
            hasDropListeners.store(areThere, ordering: .relaxed)
        }
    }

    // MARK: SessionLogDelegate

    var shardCount: Int { mailboxes.count }
    var backlog: Int { mailboxes.reduce(0) { max($0, $1.backlog.load(ordering: .relaxed)) } }
    var lacksRetained: Bool { retainedSync?.isComplete == false || missesRetained.load(ordering: .relaxed) }
    /// The memory counts as full at three quarters of the budget, so that fed messages displace no others. One
    /// full queue takes half.
    var isMemoryFull: Bool { WaitingMemory.bytes > memoryLimit.load(ordering: .relaxed) / 4 * 3 }
    var wantsGroupMembers: Bool { router.strategy.isFixed }
    var wantsDroppedMessages: Bool { hasDropListeners.load(ordering: .relaxed) }

    func deliver(_ events: Bytes, to shard: Int, isUrgent: Bool) {
        inbox.append(events: events)
        if mailboxes[shard].post(inbox, isUrgent: isUrgent) { mailboxes[shard].wake() }
    }

    func setFilters(_ changes: [(key: FilterKey, isPresent: Bool)]) {
        // In parts, since publishers wait meanwhile.
        for start in stride(from: 0, to: changes.count, by: 256) { router.setStored(changes[start...].prefix(256)) }
    }

    func dropDelayedMessages() { delayed.removeAll() }
    func stateChanged(to state: SessionLogState) {
        retainedSync?.setServed(state.isServed)
        services.conditions.set([
            .discovering: state.entry == .discovering, .joining: state.entry == .joining,
            .cutOff: state.mode == .cutOff,
            .catchingUp: state.isCatchingUp, .noQuorum: state.isUnavailable,
            .noSpace: state.isDiskFull && state.hasPeers,
        ])
        for mailbox in mailboxes { mailbox.wake() }
    }

    func clusterChanged(hasLeft: Bool) {
        retainedSync?.requireSync()
        guard hasLeft else { return }
        // They could follow the cluster's later events.
        for clientID in presence.clientIDs { _ = presence.take(of: clientID, includesOpen: false) }
        // The node's own log would give them empty sessions.
        for shard in shards { shard.refuseWaitingConnects() }
    }

    func mergeRetained(_ change: Bytes) {
        let tables = store.map { RetainedTables(batch: $0.makeBatch()) }
        func persist(_ body: (RetainedTables) throws(StorageError) -> Void) -> Bool {
            guard let store, let tables else { return true }
            do throws(StorageError) {
                try body(tables)
                try store.commit(tables.batch)
                return true
            } catch { return false }
        }
        // The entry may be old, so the expiry stays as its node's clock set it.
        let (wall, retained) = (services.runtime.read().wall, services.retained)
        var batch = RetainedBatch(change, wall: nil)
        while let record = batch.next() {
            switch record {
            case .set(let received, let stamp):
                guard received.traits.expiresAt > wall else { continue }
                let message = received.makeMessage()
                let outcome = retained.store(message, stamp: stamp, wall: wall) { stamp in
                    persist { tables throws(StorageError) in try tables.save(message, stamp: stamp) }
                } discard: {
                    _ = persist { tables throws(StorageError) in
                        try tables.delete(received.topic, stamp: nil, existed: true)
                    }
                }
                if case .refused = outcome { missesRetained.store(true, ordering: .relaxed) }
            case .deleted(let topic, let stamp):
                retained.remove(topic, stamp: stamp, wall: wall) { stamp, existed in
                    _ = persist { tables throws(StorageError) in
                        try tables.delete(topic, stamp: stamp, existed: existed)
                    }
                }
            }
        }
    }

    func syncRetained() throws(StorageError) {
        guard let log = store?.log else { return }
        try log.sync(through: log.committed) { log.admission.contains(.diskFull) }
    }

    func isMessage(_ body: Bytes, id: Bytes) -> Bool {
        StoredMessageCodec.decode(body).map { StoredMessageCodec.key($0.id).elementsEqual(id) } ?? false
    }

    func report(_ event: StorageEvent) {
        storageAlarms.sessions.tell(event)
        if case .found(let finding) = event, finding.isLoss { countLost(max(1, finding.messages)) }
    }

    func report(_ findings: [Finding]) {
        storageAlarms.wal.tell(findings)
        countLost(findings.reduce(0) { $0 + $1.messages })
    }

    func reportDamagedRaftLog(_ reason: String) { storageAlarms.sessions.tell(damagedRaftLog: reason) }

    private func countLost(_ messages: Int) {
        guard messages > 0, let first = shards.first else { return }
        first.scheduler.execute { [unowned first] in first.roles.logs.context.counters.storageLost.add(messages) }
    }
}
