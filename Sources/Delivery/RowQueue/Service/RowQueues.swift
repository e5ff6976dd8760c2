package import Buffers
package import Problems
package import Storage
import Synchronization

/// A node's queues of rows: one for each action, with its dead letters. Owns the thread that reads them. Any thread. [ADR-0037]
///
/// `@unchecked Sendable`: ``coordinator`` belongs to that thread, or without one to the caller of ``poll()``.
package final class RowQueues: @unchecked Sendable {
    private struct State {
        var isOpen = false
        var isStopping = false
        var endsQuorum = false
        var isClosed = false
        var handOvers = 0
        var passes = 0
        var summary = QueueCoordinator.Summary()
        var isDraining: @Sendable () -> Bool = { false }
        var observer: @Sendable (Set<Problem>) -> Void = { _ in }
    }

    /// Milliseconds.
    private static let catalogTimeout: Int64 = 5000

    package let deadLetters: DeadLetterQueue
    package let budget: QueueBudget
    private let logs: RowLogs
    private let registry: QueueRegistry
    private let announcer: Announcer
    private let coordinator: QueueCoordinator
    private let sharedContents = SharedContents()
    private let state = Mutex(State())
    private let thread = Mutex<NamedThread?>(nil)

    /// The leader's copy, for the dead letters.
    private final class SharedContents: Sendable {
        let value = Mutex<LogContents?>(nil)
    }

    package init(
        node: String, timeouts: QueueTimeouts = .standard, limits: BudgetLimits = BudgetLimits(), runtime: any Runtime
    ) {
        let logs = RowLogs(runtime: runtime, timeouts: timeouts)
        let registry = QueueRegistry(logs)
        self.logs = logs
        self.registry = registry
        announcer = Announcer(logs)
        deadLetters = DeadLetterQueue(logs) { [sharedContents] isShared in
            isShared ? sharedContents.value.withLock { $0 } : registry.contents
        }
        budget = QueueBudget(limits, logs, deadLetters)
        coordinator = QueueCoordinator(name: node, logs: logs, registry: registry, announcer: announcer, budget: budget)
    }

    package var runtime: any Runtime { logs.runtime }
    package var timeouts: QueueTimeouts { logs.timeouts }
    package var local: LocalRowLog { logs.local }
    package var shared: SharedRowLog { logs.shared }
    /// Those of the active rules, and of removed actions that still have a worker.
    package var queues: [ActionQueue] { registry.queues }

    /// The queue that a dead letter came from; nil if its action was removed. Blocks until the shared catalog has this
    /// node's rules.
    package func queue(of letter: DeadLetter) throws(SinkFailure) -> ActionQueue? {
        guard let key = letter.owner else { return nil }
        guard letter.isShared else { return registry.queue(of: key) }
        let deadline = runtime.now + Self.catalogTimeout
        while runtime.now < deadline {
            guard let catalog = sharedContents.value.withLock({ $0?.catalog }) else { throw DeadLetterSource.closed }
            let streams = catalog.index(of: key).map { catalog.entries[$0].streams } ?? []
            let queue = registry.queues.first { !$0.isRemoved && streams.contains($0.binding.sharedStream) }
            if queue != nil || announcer.latest.map(catalog.includes) ?? true { return queue }
            runtime.sleep(milliseconds: 5)
        }
        throw SinkFailure("the cluster has not applied this node's latest rules; run the command again")
    }

    /// - Parameter observer: gets all active alarms when they change, on the queues' thread.
    package func observeAlarms(_ observer: @escaping @Sendable (Set<Problem>) -> Void) {
        state.withLock { $0.observer = observer }
    }

    /// - Parameter isDraining: whether this node should hold no lease.
    package func observeDraining(_ isDraining: @escaping @Sendable () -> Bool) {
        state.withLock { $0.isDraining = isDraining }
    }

    // MARK: Life cycle

    /// Takes over what earlier runs have stored, and begins to give out leases. Before any shard runs. Blocks.
    /// - Parameters:
    ///   - store: the node's own WAL; without one, local rows stay in memory.
    ///   - hasThread: false if the owner calls ``poll()``.
    package func open(_ store: DurableStore?, hasThread: Bool = true) throws(StorageError) {
        try registry.open(store)
        state.withLock { $0.isOpen = true }
        logs.signal.noteChange()
        guard hasThread else { return }
        let started = try NamedThread("row-queues", orThrow: StorageError.noThread) { [self] in
            while let delay = runPass() { logs.signal.wait(milliseconds: delay) }
        }
        thread.withLock { $0 = started }
    }

    /// Does the work of the queues' thread, for a node that has none.
    /// - Returns: whether there is more at once.
    package func poll() -> Bool { runPass().map { $0 <= 0 || logs.signal.hasWork } ?? false }

    /// - Returns: milliseconds for which the thread may sleep; nil unless it is open.
    private func runPass() -> Int64? {
        // First, so that a later change of the state leaves the signal set.
        let work = logs.signal.take()
        let known = state.withLock { $0 }
        guard known.isOpen, !known.isClosed else { return nil }
        let (summary, delay) = coordinator.poll(
            work, isDraining: { known.handOvers > 0 || known.isDraining() }, isStopping: known.isStopping,
            endsQuorum: known.endsQuorum)
        if let summary {
            let shared = coordinator.shared
            sharedContents.value.withLock { $0 = shared.isLeading && shared.isReadable ? shared.contents : nil }
            state.withLock { state in
                state.summary = summary
                state.passes += 1
            }
            if summary.alarms != known.summary.alarms { known.observer(summary.alarms) }
        }
        return min(delay, deadLetters.enforceLimitsIfDue())
    }

    /// The node gives its leases to other cores and gets no new ones, until a matching ``endHandOver()``.
    package func beginHandOver() { state.withLock { $0.handOvers += 1 } }
    package func endHandOver() { state.withLock { $0.handOvers -= 1 } }

    /// Waits until other cores have this node's leases, and the shared log its local rows, as far as that is possible. Blocks.
    package func awaitHandOver(milliseconds: Int64) {
        guard shared.conditions.contains(.hasPeers) else { return }
        wait(milliseconds: milliseconds, while: \.hasWorkToHandOver)
    }

    /// If the other cores are no majority without this one, lets the senders deliver for a second, and then waits until they
    /// have stopped and removed what they have delivered. After ``awaitHandOver(milliseconds:)``. Blocks.
    /// - Parameter voters: the number of cores that vote in the session log, with this one.
    package func endQuorum(of voters: Int) {
        guard voters > 1, 2 * state.withLock({ $0.summary.stayingCores }) <= voters else { return }
        wait(milliseconds: 1000, while: \.isDelivering)
        state.withLock { $0.endsQuorum = true }
        wait(milliseconds: 3000, while: \.hasSenders)
    }

    private func wait(milliseconds: Int64, while condition: (QueueCoordinator.Summary) -> Bool) {
        // A pass may be under way that does not know of the last change.
        let first = state.withLock { $0.passes + 2 }
        let deadline = runtime.now + milliseconds
        while runtime.now < deadline, shared.conditions.contains(.served),
            state.withLock({ $0.isOpen && !$0.isClosed && ($0.passes < first || condition($0.summary)) })
        {
            logs.signal.noteChange()
            runtime.sleep(milliseconds: 5)
        }
    }

    /// The session log has stopped. The workers may still drain the local rows.
    package func beginStop() {
        state.withLock { $0.isStopping = true }
        logs.signal.noteChange()
    }

    /// Ends the thread. Nothing touches the stores afterwards.
    package func close() {
        state.withLock { $0.isClosed = true }
        logs.signal.wake()
        thread.withLock { $0.take() }?.join()
        shared.connect(to: nil)
        local.store.close()
    }

    // MARK: Rules

    /// Matches a rule set to the queues. Those without an action become dead letters.
    /// - Returns: each action's queue.
    package func install(_ manifest: RuleManifest) -> [ActionQueue] {
        announcer.add(manifest)
        defer { logs.signal.noteChange() }
        return registry.install(manifest)
    }

    /// Has the other nodes raise an alarm with the first 1,000 characters of the cause; nil ends it.
    package func reportIncompleteRules(_ cause: String?) {
        announcer.incompleteRules = String(cause?.prefix(1000) ?? "")
        logs.signal.noteChange()
    }

    /// By action id, this node's share of the rows that no worker has, as those of a disabled action.
    package var idleRows: [String: Int] {
        Dictionary(
            queues.filter { !$0.isRemoved }.map { ($0.action.id, $0.ownRows + $0.view.unattendedRows) },
            uniquingKeysWith: +)
    }

    /// The rows of some actions, and all dead letters, that no other node has.
    package func ownBacklog(where isCounted: (ActionIdentity) -> Bool) -> StoredBacklog {
        let counted = queues.filter { !$0.isRemoved && isCounted($0.action) }
        return StoredBacklog(rows: counted.reduce(0) { $0 + $1.ownRows }, deadLetters: deadLetters.ownCount)
    }

    /// The rows of some actions, and all dead letters, in the shared log. Nil unless this node leads.
    package func replicatedBacklog(where isCounted: (ActionIdentity) -> Bool) -> StoredBacklog? {
        StoredBacklog(where: isCounted, in: logs.shared) { sharedContents.value.withLock { $0 } }
    }

    /// Fixes the rows that an operator discards. Later ones stay.
    package func beginDiscard(of queue: ActionQueue) -> RowDiscard {
        RowDiscard(queue, shared: sharedContents.value.withLock { $0 })
    }

    /// Whether any rows are queued in the cluster.
    package var hasRows: Bool {
        queues.contains { $0.clusterRows > 0 } || state.withLock { !$0.summary.parkedRows.isEmpty }
    }

    /// What ``install(_:)`` would do to the rows that are queued anywhere in the cluster.
    package func preview(_ manifest: RuleManifest) -> [BacklogChange] {
        let (matched, removed) = registry.preview(manifest)
        let parked = state.withLock { $0.summary.parkedRows }
        func change(_ entry: QueueCatalog.Entry, _ effect: BacklogChange.Effect, to id: String?) -> BacklogChange? {
            let queue = entry.removedAt == nil ? registry.queue(of: entry.key) : nil
            let shown = registry.shownID(of: entry)
            let rows = queue?.clusterRows ?? parked[shown] ?? 0
            guard rows > 0 else { return nil }
            return BacklogChange(
                action: shown, effect: effect, rows: rows, target: id == shown ? nil : id)
        }
        let kept = zip(manifest.actions, matched).compactMap { new, entry -> BacklogChange? in
            guard let entry else { return nil }
            let wasSending = entry.action.isEnabled && entry.removedAt == nil
            if wasSending != new.isEnabled { return change(entry, wasSending ? .disabled : .resumed, to: new.id) }
            return wasSending && !entry.action.hasSameDefinition(as: new)
                ? change(entry, .changed, to: new.id) : nil
        }
        return kept + removed.compactMap { change($0, .removed, to: nil) }
    }

    /// Stops or continues a queue's deliveries: in the whole cluster if its rows are replicated. It lasts across edits and restarts.
    /// - Returns: false if the cores have not confirmed it yet. Blocks until then, unless they have no quorum.
    package func setPaused(_ isPaused: Bool, _ queue: ActionQueue) -> Bool {
        queue.countPendingPause(1)
        defer { queue.countPendingPause(-1) }
        registry.setPaused(isPaused, queue)
        logs.signal.noteChange()
        let sharedRows = queue.view.sharedRows
        guard sharedRows != nil || queue.action.replicates && queue.belongsInSharedLog else { return true }
        let outcome = queue.submitPause(isPaused)
        // It is recorded for the case that the action is replicated later.
        guard queue.action.replicates || sharedRows ?? 0 > 0 else { return true }
        let deadline = runtime.now + timeouts.commit
        while outcome.isCommitted == nil, runtime.now < deadline { runtime.sleep(milliseconds: 1) }
        return outcome.isCommitted == true
    }
}
