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
    /// The receiver has named ``retryAt``.
    var isServerPaced = false
    /// Its entry among the saved batches, and whether that lists its rows.
    var savedKey: [UInt8]?
    var isSaved = false
    var record = FailureRecord()
    /// Nil until it has a trial.
    var trials: Trials?
    /// An operator has skipped it while it was in flight.
    var isSkipped = false
    /// The current attempt takes so long that it does not count against the window.
    var isOverdue = false
    /// The current attempt began while its destination had failures.
    var isForFailingDestination = false

    var destination: UInt64 { rows[0].destination }

    func isStuck(_ now: Int64) -> Bool { record.isStuck(rows: rows.count, now) }

    /// Whether the row may join it. A batch has rows of one log, so that it can be saved there.
    func takes(_ row: QueuedRow, _ limits: BatchSettings) -> Bool {
        guard let first = rows.first else { return true }
        return rows.count < limits.maxMessages && row.destination == first.destination && row.part == first.part
            && row.frame.place.isShared == first.frame.place.isShared
            && requestBytes + row.frame.requestLength <= limits.maxBytes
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
        record = FailureRecord()
        trials = nil
        isSkipped = false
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
