import Buffers
import DequeModule
import Dispatcher
import RowQueue

/// One attempt of a batch, which takes several transfers if rows are refused. Rows are positions in the batch. Confined to the
/// sink's thread. [ADR-0041]
///
/// A refused row that may not be at fault keeps its place, and a later row is sent ahead of it as a *witness*. If the server takes
/// that, the refused row is sent once more, and then is either stored or a dead letter.
final class ServerAttempt {
    /// Transfers with refusals in a row, after which the attempt ends undecided.
    private static let maxDoubts = 32
    /// After a transfer of so many nanoseconds two suffice, so that the alarm is not late.
    private static let slowRefusal: Int64 = .second
    /// Witnesses of one attempt that have been refused in an earlier one.
    private static let maxRepeats = 4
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
    /// The next or the running transfer's row, if it is a witness.
    private var witness: Int?
    /// Witnesses that the server has stored. Each is sent again if an earlier row of its stream follows it.
    private var early: Set<Int> = []
    /// The pending rows that were refused in this attempt.
    private var doubted: [Int: ServerError] = [:]
    private var lastDoubt: DeliveryAttempt?
    private var doubtsInARow = 0
    private var repeats = 0
    private var conflictsInARow = 0
    /// Nil until the batch has had a refusal.
    private var knownDoubts: BatchDoubts?
    private var hasSucceeded = false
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
    private var waitsOnlyForParents = true

    init(_ batch: SinkBatch, _ completion: WriteCompletion, _ history: ServerHistory, _ recorder: AttemptRecorder) {
        self.batch = batch
        self.completion = completion
        self.history = history
        self.recorder = recorder
        knownDoubts = batch.sinkNotes as? BatchDoubts
        plan = TransferPlan(count: batch.count, firstSize: knownDoubts?.isInDoubt(0) == true ? 1 : batch.count)
    }

    private var doubts: BatchDoubts {
        let doubts = knownDoubts ?? BatchDoubts(batch, history)
        knownDoubts = doubts
        batch.sinkNotes = doubts
        return doubts
    }

    /// - Returns: also whether they are only to be judged.
    func nextRows(_ now: Int64) -> (rows: [RowFrame], isWitness: Bool) {
        startedAt = now
        history.limits.size.noteStart(now)
        if let witness {
            sent = [witness]
        } else {
            let isPlain = doubted.isEmpty && early.isEmpty
            let rows = plan.next(isAlone: isPlain ? nil : { self.doubted[$0] != nil || self.early.contains($0) })
            sent = history.limits.fit(
                history.targets.admitted(among: rows, of: batch, blocked: blockedStreams), of: batch)
        }
        return (sent.map { batch[$0] }, witness != nil)
    }

    var isInterrupted: Bool { batch.isInterrupted }

    /// Ends the rows that the running transfer has confirmed so far.
    func report(_ confirmations: Transfer.Confirmations) {
        guard witness == nil else { return }
        for case let (row, remark?) in confirmations { batch.note(remark, of: sent[row]) }
        completion.end(confirmations.map { sent[$0.row] })
    }

    /// - Returns: nil if another transfer follows.
    func conclude(_ transfer: Transfer, _ error: ServerError?) -> WriteOutcome? {
        var result = TransferResult(transfer, error, rows: sent)
        if let row = witness.take() {
            take(result, ofWitness: row, isTrial: transfer.isTrial)
        } else {
            result.postponeRefusals { $0.error.lacksParent && waitsForParent($0.row) }
            take(result)
        }
        if let failure = result.failure {
            record(result.open, failure)
            conflictsInARow += 1
            guard failure.isConflict, conflictsInARow < Self.maxConflicts else { return outcome(failure.verdict) }
        }
        if let outcome = advance() { return outcome }
        // In this order, refusals among successes raise no alarm.
        completion.end(
            Array(refused.rows[exchange(&reportedRefusals, with: refused.rows.count)...]), refusal: refused.reason)
        completion.end(exchange(&arrived, with: []))
        return nil
    }

