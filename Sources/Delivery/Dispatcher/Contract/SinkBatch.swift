package import RowQueue

/// What sets a row apart from the others that a write reports as delivered.
package enum RowRemark: Sendable {
    /// The server has accepted its statement, which changed nothing.
    case unaffected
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
    /// Set by a sink: the next attempt is to have the next rows of the same order keys too, even beyond the batch's limits.
    package var wantsLaterRows = false
    /// Set by a sink with ``Verdict/obstructed(reason:)``: the sink itself ends the wait soon. So it uses up no attempts, which
    /// would fail the rows behind the obstructed one too.
    package var isWaitBounded = false
    /// The action is being edited, moved or stopped. A write that takes several requests is to start no further one.
    package internal(set) var isInterrupted = false
    /// What the sink wants to know of it at its next attempt.
    package var sinkNotes: AnyObject?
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

    func reset() {
        if !remarks.isEmpty { remarks = [:] }
        frames.removeAll(keepingCapacity: frames.capacity <= 16_384)
        attempt = 0
        wantsLaterRows = false
        isInterrupted = false
        sinkNotes = nil
        lastAttempt = nil
        successStatus = nil
        if !refusals.isEmpty { refusals = [:] }
    }
}
