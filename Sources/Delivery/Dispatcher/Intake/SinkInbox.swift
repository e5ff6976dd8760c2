import Buffers
import DequeModule
import RowQueue
import Synchronization

/// Where the shards, the worker and those who read its counters meet. Its lock is held for microseconds. Any thread.
final class SinkInbox: Sendable {
    /// Which hand-overs wake the worker.
    enum Sleep {
        /// None: it is awake.
        case awake
        case idle
        /// Those that complete a batch of which it has so much.
        case filling(rows: Int, bytes: Int)
        /// It cannot send at present, so only many rows do.
        case blocked
        /// None: it takes no rows at present.
        case suspended
    }

    /// What a round of the worker begins with.
    struct Round {
        var chunks = Deque<RowChunk>()
        var taken = (rows: 0, bytes: 0)
        var dropBytes = 0
        var settled = SettledRows()
        var report = RowExit.Report()
        var outcomes: [TracedOutcome] = []
        var congestedSince: Int64 = 0
        /// See ``InboxBuffer/dropLimit``.
        var dropLimit = Int.max
    }

    private struct State {
        var buffer: InboxBuffer
        var sleep = Sleep.awake
        /// Something has happened since the round began that the worker must see.
        var hasNews = false
        var hasArrivals = false
        var isReportingDrops = false
        var renderError: (text: String, at: Int64)?
    }

    private let state: Mutex<State>
    private let congested = Atomic(false)
    private let overfull = Atomic(false)
    private let exceedsShare = Atomic(false)
    private let fullQueues: FullQueues
    private let runtime: any Runtime
    private let wakeUp: @Sendable () -> Void

    /// - Parameter wakeUp: wakes the worker's thread. It must not block.
    init(
        _ settings: WorkerSettings, _ fullQueues: FullQueues, runtime: any Runtime,
        wakeUp: @escaping @Sendable () -> Void
    ) {
        self.fullQueues = fullQueues
        state = Mutex(State(buffer: InboxBuffer(settings)))
        self.runtime = runtime
        self.wakeUp = wakeUp
    }

    /// Whether `on_full` refuses publishers, or asks them to wait.
    var isCongested: Bool { congested.load(ordering: .relaxed) }
    /// See ``InboxBuffer/isOverfull``.
    var isOverfull: Bool { overfull.load(ordering: .relaxed) }
    /// See ``QueueShare/isExceeded``.
    var isBeyondShare: Bool { exceedsShare.load(ordering: .relaxed) }

    var renderError: (text: String, at: Int64)? { state.withLock { $0.renderError } }

    func withBuffer<Result: Sendable>(_ body: (inout InboxBuffer) -> Result) -> Result {
        state.withLock { body(&$0.buffer) }
    }

    /// Has the worker run a round.
    func wake() {
        let wasAsleep = state.withLock { state in
            state.hasNews = true
            return Self.wake(&state)
        }
        if wasAsleep { wakeUp() }
    }

    private static func wake(_ state: inout State) -> Bool {
        if case .awake = exchange(&state.sleep, with: .awake) { false } else { true }
    }

    /// Takes an appender's chunk, and gives it an empty one.
    /// - Parameter overflow: the frames that the appender has dropped.
    /// - Returns: false if rows of the chunk were dropped.
    func accept(_ chunk: inout RowChunk, overflow: OutputBuffer, _ tally: AppendTally) -> Bool {
        let filled = chunk
        let now = runtime.nanoseconds
        let (added, wakes) = state.withLock { state in
            for (use, passed, transferred) in tally.uses {
                if passed > 0 { state.buffer.endInErrorAction(passed, use: use) }
                state.buffer.uses[use].transferred += transferred
            }
            if let error = tally.lastError {
                state.renderError = (error, now)
                state.hasNews = true
            }
            state.buffer.drop(overflow: overflow)
            let added = state.buffer.add(filled, now: now)
            if state.buffer.rows > 0 { state.hasArrivals = true }
            publishCongestion(&state)
            // While it reports drops, it checks for more by itself.
            if state.buffer.exit.report.losses.queueFull > 0, !state.isReportingDrops { state.hasNews = true }
            // Until it has recorded the drops, their traces say that the rows are queued.
            if !state.buffer.exit.outcomes.isEmpty { state.hasNews = true }
            return (added, Self.shouldWake(state) && Self.wake(&state))
        }
        chunk = added.empty
        if wakes { wakeUp() }
        return added.isAccepted
    }