    /// Chooses a witness if the first row needs one.
    /// - Returns: nil if another transfer follows.
    private func advance() -> WriteOutcome? {
        while let first = plan.pending.first {
            if early.remove(first) != nil {
                arrived.append(first)
                end([first])
                continue
            }
            guard let lastDoubt, doubts.isInDoubt(first) else { return nil }
            let isOfTarget = history.evidence.hasFailingTarget(batch[first])
            let rows = Array(plan.pending.filter { !early.contains($0) && (!isOfTarget || haveSameTarget($0, first)) })
            let untried = doubts.untriedWitness(among: rows, prefersLast: history.canRollBack && doubtsInARow % 2 == 0)
            let mayConvict = history.evidence.hasCredit || doubted[first].map { $0.culprit != .likelyServer } == true
            let proven = mayConvict ? doubts.provenWitness(among: rows) : nil
            let limit = MonotonicClock.nanoseconds - startedAt < Self.slowRefusal ? Self.maxDoubts : 2
            if doubtsInARow < limit { witness = proven ?? untried ?? repeatedWitness(among: rows) }
            guard witness == nil else { return nil }
            guard isOfTarget else { return endUndecided(lastDoubt, hasUntriedRows: untried != nil) }
            postpone(targetOf: first, lastDoubt)
        }
        return finalOutcome()
    }

    // MARK: Results

    private func take(_ result: TransferResult) {
        // Only a success after a refusal speaks against the refused row.
        let lastSuccess = result.lastSuccess ?? -1
        let verdicts = result.refusals.map { (refusal: $0, isAtFault: isAtFault($0, hasSuccess: lastSuccess >= 0)) }
        for (refusal, isAtFault) in verdicts where !isAtFault && refusal.row < lastSuccess { doubt(refusal) }
        if lastSuccess >= 0 { noteSuccess(result) }
        for (refusal, isAtFault) in verdicts where !isAtFault && refusal.row > lastSuccess { doubt(refusal) }
        confirm(result)
        fail(verdicts.filter(\.isAtFault).map(\.refusal))
        if let first = result.refusals.first {
            if lastSuccess < 0, verdicts.contains(where: { !$0.isAtFault }) { doubtsInARow += 1 }
            plan.noteRefusal(rowsBefore: result.open.count { $0 < first.row })
        }
        if let suspicion = result.suspicion {
            record(result.open, suspicion)
            plan.suspect(result.open)
        }
        let blocked = result.obstructions.map(\.row)
        let refusesAll = result.failure?.refusesOnlyTarget == true
        history.targets.note(confirmed: result.confirmed, refused: refusesAll ? result.open : blocked, of: batch)
        guard let first = result.obstructions.first else { return }
        obstacle = record(blocked, first.error)
        if !result.obstructions.allSatisfy(\.error.lacksParent) { waitsOnlyForParents = false }
        postpone(blocked)
    }

    /// A witness has no outcome yet, since its refusal may depend on the rows before it.
    private func take(_ result: TransferResult, ofWitness row: Int, isTrial: Bool) {
        guard result.failure == nil else { return }
        if result.lastSuccess == nil { doubtsInARow += 1 } else { noteSuccess(result, isRepeated: doubts.isSpent(row)) }
        if let refusal = result.refusals.first { return doubt(refusal) }
        guard isTrial ? result.lastSuccess != nil : !result.confirmed.isEmpty else {
            return doubts.noteRefusal(of: row)
        }
        doubts.noteTaken(witness: row)
        doubted[row] = nil
        if !isTrial { noteEarly(row, result) }
    }

    private func noteEarly(_ row: Int, _ result: TransferResult) {
        let stream = stream(of: row)
        guard plan.pending.prefix(while: { $0 < row }).contains(where: { self.stream(of: $0) == stream }) else {
            return confirm(result)
        }
        record([row], nil)
        for (row, remark) in result.remarks { batch.note(remark, of: row) }
        early.insert(row)
    }

    private func noteSuccess(_ result: TransferResult, isRepeated: Bool = false) {
        history.evidence.noteSuccess(of: result.confirmed.lazy.map { [batch] in batch[$0] }, isRepeated: isRepeated)
        hasSucceeded = true
        doubtsInARow = 0
    }

    private func confirm(_ result: TransferResult) {
        let rows = result.confirmed
        guard !rows.isEmpty else { return }
        record(rows, nil)
        for (row, remark) in result.remarks { batch.note(remark, of: row) }
        plan.noteConfirmed(rows.count)
        conflictsInARow = 0
        arrived += rows
        let frames = rows.lazy.map { [batch] in batch[$0] }
        history.parents.noteStored(
            frames.map(\.id), oldest: frames.map(\.eventMilliseconds).min() ?? .max, now: MonotonicClock.nanoseconds)
        end(rows)
        repeatWitnesses(after: rows)
    }

    /// The server has stored something of these rows, so the witnesses that have overtaken them are sent again.
    private func repeatWitnesses(after rows: [Int]) {
        guard !early.isEmpty else { return }
        let streams = Set(rows.map(stream(of:)))
        early = early.filter { !streams.contains(stream(of: $0)) }
    }

