import RowQueue

/// A batch through all its attempts. Confined to the worker's thread; reused.
final class Delivery {
    let batch = SinkBatch()
    /// The batch's rows.
    private(set) var rows: [QueuedRow] = []
    /// The number of those that have not ended.
    private(set) var openRows = 0
    private(set) var bytes = 0
    /// Without the rows' origins, which are not sent.
    private(set) var requestBytes = 0
    /// Of the oldest row.
    private(set) var queuedAt = Int64.max

    /// Rises when it stops waiting, which voids its entry among its destination's retries.
    var ticket = 0
    var retryAt: Int64 = 0
    /// Replaces ``retryAt`` when it awaits evidence, and a row that may give it comes.
    var soonestRetry: Int64 = 0
    /// The receiver has named ``retryAt``.
    var isServerPaced = false
    /// Its entry among the saved batches, and whether that lists its rows.
    var savedKey: [UInt8]?
    var isSaved = false
    var history = History()
    /// While it is set, the batch has this row in place of ``rows``; see ``RouteSearch``.
    var witness: Witness?

    struct Witness {
        let row: QueuedRow
        /// When the batch's own rows were refused.
        let dueAt: Int64
        /// The number of attempts that the batch's own rows have had.
        let attempt: Int
        /// The last of those attempts.
        let last: DeliveryAttempt?
    }

    /// Why it waits for a retry.
    enum Wait {
        case failure
        /// See ``Verdict/obstructed(reason:)``.
        case obstacle
        /// See ``Verdict/Fault/undecided``.
        case evidence
        /// See ``Verdict/Fault/declined``.
        case declined
    }

    struct History {
        var firstFailure: Int64?
        /// Of its last failure.
        var reason: String?
        /// Those that count towards `retry.max_attempts`.
        var failures = 0
        /// When its last attempt failed, if access was denied.
        var deniedAt: Int64?
        /// Its destination's successes and the sink's at its last failure.
        var successes = 0
        var sinkSuccesses = 0
        /// Failures although its destination had taken other rows since the one before.
        var ownFailures = 0
        /// Those, and failures of a destination's only row although the sink had delivered others.
        var strikes = 0
        var wait = Wait.failure
        /// The sink's writes in which a row had arrived, at its last obstruction.
        var deliveringWrites = 0
        /// Its attempts that have ended undecided.
        var doubts = 0
        /// ``RouteEvidence/acceptedAt`` at the start of its last attempt.
        var acceptedAt = Int64.min
        /// Set if its next request is to have a witness.
        var witnessDueAt: Int64?
        /// The attempts of these very rows that were declined.
        var declines = 0
        /// Other rows' requests that begin from then on are evidence against it; nil until it is declined.
        var declinedAt: Int64?
        /// The receiver may have taken its rows in an attempt that has failed.
        var mayBeStored = false
        /// It is a part of a batch that kept failing.
        var isPart = false
        /// An operator has skipped it while it was in flight.
        var isSkipped = false
        /// Of the current attempt, like the next two.
        var isOverdue = false
        /// See ``DeclinePacer``.
        var isLeading = false
        var isForFailingDestination = false
    }

    var destination: UInt64 { rows[0].destination }

    /// Whether it keeps failing while others arrive: one row, or rows that the server refuses.
    func isStuck(_ now: Int64) -> Bool {
        guard now - (history.firstFailure ?? now) >= 5 * .second else { return false }
        switch history.wait {
        case .obstacle, .evidence: return true
        case .failure: return rows.count == 1 && history.strikes >= 2 && batch.attempt >= 5
        case .declined: return rows.count == 1 && history.strikes >= 1 && batch.attempt >= 5
        }
    }

    /// Whether the row may join it. A batch has rows of one log, so that it can be saved there.
    func takes(_ row: QueuedRow, _ limits: BatchSettings) -> Bool {
        guard let first = rows.first else { return true }
        return rows.count < limits.maxMessages && row.destination == first.destination && row.part == first.part
            && row.frame.place.isShared == first.frame.place.isShared
            && requestBytes + row.frame.requestLength <= limits.maxBytes
    }

    /// Whether a batch that awaits evidence may take another row. Its sink sends it in parts.
    func hasRoomForEvidence(_ limits: BatchSettings) -> Bool {
        rows.count < limits.maxMessages + 1000 && requestBytes < limits.maxBytes + (4 << 20)
    }

    func append(_ row: QueuedRow) {
        rows.append(row)
        if !row.hasEnded { openRows += 1 }
        batch.frames.append(row.frame)
        bytes += row.frame.length
        requestBytes += row.frame.requestLength
        queuedAt = min(queuedAt, row.queuedAt)
    }

    /// - Returns: false if it has ended already.
    func markEnded(_ row: Int) -> Bool {
        guard !exchange(&rows[row].hasEnded, with: true) else { return false }
        openRows -= 1
        return true
    }

    func replaceRows(with rest: [QueuedRow]) {
        rows.removeAll(keepingCapacity: rows.capacity <= 16_384)
        batch.frames.removeAll(keepingCapacity: true)
        openRows = 0
        bytes = 0
        requestBytes = 0
        queuedAt = .max
        for row in rest { append(row) }
    }

    func reset() {
        replaceRows(with: [])
        batch.reset()
        history = History()
        savedKey = nil
        isSaved = false
    }
}

/// Deliveries in no order, each of which can be removed in constant time. A delivery is in at most one.
struct DeliverySet {
    private(set) var all: [Delivery] = []

    var count: Int { all.count }
    var isEmpty: Bool { all.isEmpty }

    subscript(batch: SinkBatch) -> Delivery? {
        all.indices.contains(batch.slot) && all[batch.slot].batch === batch ? all[batch.slot] : nil
    }

    mutating func insert(_ delivery: Delivery) {
        delivery.batch.slot = all.count
        all.append(delivery)
    }

    mutating func remove(_ delivery: Delivery) {
        assert(self[delivery.batch] === delivery, "It is a member.")
        let last = all.removeLast()
        guard last !== delivery else { return }
        last.batch.slot = delivery.batch.slot
        all[last.batch.slot] = last
    }
}
