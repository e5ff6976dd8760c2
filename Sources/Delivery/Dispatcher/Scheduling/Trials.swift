import RowQueue

/// Sends the later rows of a failing row's key in its place, one at a time; see ``RowJudge``. They stay in their lane until they
/// end. Confined to the worker's thread.
final class Trials {
    /// When the judge has asked for the next trial, in monotonic nanoseconds.
    var dueAt: Int64?
    /// The requests of the rows that have been tried.
    private(set) var requests: [DeliveryID: SinkBatch] = [:]
    /// During a trial: a copy of its row, since the lane may drop its own, and the attempts of the failing row.
    private var running: (row: RowFrame, attempt: Int, last: DeliveryAttempt?)?

    var isRunning: Bool { running != nil }

    /// Puts the lane's first untried row into the batch, if there is one.
    func start(in lane: Lane, _ batch: SinkBatch, _ ledger: RowLedger) {
        guard let next = lane.rows.first(where: { requests[$0.frame.id] == nil }) else { return }
        let row = ledger.copy(next.frame)
        running = (row, batch.attempt, batch.lastAttempt)
        lane.triedRows = requests.count + 1
        batch.frames = [row]
        batch.attempt = 0
    }

    /// Gives the batch its own row back.
    /// - Parameter isAnswered: the receiver has accepted or refused the trial's row.
    func end(isAnswered: Bool, _ delivery: Delivery, _ ledger: RowLedger) {
        guard let (row, attempt, last) = running.take() else { return }
        let batch = delivery.batch
        if isAnswered { requests[row.id] = batch.summary }
        ledger.release(row)
        batch.frames = delivery.rows.map(\.frame)
        batch.attempt = attempt
        if let last { batch.note(last) }
    }
}
