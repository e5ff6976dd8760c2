import RowQueue

/// Counts the rows of one lease, owns the memory of their frames, and passes their ends to its ``RowExit``. Confined to the
/// worker's thread.
final class RowLedger {
    /// Of all rows that may still be sent, wherever they are.
    private(set) var rows = 0
    private(set) var bytes = 0
    /// Of the frames that it holds.
    private(set) var frameBytes = 0
    /// Frames with ``RowHeader/Flags/hasForeignKey``.
    private(set) var foreignRows = 0
    private(set) var withdrawnRows = 0

    /// The owner takes what it has collected.
    var exit = RowExit()
    /// For the ``DeadLetterRouter`` to take. It passes each to ``end(_:_:)`` or withdraws it.
    var failed: [FailedRow] = []
    /// For the ``ReplyRouter`` to take. It passes each to ``end(_:reply:)`` or withdraws it.
    var answered: [AnsweredRow] = []

    private var pool: FramePool
    private let keepsExpiredRows: Bool
    private let replies: Bool
    private var deltas: [SinkCounters] = []
    private var changedUses: [Int] = []
    private var isChanged: [Bool] = []

    init(_ settings: WorkerSettings, keepsExpiredRows: Bool, replies: Bool = false) {
        pool = FramePool(bytes: settings.batch.isJoined ? min(2 * settings.batch.maxBytes, 16 << 20) : 256 << 10)
        self.keepsExpiredRows = keepsExpiredRows
        self.replies = replies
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

    // MARK: Ends. A row's frame stays valid.

    @inline(__always)
    func deliver(_ frame: RowFrame, of batch: SinkBatch) {
        if replies { return holdForReply(frame, of: batch) }
        switch batch.remarks.isEmpty ? nil : batch.remarks[frame.id] {
        case nil: end(exit.deliver(frame, attempts: batch.attempt, status: batch.successStatus), use: frame.use)
        case .unaffected, .overwrote: end(exit.deliverUnaffected(frame, attempts: batch.attempt), use: frame.use)
        case .expired: drop(frame, by: .messageExpiry)
        }
    }

    func drop(_ frame: RowFrame, by policy: DropPolicy) { end(exit.drop(frame, by: policy), use: frame.use) }

    /// Drops stored rows for lack of room.
    func drop(_ span: RowSpan) { end(exit.drop(span), use: span.use) }

    /// Their bytes have been taken back.
    func endDamaged(_ places: [RowPlace], use: Int) { end(exit.endDamaged(places.count, at: places), use: use) }

    /// The row is not sent again. It ends when its dead letter has a fate.
    func fail(_ frame: RowFrame, _ failure: RowFailure) {
        guard keepsExpiredRows || !failure.isExpired else { return drop(frame, by: .maxAge) }
        take(rows: -1, bytes: -frame.length)
        if replies { return answered.append(AnsweredRow(failed: frame, failure)) }
        failed.append(FailedRow(frame: Array(frame.bytes), failure: failure))
    }

    @inline(never)
    private func holdForReply(_ frame: RowFrame, of batch: SinkBatch) {
        take(rows: -1, bytes: -frame.length)
        answered.append(AnsweredRow(delivered: frame, attempts: batch.attempt, response: batch.lastAttempt?.received))
    }

    /// A delivered row ends, and a failed one goes on to its dead letter.
    func end(_ row: AnsweredRow, reply: ReplyEnd) {
        row.withFrame { frame in
            if let failure = row.failure {
                failed.append(FailedRow(frame: row.frame, failure: failure))
            } else {
                let receipt = exit.deliver(frame, attempts: row.attempts, status: row.status)
                change(frame.use) { $0.count(receipt) }
            }
            exit.note(reply, of: frame)
            change(frame.use) { $0.replies.count(reply) }
        }
    }

    func end(_ row: FailedRow, _ fate: FailedRow.Fate) {
        let receipt = exit.end(row, fate)
        change(row.withFrame(\.use)) { counters in
            counters.count(receipt)
            if row.failure.attempts > 1, !row.failure.isExpired { counters.retriedFailed += 1 }
        }
    }

    @inline(__always)
    private func end(_ receipt: RowExit.Receipt, use: Int) {
        take(rows: -receipt.rows, bytes: -receipt.bytes)
        change(use) { $0.count(receipt) }
    }

    // MARK: Rows that stay in their log for another lease

    func withdraw(_ frame: RowFrame) {
        assert(frame.place.isStored, "Only a log can take a row back.")
        withdraw(rows: 1, bytes: frame.length, use: frame.use)
    }

    func withdraw(_ span: RowSpan) { withdraw(rows: span.count, bytes: span.bytes, use: span.use) }

    /// Rows that were among the ``failed`` or the ``answered`` ones.
    func withdraw(failed count: Int, bytes size: Int, use: Int) {
        take(rows: count, bytes: size)
        withdraw(rows: count, bytes: size, use: use)
    }

    /// Rows that their log no longer has, since an earlier lease has ended them. Their bytes have been taken back.
    func forgetMissing(_ count: Int, use: Int) {
        rows -= count
        change(use) { $0.withdraw(count, bytes: 0) }
    }

    private func withdraw(rows count: Int, bytes size: Int, use: Int) {
        take(rows: -count, bytes: -size)
        withdrawnRows += count
        change(use) { $0.withdraw(count, bytes: size) }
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