    private func isAtFault(_ refusal: TransferResult.RowError, hasSuccess: Bool) -> Bool {
        let culprit = refusal.error.culprit
        guard culprit != .row else { return true }
        if doubts.failsAlone(refusal.row) { return culprit != .likelyServer || history.evidence.spendCredit() }
        guard !history.evidence.hasFailingTarget(batch[refusal.row]) else { return false }
        // Otherwise a witness goes first, which spares the rows of a backlog.
        return culprit == .likelyRow && (hasSucceeded || hasSuccess) && doubtsInARow == 0 && history.evidence.believe(1)
    }

    private func doubt(_ refusal: TransferResult.RowError) {
        doubts.noteRefusal(of: refusal.row)
        doubted[refusal.row] = refusal.error
        var error = refusal.error
        error.verdict = .paused(reason: error.verdict.reason ?? "", fault: .undecided)
        lastDoubt = record([refusal.row], error)
    }

    private func fail(_ refusals: [TransferResult.RowError]) {
        for (row, error) in refusals {
            record([row], error)
            if error.culprit != .row { history.evidence.noteFault(of: batch[row]) }
            history.parents.forget(batch[row].id)
        }
        refused.rows += refusals.map(\.row)
        refused.reason = refused.reason ?? refusals.first?.error.verdict.reason
        end(refusals.map(\.row))
        repeatWitnesses(after: refusals.filter(\.error.isPartial).map(\.row))
    }

    private func waitsForParent(_ row: Int) -> Bool {
        history.parents.waits(
            batch[row].id, rowTime: batch[row].eventMilliseconds, wallTime: WallClock.microseconds / 1000,
            now: MonotonicClock.nanoseconds)
    }

    /// The rest of their streams must not overtake them.
    private func postpone(_ rows: [Int]) {
        blockedStreams.formUnion(rows.map(stream(of:)))
        let waiting = Array(plan.pending.filter { blockedStreams.contains(stream(of: $0)) })
        postponed += waiting
        plan.remove(waiting)
    }

    /// The target's rows wait while the others go on, and its later rows become witnesses in the next attempts.
    private func postpone(targetOf row: Int, _ doubt: DeliveryAttempt) {
        postpone(Array(plan.pending.filter { haveSameTarget($0, row) }))
        obstacle = doubt
        waitsOnlyForParents = false
        doubtsInARow = 0
        batch.wantsLaterRows = true
    }

    private func haveSameTarget(_ one: Int, _ other: Int) -> Bool {
        batch[one].target.elementsEqual(batch[other].target)
    }

    private func end(_ rows: [Int]) {
        plan.remove(rows)
        guard let knownDoubts else { return }
        knownDoubts.forget(rows)
        for row in rows { doubted[row] = nil }
    }

    // MARK: Doubts

    private func repeatedWitness(among rows: [Int]) -> Int? {
        repeats += 1
        return repeats > Self.maxRepeats ? nil : doubts.repeatedWitness(among: rows.filter { doubted[$0] == nil })
    }

    private func endUndecided(_ doubt: DeliveryAttempt, hasUntriedRows: Bool) -> WriteOutcome {
        let refusals = plan.pending.compactMap { row in doubted[row].map { (row: row, error: $0) } }
        let isBelieved = history.evidence.believe(plan.pending.count)
        if isBelieved, refusals.count == plan.pending.count, refusals.allSatisfy({ $0.error.culprit == .likelyRow }) {
            fail(refusals)
            return finalOutcome()
        }
        batch.note(doubt)
        batch.wantsLaterRows = true
        let reason = doubt.verdict.reason ?? ""
        return outcome(.paused(reason: reason, after: hasUntriedRows ? .zero : nil, fault: .undecided))
    }

    /// No row is pending.
    private func finalOutcome() -> WriteOutcome {
        guard let obstacle else { return outcome(.delivered) }
        batch.note(obstacle)
        batch.isWaitBounded = waitsOnlyForParents
        return outcome(.obstructed(reason: obstacle.verdict.reason ?? ""))
    }

    private func outcome(_ verdict: Verdict) -> WriteOutcome {
        WriteOutcome(
            verdict, for: postponed + plan.pending, refused: refused.rows, reason: refused.reason ?? "",
            batchCount: batch.count)
    }

    private func stream(of row: Int) -> RowStream { history.targets.stream(of: batch[row]) }

    @discardableResult
    private func record(_ rows: [Int], _ error: ServerError?) -> DeliveryAttempt {
        recorder.record(rows, of: batch, error, startedAt: startedAt)
    }
}