    func follow(_ share: QueueShare) {
        exceedsShare.store(share.isExceeded, ordering: .relaxed)
        let now = runtime.nanoseconds
        let wakes = state.withLock { state in
            state.buffer.share = share
            state.buffer.updateCongestion(now)
            publishCongestion(&state)
            return state.hasNews && Self.wake(&state)
        }
        if wakes { wakeUp() }
    }

    private func publishCongestion(_ state: inout State) {
        if state.buffer.isOverfull != isOverfull { overfull.store(state.buffer.isOverfull, ordering: .relaxed) }
        let isCongested = state.buffer.congestedSince != 0
        guard isCongested != self.isCongested else { return }
        congested.store(isCongested, ordering: .relaxed)
        fullQueues.noteChange()
        state.hasNews = true
    }

    private static func shouldWake(_ state: State) -> Bool {
        guard !state.hasNews else { return true }
        guard state.hasArrivals else { return false }
        let buffer = state.buffer
        switch state.sleep {
        case .awake, .suspended: return false
        case .idle: return true
        case .blocked: return buffer.bytes >= 4 * RowChunk.size || buffer.pendingDrop > 0
        case .filling(let rows, let bytes):
            let batch = buffer.settings.batch
            return buffer.bytes >= min(batch.maxBytes - bytes, RowChunk.size) || buffer.rows + rows >= batch.maxMessages
                || buffer.pendingDrop > 0
        }
    }

    // MARK: The worker's side

    /// Precedes everything that a round reads, so that no wake-up is lost.
    func beginRound() {
        state.withLock { state in
            state.sleep = .awake
            state.hasNews = false
            state.hasArrivals = false
        }
    }

    /// - Parameters:
    ///   - takesRows: false to leave them here.
    ///   - format: its rows stay here.
    func take(into round: inout Round, takesRows: Bool, except format: RowFormat? = nil) {
        state.withLock { state in
            round.taken = takesRows ? state.buffer.take(except: format, into: &round.chunks) : (0, 0)
            round.dropBytes = takesRows ? exchange(&state.buffer.pendingDrop, with: 0) : 0
            // They count as dropped for the next hand-over.
            state.buffer.takenBytes -= round.dropBytes
            round.settled = exchange(&state.buffer.exit.settled, with: SettledRows())
            round.report = exchange(&state.buffer.exit.report, with: RowExit.Report())
            round.outcomes = exchange(&state.buffer.exit.outcomes, with: [])
            round.congestedSince = state.buffer.congestedSince
            round.dropLimit = state.buffer.dropLimit
        }
    }

    /// Adds the worker's counts, and takes back its empty chunks.
    func publish(_ ledger: RowLedger?, isCaughtUp: Bool = false, spent: inout [RowChunk], now: Int64) {
        state.withLock { state in
            ledger?.takeDeltas { state.buffer.uses[$0] += $1 }
            state.buffer.isCaughtUp = isCaughtUp
            state.buffer.takenBytes = ledger?.bytes ?? 0
            for chunk in spent { state.buffer.recycle(chunk) }
            state.buffer.updateCongestion(now)
            publishCongestion(&state)
        }
        spent.removeAll(keepingCapacity: true)
    }

    /// - Returns: false if the worker is to run another round at once.
    func prepareToSleep(_ sleep: Sleep, isReportingDrops: Bool) -> Bool {
        state.withLock { state in
            state.isReportingDrops = isReportingDrops
            state.sleep = sleep
            let hasDrops = state.buffer.exit.report.losses.queueFull > 0
            guard Self.shouldWake(state) || hasDrops && !isReportingDrops else { return true }
            state.sleep = .awake
            return false
        }
    }
}
