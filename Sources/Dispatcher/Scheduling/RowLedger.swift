import RowQueue

/// A row that has ended without being delivered.
struct FailedRow {
    let frame: [UInt8]
    /// See ``DeadLetter/cause``.
    let cause: String
    let reason: String
    var attempts = 0
    var lastAttempt: DeliveryAttempt?
    /// False if the frame was rendered for another version of the action, whose secrets the mask does not know.
    var isCurrent = true
}

/// Counts the rows of one lease, owns the memory of their frames, and collects their outcomes for the log. Confined to the
/// worker's thread.
final class RowLedger {
    /// Of all rows without an outcome, wherever they are.
    private(set) var rows = 0
    private(set) var bytes = 0
    /// Of the frames that it holds.
    private(set) var frameBytes = 0
    /// Frames with ``RowHeader/Flags/hasForeignKey``.
    private(set) var foreignRows = 0
    private(set) var withdrawnRows = 0

    /// For the owner to take, like the next five.
    var settled = SettledRows()
    var failed: [FailedRow] = []
    var outcomes: [TracedOutcome] = []
    /// Dropped without having been read. They are not among the ``settled`` rows.
    var droppedSpans: [RowSpan] = []
    var droppedFull = 0
    var expired = 0

    private var pool: FramePool
    private let hasDeadLetters: Bool
    private var deltas: [SinkCounters] = []
    private var changedUses: [Int] = []
    private var isChanged: [Bool] = []

    init(_ settings: WorkerSettings, hasDeadLetters: Bool) {
        pool = FramePool(bytes: settings.batch.isJoined ? min(2 * settings.batch.maxBytes, 16 << 20) : 256 << 10)
        self.hasDeadLetters = hasDeadLetters
    }

    deinit { assert(frameBytes == 0, "All frames have been released.") }

    // MARK: Arrivals

    /// Rows that the inbox has counted. Negative if they go back there.
    func take(rows count: Int, bytes size: Int) {
        rows += count
        bytes += size
    }

    /// Rows from a log.
    func adopt(use: Int, rows count: Int, bytes size: Int) {
        take(rows: count, bytes: size)
        change(use) { $0.adopt(count, bytes: size) }
    }

    /// Rows have been read or rendered again.
    func resize(use: Int, by size: Int) {
        bytes += size
        change(use) { $0.queuingBytes += size }
    }

    // MARK: Memory

    func copy(_ frame: RowFrame) -> RowFrame {
        frameBytes += frame.length
        if frame.header.flags.contains(.hasForeignKey) { foreignRows += 1 }
        return pool.copy(frame)
    }

    func release(_ frame: RowFrame) {
        frameBytes -= frame.length
        if frame.header.flags.contains(.hasForeignKey) { foreignRows -= 1 }
        pool.release(frame)
    }

    // MARK: Outcomes

    /// Ends a queued row, whose frame stays valid.
    func end(_ frame: RowFrame, _ outcome: RowOutcome) {
        if outcome == .queueFull, let traced = TracedOutcome(frame, .dropped, TracedOutcome.queueFull) {
            outcomes.append(traced)
        }
        end(frame.place, use: frame.use, count: 1, bytes: frame.length, outcome)
        if outcome != .withdrawn { settled.append(frame.place) }
    }

    /// The same for a row of a batch that has been attempted.
    @inline(__always)
    func end(_ frame: RowFrame, _ outcome: RowOutcome, of batch: SinkBatch) {
        if outcome == .delivered, var traced = TracedOutcome(frame, .delivered) {
            traced.attempts = batch.attempt
            traced.status = batch.successStatus
            outcomes.append(traced)
        }
        end(frame, outcome)
    }

    func end(_ span: RowSpan, _ outcome: RowOutcome) {
        end(span.first, use: span.use, count: span.count, bytes: span.bytes, outcome)
        if outcome == .queueFull {
            droppedSpans.append(span)
        } else if outcome != .withdrawn {
            settled.append(span.first, count: span.count)
        }
    }

    /// Ends rows that their log no longer has.
    func endMissing(_ count: Int, use: Int, _ outcome: RowOutcome) {
        rows -= count
        change(use) { $0.end(count, bytes: 0, isStored: true, outcome) }
    }

    func addDeadLetter(
        _ frame: RowFrame, cause: String, reason: String, _ complete: (inout FailedRow) -> Void = { _ in }
    ) {
        var row = FailedRow(frame: hasDeadLetters ? Array(frame.bytes) : [], cause: cause, reason: reason)
        complete(&row)
        if hasDeadLetters { failed.append(row) }
        guard var traced = TracedOutcome(frame, hasDeadLetters ? .deadLetter : .failed, cause) else { return }
        traced.attempts = row.attempts
        traced.status = row.lastAttempt?.status
        outcomes.append(traced)
    }

    @inline(__always)
    private func end(_ place: RowPlace, use: Int, count: Int, bytes size: Int, _ outcome: RowOutcome) {
        take(rows: -count, bytes: -size)
        change(use) { $0.end(count, bytes: size, isStored: place.isStored, outcome) }
        switch outcome {
        case .withdrawn: withdrawnRows += count
        case .queueFull: droppedFull += count
        case .expired: expired += count
        case .delivered, .failed, .stopped: break
        }
    }

    // MARK: Counters

    @inline(__always)
    func change(_ use: Int, _ body: (inout SinkCounters) -> Void) {
        while deltas.count <= use {
            deltas.append(SinkCounters())
            isChanged.append(false)
        }
        if !exchange(&isChanged[use], with: true) { changedUses.append(use) }
        body(&deltas[use])
    }

    /// Gives `body` the changes since the last call, by use.
    func takeDeltas(_ body: (Int, SinkCounters) -> Void) {
        for use in changedUses {
            body(use, exchange(&deltas[use], with: SinkCounters()))
            isChanged[use] = false
        }
        changedUses.removeAll(keepingCapacity: true)
    }
}
