import Buffers
import RowQueue
import Synchronization

/// What other threads tell a worker, and what it tells them. Any thread.
final class WorkerControl: QueueReader {
    enum Mode { case running, disabled, removed }

    struct Orders {
        var version: SinkVersion
        var mode = Mode.running
        /// No shard makes rows of an earlier version any more.
        var isConfirmed = true
        /// The node stops by then.
        var stopAt: Int64?
        /// It takes no lease before then, because an operator discards the queue's rows.
        var heldUntil: Int64 = 0
        var feed: RowFeed?
        var tests: [TestCall] = []
        var skips: [SkipCall] = []
        /// Each gets the number of rows that were waiting for a retry.
        var retries: [WorkerAnswer<Int>] = []
        var wantsProbe = false
        /// Batches are written without waiting for more rows.
        var isUrgent = false
    }

    struct Report {
        /// Without what the inbox knows.
        var health = QueueHealth()
        /// What a probe has found while there were no rows.
        var probed: ProbeResult?
        var oldest: Int64?
        var nextAttempt: Int64?
        var concurrencyLimit = 1
        var lastError: (text: String, at: Int64)?
        var lastLoss: (text: String, at: Int64)?
        /// Earlier failures no longer describe the receiver.
        var failuresEndedAt = Int64.min
        var sharedRowsAt: Int64?
    }

    private struct State {
        var orders: Orders
        var changes = 0
        var report = Report()
        /// The version for which the worker takes a lease.
        var awaitsLease: SinkVersion?
        var isSending = true
        var controls: (any Sendable)?
        /// Set when the worker has ended.
        var lostRows: Int?
    }

    let queue: ActionQueue
    let inbox: SinkInbox
    let runtime: any Runtime
    private let state: Mutex<State>

    init(_ version: SinkVersion, _ queue: ActionQueue, _ inbox: SinkInbox, runtime: any Runtime) {
        self.queue = queue
        self.inbox = inbox
        self.runtime = runtime
        state = Mutex(State(orders: Orders(version: version)))
    }

    var orders: Orders { state.withLock { $0.orders } }
    var report: Report { state.withLock { $0.report } }
    var controls: (any Sendable)? { state.withLock { $0.controls } }
    var lostRows: Int? { state.withLock { $0.lostRows } }
    /// Set when the worker has ended and has logged that. A stopping node exits afterwards.
    let hasFinished = Atomic(false)

    // MARK: Orders

    /// - Parameter version: nil to keep it.
    /// - Returns: what ``confirm(_:)`` takes; nil if the worker has ended.
    func assign(_ version: SinkVersion?, _ mode: Mode) -> Int? {
        defer { inbox.wake() }
        return state.withLock { state in
            guard state.lostRows == nil else { return nil }
            state.orders.version = version ?? state.orders.version
            state.orders.mode = mode
            state.orders.isConfirmed = false
            state.changes += 1
            if let version { inbox.withBuffer { $0.settings = version.settings } }
            return state.changes
        }
    }

    func confirm(_ change: Int) {
        state.withLock { if $0.changes == change { $0.orders.isConfirmed = true } }
        inbox.wake()
    }

    func order(_ change: (inout Orders) -> Void) {
        state.withLock { change(&$0.orders) }
        inbox.wake()
    }

    // MARK: The worker's side

    func takeOrders() -> Orders {
        state.withLock { state in
            defer {
                if !state.orders.tests.isEmpty { state.orders.tests = [] }
                if !state.orders.skips.isEmpty { state.orders.skips = [] }
                if !state.orders.retries.isEmpty { state.orders.retries = [] }
                state.orders.wantsProbe = false
            }
            return state.orders
        }
    }

    /// - Parameter version: the one that it takes a lease for; nil if it sends nothing.
    /// - Returns: false if it has been given a lease meanwhile.
    @discardableResult
    func awaitLease(for version: SinkVersion?, isSending: Bool) -> Bool {
        let (isFree, isChanged) = state.withLock { state in
            guard state.orders.feed == nil else { return (false, false) }
            let isNew = exchange(&state.awaitsLease, with: version) !== version
            return (true, exchange(&state.isSending, with: isSending) != isSending || isNew)
        }
        if isChanged { queue.noteChange() }
        return isFree
    }

    func endLease() { state.withLock { $0.orders.feed.take() }?.lease.release() }

    func publish(controls: (any Sendable)?) { state.withLock { $0.controls = controls } }

    func publish(_ report: Report) {
        let known = state.withLock { exchange(&$0.report, with: report) }.health
        let health = report.health
        if known.connection != health.connection || known.problems != health.problems || known.isFull != health.isFull
            || known.isUnreachable != health.isUnreachable
        {
            queue.noteChange()
        }
    }

    /// Ends the worker, unless its action has come back.
    /// - Parameter close: returns the number of lost rows.
    func end(_ close: () -> Int) -> Bool {
        let hasEnded = state.withLock { state in
            guard state.orders.mode == .removed || state.orders.stopAt != nil else { return false }
            state.lostRows = close()
            state.report.health = QueueHealth()
            state.report.health.connection = .stopped
            return true
        }
        if hasEnded { queue.detach(self) }
        return hasEnded
    }

    // MARK: QueueReader

    var sinkID: String { state.withLock { $0.orders.version.definition.id } }
    var isSending: Bool { state.withLock { $0.isSending } }
    var isStored: Bool { state.withLock { $0.orders.version.settings.isStored } }
    var maxBytes: Int { state.withLock { $0.orders.version.settings.maxBytes } }
    var refusesMessages: Bool { isFull && state.withLock { $0.orders.version.settings.onFull == .refuse } }
    /// Whether the queue is full here or at a sender. With a policy that drops rows, the value has no meaning.
    var isFull: Bool { inbox.isCongested || queue.isFullElsewhere }

    var senderPolicy: SenderPolicy { state.withLock { $0.orders.version }.settings.senderPolicy }

    var health: QueueHealth {
        let report = report
        let now = runtime.nanoseconds
        var health = report.health
        (health.bytes, health.memoryRows) = inbox.withBuffer { ($0.heldBytes, $0.uses.total.inMemory) }
        health.oldestAge = report.oldest.map { Int(max(0, now - $0) / .second) }
        // Only replicated rows are a reason to move the lease.
        health.isBusy = report.sharedRowsAt.map { now - $0 < 60 * .second || queue.view.sharedRows ?? 0 > 0 } ?? false
        health.isUnreachable = health.isUnreachable && queue.view.sharedRows ?? 0 > 0
        return health
    }

    func accept(_ lease: QueueLease) -> Bool {
        defer { inbox.wake() }
        return state.withLock { state in
            guard let version = state.awaitsLease.take(), runtime.nanoseconds >= state.orders.heldUntil else {
                return false
            }
            // Under the inbox's lock, so that each stored row is either found by the scan or handed over.
            if lease.hasLocal { inbox.withBuffer { $0.scannedEnds = lease.scanner.localEnds() } }
            state.orders.feed = RowFeed(lease, of: queue, inbox, version)
            return true
        }
    }

    func pump() -> Int64? { state.withLock { $0.orders.feed }?.pump() }

    func follow(_ share: QueueShare) { inbox.follow(share) }

    func wake() { inbox.wake() }
}
