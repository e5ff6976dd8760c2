import Storage
import Synchronization

/// Measures what is still free for queues, and tells each action and rule its share. Only the queues' thread updates
/// it, and any thread may read it. [ADR-0079]
package final class QueueBudget: Sendable {
    private struct State {
        var local = Room.unlimited
        var shared = Room.unlimited
        var sessions = Room.unlimited
        var areSessionsLarge = false
        var usage: [QueueUsage] = []
        var report = BudgetReport()
    }

    /// The updates are this many milliseconds apart.
    static let interval: Int64 = 250

    private let limits: BudgetLimits
    private let logs: RowLogs
    private let deadLetters: DeadLetterQueue
    private let state = Mutex(State())

    init(_ limits: BudgetLimits, _ logs: RowLogs, _ deadLetters: DeadLetterQueue) {
        self.limits = limits
        self.logs = logs
        self.deadLetters = deadLetters
    }

    /// This much room is free on this node.
    package var localRoom: Room { state.withLock { $0.local } }
    /// This much room is free on the core that has least.
    package var sharedRoom: Room { state.withLock { $0.shared } }
    /// A persistent session's queue is compared with this room. Only a core knows it.
    package var sessionRoom: Room { state.withLock { $0.sessions } }
    /// The actions that have rows or dead letters, and the rules that have dead letters.
    package var usage: [QueueUsage] { state.withLock { $0.usage } }

    /// The size of the queues in this node's stores.
    package var storedBytes: Int {
        [logs.local.store, logs.shared.store].reduce(0) { $0 + ($1.withStore(\.usage)?.queueBytes ?? 0) }
    }

    var report: BudgetReport { state.withLock { $0.report } }

    /// - Parameter peers: the other nodes' reports.
    func update(_ queues: [ActionQueue], peers: [BudgetReport]) {
        var new = State()
        let shared = logs.shared.store.withStore(\.usage)
        let disk = [logs.local.store, logs.shared.store].compactMap { $0.withStore(\.freeBytes) }
        // A full disk refuses messages itself. A budget of nothing would drop the sessions' queues when it has room again.
        if !disk.contains(nil), let free = disk.compactMap(\.self).min() {
            let used = (logs.local.store.withStore(\.usage) ?? StoreUsage()) + (shared ?? StoreUsage())
            new.local = limits.room(used: used, freeBytes: free, backlogs: usage.count).rounded
        }
        // The copy that a core is fetching takes room for a while.
        if shared != nil, !logs.shared.conditions.contains(.catchingUp) { new.report.room = new.local }
        new.shared = peers.reduce(new.report.room) { $0.limited(to: $1.room) }
        new.report.letters = deadLetters.sizes(isShared: true, free: new.shared)
        let sharedLetters = peers.first { !$0.letters.isEmpty }?.letters ?? new.report.letters
        let localLetters = deadLetters.sizes(isShared: false, free: new.local)
        for queue in queues where !queue.isRemoved {
            let id = queue.action.id
            new.usage += update(queue, letters: (localLetters[id], sharedLetters[id]), new).map { [$0] } ?? []
        }
        new.usage += updateRules(localLetters, sharedLetters, new)
        if let shared { updateSessions(in: shared, &new) }
        state.withLock { $0 = new }
        logs.shared.sessionLimit = new.areSessionsLarge ? new.sessions : .unlimited
    }

    private func update(_ queue: ActionQueue, letters: (local: Room?, shared: Room?), _ state: State) -> QueueUsage? {
        let (view, own) = (queue.view, queue.localSize)
        let rows = Room(bytes: own.bytes + view.sharedBytes, entries: own.rows + (view.sharedRows ?? 0))
        let allLetters = (letters.local ?? .zero) + (letters.shared ?? .zero)
        let free = Self.room(
            state, isLocal: own.rows > 0 || letters.local != nil,
            isShared: view.sharedRows ?? 0 > 0 || letters.shared != nil)
        let reader = queue.reader
        // A buffer in memory has its own limit, so only its dead letters have a share.
        queue.share.update(rows: rows, letters: allLetters, free: free, limitsRows: reader?.isStored == true)
        reader?.follow(queue.share)
        var size = rows + allLetters
        let health = reader?.health ?? QueueHealth()
        if health.memoryRows > 0 {
            size = Room(bytes: max(size.bytes, health.bytes), entries: size.entries + health.memoryRows)
        }
        guard size.entries > 0 else { return nil }
        let capacity = min(free.capacity(of: size), reader.map { $0.maxBytes + allLetters.bytes } ?? .max)
        return QueueUsage(
            kind: .action, id: queue.action.id, rows: size.entries, bytes: size.bytes, capacity: capacity,
            isFull: reader?.refusesMessages == true)
    }

    private func updateRules(_ local: [String: Room], _ shared: [String: Room], _ state: State) -> [QueueUsage] {
        let usage = local.merging(shared, uniquingKeysWith: +).compactMap { sink, size -> QueueUsage? in
            guard let id = DeadLetter.rule(ofSink: sink) else { return nil }
            let free = Self.room(state, isLocal: local[sink] != nil, isShared: shared[sink] != nil)
            return QueueUsage(
                kind: .rule, id: id, rows: size.entries, bytes: size.bytes,
                capacity: min(free.capacity(of: size), deadLetters.rules.maxBytes), isFull: free.isFilled(by: size))
        }
        logs.fullQueues.setRules(Set(usage.filter(\.isFull).map(\.id)))
        return usage.sorted { $0.id < $1.id }
    }

    /// The room in the logs that a queue has entries in.
    private static func room(_ state: State, isLocal: Bool, isShared: Bool) -> Room {
        isShared ? (isLocal ? state.local.limited(to: state.shared) : state.shared) : state.local
    }

    /// The sessions have all entries of the store that are not in a queue of rows.
    private func updateSessions(in store: StoreUsage, _ state: inout State) {
        let rows = logs.shared.store.size(ofQueues: logs.shared.rowQueueIDs)
        let used = Room(bytes: max(0, store.queueBytes - rows.bytes), entries: max(0, store.entries - rows.rows))
        state.sessions = BudgetLimits.sessionRoom(in: state.shared, used: used, queues: store.filledQueues).rounded
        state.areSessionsLarge = state.sessions.scaled(by: 1 / 8).isFilled(by: used)
    }
}
