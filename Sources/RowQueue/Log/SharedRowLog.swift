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
        /// No member runs version 0.2, which knows no leases and only its own names of streams.
        package static let hasLeases = Conditions(rawValue: 1 << 6)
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
        var named: [[UInt8]: UInt64] = [:]
        /// By queue id and position, the openings in which the entry was damaged.
        var damage: [[UInt64]: Set<Int>] = [:]
    }

    /// Copies of the store with the same damage, after which no core is taken to have the entry.
    private static let maxDamagedCopies = 3
    private static let maxReports = 1024

    package let isShared = true
    package let store = StoreHandle()
    private let signal: WorkSignal
    private let state = Mutex(State())
    private let flags = Atomic<UInt8>(0)
    private let cluster = Atomic<UInt64>(0)

    init(signal: WorkSignal) { self.signal = signal }

    package var conditions: Conditions { Conditions(rawValue: flags.load(ordering: .acquiring)) }
    var clusterID: UInt64 { cluster.load(ordering: .acquiring) }
    var isConnected: Bool { state.withLock { $0.transport != nil } }
    /// Whether this node answers for the dead letters of replicated rows.
    package var isLeading: Bool { state.withLock { $0.events.isLeading } }

    package func queueID(named name: [UInt8]) -> UInt64? { state.withLock { $0.named[name] } }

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

    // MARK: For the session log

    /// Before the node starts. Nil ends it.
    package func connect(to transport: (any RowTransport)?) { state.withLock { $0.transport = transport } }

    package func update(_ conditions: Conditions, clusterID: UInt64) {
        let isNewCluster = cluster.exchange(clusterID, ordering: .acquiringAndReleasing) != clusterID
        let isChanged = flags.exchange(conditions.rawValue, ordering: .acquiringAndReleasing) != conditions.rawValue
        if isChanged || isNewCluster { signal.noteChange() }
    }

    /// The log continues this store. On the thread that writes to it, between commits, like the next three.
    package func open(_ store: DurableStore, queues: [StoredQueue]) {
        self.store.open(store)
        state.withLock { state in
            state.openings += 1
            state.events.opening = state.openings
            state.events.grown = [:]
            state.named = [:]
            for queue in queues { Self.noteGrowth(of: queue, in: &state) }
        }
        signal.noteChange()
    }

    package func appended(to queues: [StoredQueue]) {
        state.withLock { for queue in queues { Self.noteGrowth(of: queue, in: &$0) } }
        signal.wake()
    }

    package func setLeading(_ isLeading: Bool) {
        if state.withLock({ exchange(&$0.events.isLeading, with: isLeading) }) != isLeading { signal.noteChange() }
    }

    /// Waits for the store's readers.
    package func close() {
        state.withLock { state in
            state.events = Events(reports: state.events.reports)
            state.named = [:]
        }
        store.close()
        signal.noteChange()
    }

    package func received(report: Bytes) {
        state.withLock { state in
            if state.events.reports.count == Self.maxReports { state.events.reports.removeFirst() }
            state.events.reports.append(Array(report))
        }
        signal.wake()
    }

    private static func noteGrowth(of queue: StoredQueue, in state: inout State) {
        let name = state.events.grown[queue.id]?.name ?? Array(queue.name.dropFirst())
        state.events.grown[queue.id] = (name, queue.nextPosition)
        state.named[name] = queue.id
    }
}
