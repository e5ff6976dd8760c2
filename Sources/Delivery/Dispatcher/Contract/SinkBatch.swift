package import RowQueue

/// What sets a row apart from the others that a write reports as delivered.
package enum RowRemark: Sendable {
    /// The server has accepted its statement, which changed nothing.
    case unaffected
    /// The server has stored it in place of an earlier row.
    case overwrote
    /// Its message had expired, so it was not sent.
    case expired
}

/// The rows of one write. Confined to the worker's thread.
package final class SinkBatch {
    var frames: [RowFrame] = []
    /// 1 for the first.
    package internal(set) var attempt = 0
    /// When this attempt started, in monotonic nanoseconds.
    package internal(set) var startedAt: Int64 = 0
    private(set) var lastAttempt: DeliveryAttempt?
    /// Of the last request that has delivered any of its rows.
    private(set) var successStatus: Int?
    /// The attempts in which single rows were refused.
    private(set) var refusals: [DeliveryID: DeliveryAttempt] = [:]
    private(set) var remarks: [DeliveryID: RowRemark] = [:]
    /// Whether the receiver may have had a request with these very rows before.
    package internal(set) var isRepeat = false
    /// The action is being edited, moved or stopped. A write that takes several requests is to start no further one.
    package internal(set) var isInterrupted = false
    /// Its index in the scheduler's set that has it.
    var slot = -1

    package var count: Int { frames.count }
    package subscript(index: Int) -> RowFrame { frames[index] }

    /// The id of a request with these rows: a single row's own, or a hash of all their ids. It depends on nothing else, so a
    /// receiver never sees one id with different rows.
    /// - Parameter rows: positions in the batch; at least one.
    package func id(of rows: [Int]) -> DeliveryID {
        guard rows.count > 1 else { return self[rows[0]].id }
        var sum = DeliveryID(high: 0, low: 0)
        for row in rows {
            withUnsafeBytes(of: self[row].id) { bytes in
                sum.high &+= stableHash(bytes, seed: 1)
                sum.low &+= stableHash(bytes, seed: 2)
            }
        }
        return sum
    }

    var id: DeliveryID { id(of: Array(frames.indices)) }

    /// For dead letters and the adaptive concurrency.
    package func note(_ attempt: DeliveryAttempt) {
        lastAttempt = attempt
        if case .delivered = attempt.verdict { successStatus = attempt.status }
        if case .permanent = attempt.verdict, attempt.rows == 1 { refusals[attempt.id] = attempt }
    }

    package func note(_ remark: RowRemark, of row: Int) { remarks[self[row].id] = remark }

    /// Whether the delivery of this row shows that the receiver stores rows.
    package func wasStored(_ row: DeliveryID) -> Bool { remarks.isEmpty || remarks[row] ?? .overwrote == .overwrote }

    /// A batch without rows that has what this one knows about its attempts.
    var summary: SinkBatch {
        let copy = SinkBatch()
        (copy.attempt, copy.lastAttempt, copy.successStatus, copy.remarks) = (
            attempt, lastAttempt, successStatus, remarks
        )
        return copy
    }

    func reset() {
        if !remarks.isEmpty { remarks = [:] }
        frames.removeAll(keepingCapacity: frames.capacity <= 16_384)
        attempt = 0
        isInterrupted = false
        lastAttempt = nil
        successStatus = nil
        if !refusals.isEmpty { refusals = [:] }
    }
}
