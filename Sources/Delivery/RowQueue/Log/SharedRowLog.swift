package import Buffers
package import Storage
import Synchronization

/// How a node reaches the session log and its peers. Any thread.
package protocol RowTransport: AnyObject, Sendable {
    /// See ``RowLog/submit(_:completion:)``. The commands are applied atomically, and at most once.
    func submit(_ commands: OutputBuffer, completion: RowLog.Completion?)
    /// Sends the bytes to the ``SharedRowLog/received(report:)`` of all linked nodes.
    func broadcast(report: [UInt8])
}

/// The rows and dead letters in the session log. Every node writes to it, and every core reads its own copy. Queue ids
/// and positions are equal on all cores. Any thread.
package final class SharedRowLog: RowLog {
    package struct Conditions: OptionSet, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// The cluster has two or more cores.
        package static let replicated = Conditions(rawValue: 1 << 0)
        package static let hasPeers = Conditions(rawValue: 1 << 1)
        /// A leader serves this node, so it has not been fenced.
        package static let served = Conditions(rawValue: 1 << 2)
        /// The log has no leader, or no room.
        package static let refusing = Conditions(rawValue: 1 << 3)
        /// So much is unconfirmed that publishers should wait.
        package static let behind = Conditions(rawValue: 1 << 4)
        package static let overfull = Conditions(rawValue: 1 << 5)
        /// This core's copy has not caught up with the leader's since it started or joined.
        package static let catchingUp = Conditions(rawValue: 1 << 6)
    }

    /// What has happened since the queues' thread last asked.
    struct Events {
        /// Counts the openings of a store; nil while there is none.
        var opening: Int?
        var isLeading = false
        /// By id, the queues that have grown, as of one commit.
        var grown: [UInt64: (name: [UInt8], end: UInt64)] = [:]
        var reports: [[UInt8]] = []
    }

    private struct State {
        var transport: (any RowTransport)?
        var events = Events()
        var openings = 0
        var leaderships = 0
        weak var observer: (any StateLogObserver)?
        /// By id. Those that have been dropped since the store was opened may be among them.
        var stateQueues: [UInt64: StateQueue] = [:]
        var named: [[UInt8]: UInt64] = [:]
        var sessionLimit = Room.unlimited
        /// By queue id and position, the openings in which the entry was damaged.
        var damage: [[UInt64]: Set<Int>] = [:]
    }

    /// Copies of the store with the same damage, after which no core is taken to have the entry.
    private static let maxDamagedCopies = 3
    private static let maxReports = 1024
    /// Begins a report on the rules' state. No report of the queues begins with it.
    private static let stateReportMark: UInt8 = 0x80

    package let isShared = true
    package let store = StoreHandle()
    private let signal: WorkSignal
    private let state = Mutex(State())
    private let flags = Atomic<UInt8>(0)
    private let cluster = Atomic<UInt64>(0)
    private let allowsLeases = Atomic(true)

    init(signal: WorkSignal) { self.signal = signal }

    package var conditions: Conditions { Conditions(rawValue: flags.load(ordering: .acquiring)) }
    package var clusterID: UInt64 { cluster.load(ordering: .acquiring) }
    var isConnected: Bool { state.withLock { $0.transport != nil } }
    /// False while the node leaves the sending of replicated rows to other cores.
    package var mayHoldLease: Bool {
        get { allowsLeases.load(ordering: .acquiring) }
        set { if allowsLeases.exchange(newValue, ordering: .acquiringAndReleasing) != newValue { signal.noteChange() } }
    }
    /// Whether this node answers for the dead letters of replicated rows.
    package var isLeading: Bool { state.withLock { $0.events.isLeading } }

    /// The leader puts this into the log: ``QueueBudget/sessionRoom``, or unlimited while no session is near it.
    package internal(set) var sessionLimit: Room {
        get { state.withLock { $0.sessionLimit } }
        set { state.withLock { $0.sessionLimit = newValue } }
    }

    /// The store's queues that are not those of sessions. Some may have been dropped.
    var rowQueueIDs: [UInt64] { state.withLock { Array($0.named.values) + $0.stateQueues.keys } }

    package func queueID(named name: [UInt8]) -> UInt64? { state.withLock { $0.named[name] } }

    package func queueIDs(withPrefix prefix: UInt8) -> [[UInt8]: UInt64] {
        state.withLock { $0.named.filter { $0.key.first == prefix } }
    }

    package func submit(_ batch: RowLogBatch, completion: Completion?) {
        guard let transport = state.withLock({ $0.transport }) else { return completion?(false) ?? () }
        transport.submit(batch.commands, completion: completion)
    }

    /// A core that finds damage copies another core's store.
    package func isLost(_ position: UInt64, of queue: UInt64) -> Bool {
        guard conditions.contains(.replicated) else { return true }
        return state.withLock { state in
            if state.damage.count > 4096 { state.damage = [:] }
            state.damage[[queue, position], default: []].insert(state.openings)
            return state.damage[[queue, position], default: []].count >= Self.maxDamagedCopies
        }
    }

    func broadcast(report: [UInt8]) { state.withLock { $0.transport }?.broadcast(report: report) }

    func takeEvents() -> Events {
        state.withLock { state in
            defer { state.events = Events(opening: state.events.opening, isLeading: state.events.isLeading) }
            return state.events
        }
    }

    func forget(queueNamed name: [UInt8], id: UInt64) {
        state.withLock { if $0.named[name] == id { $0.named[name] = nil } }
    }

    // MARK: For the rules' state

    package func observe(_ observer: any StateLogObserver) { state.withLock { $0.observer = observer } }

    /// Another number for each period in which this node leads with one store; nil while it does not lead.
    package var leadership: Int? {
        state.withLock { state in state.events.isLeading ? state.events.opening.map { $0 + state.leaderships } : nil }
    }

    /// Those that exist, in the order of their creation.
    package var stateQueues: [StateQueue] {
        let known = state.withLock { $0.stateQueues }
        let dropped = store.withStore { store in known.keys.filter { store.queue($0) == nil } } ?? []
        return state.withLock { state in
            for id in dropped { state.stateQueues[id] = nil }
            return state.stateQueues.values.sorted { $0.id < $1.id }
        }
    }

    package func broadcast(stateReport: [UInt8]) { broadcast(report: [Self.stateReportMark] + stateReport) }

    private func noteChange() {
        signal.noteChange()
        state.withLock { $0.observer }?.logChanged()
    }

    // MARK: For the session log

    /// Before the node starts. Nil ends it.
    package func connect(to transport: (any RowTransport)?) { state.withLock { $0.transport = transport } }

    package func update(_ conditions: Conditions, clusterID: UInt64) {
        let isNewCluster = cluster.exchange(clusterID, ordering: .acquiringAndReleasing) != clusterID
        let isChanged = flags.exchange(conditions.rawValue, ordering: .acquiringAndReleasing) != conditions.rawValue
        if isChanged || isNewCluster { noteChange() }
    }

    /// The log continues this store. On the thread that writes to it, between commits, like the next three.
    package func open(_ store: DurableStore, queues: [StoredQueue]) {
        self.store.open(store)
        state.withLock { state in
            state.openings += 1
            state.events.opening = state.openings
            state.events.grown = [:]
            state.named = [:]
            state.stateQueues = [:]
            for queue in queues { _ = Self.noteGrowth(of: queue, in: &state) }
        }
        noteChange()
    }

    package func appended(to queues: [StoredQueue]) {
        let (ofState, observer) = state.withLock { state in
            (queues.compactMap { Self.noteGrowth(of: $0, in: &state) }, state.observer)
        }
        if ofState.count < queues.count { signal.wake() }
        if !ofState.isEmpty { observer?.queuesGrew(ofState) }
    }

    package func setLeading(_ isLeading: Bool) {
        let isChanged = state.withLock { state in
            if isLeading, !state.events.isLeading { state.leaderships += 1 }
            return exchange(&state.events.isLeading, with: isLeading) != isLeading
        }
        if isChanged { noteChange() }
    }

    /// Waits for the store's readers.
    package func close() {
        state.withLock { state in
            state.events = Events(reports: state.events.reports)
            state.named = [:]
        }
        store.close()
        noteChange()
    }

    package func received(report: Bytes) {
        guard report.first != Self.stateReportMark else {
            return state.withLock { $0.observer }?.received(stateReport: Bytes(rebasing: report.dropFirst())) ?? ()
        }
        state.withLock { state in
            if state.events.reports.count == Self.maxReports { state.events.reports.removeFirst() }
            state.events.reports.append(Array(report))
        }
        signal.wake()
    }

    /// - Returns: nil for a queue of rows, which is left to the queues' thread.
    private static func noteGrowth(of queue: StoredQueue, in state: inout State) -> StateQueue? {
        if let known = state.stateQueues[queue.id] { return known }
        if let (name, part) = StateName.parse(queue.name.dropFirst()) {
            state.stateQueues[queue.id] = StateQueue(state: name, part: part, id: queue.id)
            return state.stateQueues[queue.id]
        }
        let name = state.events.grown[queue.id]?.name ?? Array(queue.name.dropFirst())
        state.events.grown[queue.id] = (name, queue.nextPosition)
        state.named[name] = queue.id
        return nil
    }
}
