import Buffers
import DequeModule
import Dispatcher
import RowQueue

/// One attempt of a batch, which takes several transfers if it is large or the server refuses rows. It ends at the first refusal
/// that needs the worker's judgement. Rows are positions in the batch. Confined to the sink's thread. [ADR-0041]
final class ServerAttempt {
    /// Transfers in a row that lose a conflict, after which the rows wait for a retry. Each halves the next.
    private static let maxConflicts = 16

    let completion: WriteCompletion
    private let batch: SinkBatch
    private let history: ServerHistory
    private let recorder: AttemptRecorder
    private var plan: TransferPlan
    /// Of the running transfer.
    private var sent: [Int] = []
    private var startedAt: Int64 = 0
    private var conflictsInARow = 0
    /// The first row that the server has refused without showing that it is at fault. Only the rows before it are still sent.
    private var suspect: (row: Int, attempt: DeliveryAttempt)?
    /// The dead letters, and the first one's reason.
    private var refused: (rows: [Int], reason: String?) = ([], nil)
    /// The rows that have arrived and that the worker has not been told of.
    private var arrived: [Int] = []
    private var reportedRefusals = 0
    /// The rows of ``blockedStreams``. They are retried later, while the others go on.
    private var postponed: [Int] = []
    private var blockedStreams: Set<RowStream> = []
    /// The last refusal of a row's own target, such as an unknown topic.
    private var obstacle: DeliveryAttempt?

    init(_ batch: SinkBatch, _ completion: WriteCompletion, _ history: ServerHistory, _ recorder: AttemptRecorder) {
        self.batch = batch
        self.completion = completion
        self.history = history
        self.recorder = recorder
        plan = TransferPlan(count: batch.count)
    }

    func nextRows(_ now: Int64) -> [RowFrame] {
        startedAt = now
        history.limits.size.noteStart(now)
        let rows = plan.next(before: suspect?.row ?? .max)
        sent = history.limits.fit(history.targets.admitted(among: rows, of: batch, blocked: blockedStreams), of: batch)
        return sent.map { batch[$0] }
    }

    var isInterrupted: Bool { batch.isInterrupted }

    /// Ends the rows that the running transfer has confirmed so far.
    func report(_ confirmations: Transfer.Confirmations) {
        for case let (row, remark?) in confirmations { batch.note(remark, of: sent[row]) }
        completion.end(confirmations.map { sent[$0.row] })
    }

    /// - Returns: nil if another transfer follows.
    func conclude(_ transfer: Transfer, _ error: ServerError?) -> WriteOutcome? {
        let result = TransferResult(transfer, error, rows: sent)
        take(result)
        if let suspicion = result.suspicion {
            return outcome(record(result.open, suspicion.inDoubt).verdict, culprit: .unknownRow)
        }
        if let failure = result.failure {
            record(result.open, failure)
            conflictsInARow += 1
            guard failure.isConflict, conflictsInARow < Self.maxConflicts else { return outcome(failure.verdict) }
        }
        if let suspect, plan.pending.first == suspect.row {
            batch.note(suspect.attempt)
            return outcome(suspect.attempt.verdict, culprit: .row(suspect.row))
        }
        guard !plan.pending.isEmpty else {
            if let obstacle { batch.note(obstacle) }
            return outcome(obstacle.map { .obstructed(reason: $0.verdict.reason ?? "") } ?? .delivered)
        }
        // In this order, refusals among successes raise no alarm.
        completion.end(
            Array(refused.rows[exchange(&reportedRefusals, with: refused.rows.count)...]), refusal: refused.reason)
        completion.end(exchange(&arrived, with: []))
        return nil
    }

    // MARK: Results

    private func take(_ result: TransferResult) {
        confirm(result)
        let lastStored = result.confirmed.last { batch.wasStored(batch[$0].id) } ?? -1
        for (row, error) in result.refusals {
            // The server has stored a later row together with this refusal, so it does not refuse all rows.
            if error.culprit == .row || error.culprit == .likelyRow && row < lastStored {
                fail(row, error)
            } else if row < suspect?.row ?? .max {
                suspect = (row, record([row], error.inDoubt))
            }
        }
        if let first = result.refusals.first, !result.open.isEmpty {
            plan.noteRefusal(rowsBefore: result.open.count { $0 < first.row })
        }
        let blocked = result.obstructions.map(\.row)
        let refusesAll = result.failure?.refusesOnlyTarget == true
        history.targets.note(confirmed: result.confirmed, refused: refusesAll ? result.open : blocked, of: batch)
        guard let first = result.obstructions.first else { return }
        obstacle = record(blocked, first.error)
        postpone(blocked)
    }

    private func confirm(_ result: TransferResult) {
        let rows = result.confirmed
        guard !rows.isEmpty else { return }
        record(rows, nil)
        for (row, remark) in result.remarks { batch.note(remark, of: row) }
        plan.noteConfirmed(rows.count)
        conflictsInARow = 0
        arrived += rows
        plan.remove(rows)
    }

    private func fail(_ row: Int, _ error: ServerError) {
        record([row], error)
        refused.rows.append(row)
        refused.reason = refused.reason ?? error.verdict.reason
        plan.remove([row])
    }

    /// The rest of their streams must not overtake them.
    private func postpone(_ rows: [Int]) {
        blockedStreams.formUnion(rows.map(stream(of:)))
        let waiting = Array(plan.pending.filter { blockedStreams.contains(stream(of: $0)) })
        postponed += waiting
        plan.remove(waiting)
        if let suspect, waiting.contains(suspect.row) { self.suspect = nil }
    }

    private func outcome(_ verdict: Verdict, culprit: WriteOutcome.Culprit = .all) -> WriteOutcome {
        var outcome = WriteOutcome(
            verdict, for: postponed + plan.pending, refused: refused.rows, reason: refused.reason ?? "",
            batchCount: batch.count)
        outcome.culprit = culprit
        return outcome
    }

    private func stream(of row: Int) -> RowStream { history.targets.stream(of: batch[row]) }

    @discardableResult
    private func record(_ rows: [Int], _ error: ServerError?) -> DeliveryAttempt {
        recorder.record(rows, of: batch, error, startedAt: startedAt)
    }
}
