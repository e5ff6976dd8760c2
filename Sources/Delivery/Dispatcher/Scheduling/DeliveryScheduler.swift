import RowQueue
import RuleEngine

/// Decides which batch is sent when, and what follows from its outcome. It does no I/O and reads no clock. Confined to the
/// worker's thread. [ADR-0022, ADR-0037]
final class DeliveryScheduler {
    /// What a write has meant for its rows.
    struct Report {
        /// The rows that have failed for the last time, and why.
        var failed: (rows: Int, reason: String)?
        /// The failure says nothing about the receiver.
        var isOwnFault = false
        var isBreakerOpen = false
        /// At least one row has arrived.
        var hasDelivered = false
        /// When the write began.
        var startedAt: Int64 = 0
    }

    let lanes: RowLanes
    let destinations: Destinations
    var window: RequestWindow
    var isPaused = false
    /// Holds no secret and no payload.
    private(set) var lastFailure: String?
    /// The batches that wait for a retry.
    var waiting: DeliverySet { retries.waiting }

    private let settings: WorkerSettings
    private let ledger: RowLedger
    private let retries: RetryQueue
    private var judge: RowJudge
    private var spare: [Delivery] = []
    private var lastPartID: UInt32 = 0

    /// - Parameter pacer: that of the previous run.
    init(_ settings: WorkerSettings, _ ledger: RowLedger, random: RandomSource, after pacer: RequestPacer?) {
        self.settings = settings
        self.ledger = ledger
        destinations = Destinations(settings)
        lanes = RowLanes(settings, ledger, destinations)
        retries = RetryQueue(destinations)
        judge = RowJudge(settings, random: random)
        window = RequestWindow(settings, after: pacer)
    }

    // MARK: Starting

    /// It is in flight until ``complete(_:_:now:)``.
    func next(_ now: Int64) -> Delivery? {
        guard !isPaused, window.nextStart(now, discountsOverdue: destinations.areSeveral) <= now else { return nil }
        while let destination = destinations.next(now, prefersFailing: window.hasRoomForFailing) {
            // It gets another turn when one of its requests ends.
            guard destination.inflight < (destinations.areShared ? window.limitPerDestination : window.limit) else {
                continue
            }
            let delivery = nextDelivery(of: destinations.change(destination.key), now)
            delivery.isForFailingDestination = destination.breaker.failures > 0
            delivery.batch.isRepeat =
                delivery.batch.attempt > 0 && (delivery.record.failures > 0 || delivery.record.mayBeStored)
            delivery.batch.attempt += 1
            delivery.batch.startedAt = now
            destinations.started(destination, now)
            window.start(delivery, now)
            count(delivery.rows) { [isRetry = delivery.batch.attempt > 1] counters in
                counters.queuing -= 1
                counters.inflight += 1
                if isRetry { counters.retried += 1 }
            }
            return delivery
        }
        return nil
    }

    /// New rows and retries take turns, since the receiver may refuse either of them forever.
    private func nextDelivery(of destination: Destination, _ now: Int64) -> Delivery {
        let hasNewRows = destination.waiting == 0 || destinations.readyAt(destination, now) <= now
        let holdsRetries = destination.breaker.blockedUntil(now, forNewRows: false) != nil
        if !holdsRetries, let retry = destination.dueRetry(now, settings),
            !hasNewRows || !destination.owesTurnToNewRows || retry.trials?.dueAt != nil
        {
            retries.remove(retry)
            // A search for bad rows goes on until a row is alone, which soon shows an outage.
            destination.owesTurnToNewRows = retry.record.failures > 0 || retry.rows.count == 1
            startTrial(of: retry, now)
            return retry
        }
        destination.owesTurnToNewRows = false
        let delivery = spare.popLast() ?? Delivery()
        if !destination.breaker.isClosed, destination.failure?.verdict.fault?.namesRequest == true {
            lanes.fill(probe: delivery, from: destination)
        }
        if delivery.rows.isEmpty { lanes.fill(delivery, from: destination) }
        delivery.batch.attempt = Int(delivery.rows[0].part.attempts)
        delivery.record = FailureRecord(isPart: delivery.batch.attempt > 0)
        return delivery
    }

    /// When ``next(_:)`` may have a result.
    func nextStart(_ now: Int64) -> Int64 {
        let turn = isPaused ? .max : destinations.nextTurn(now)
        return turn == .max ? .max : max(turn, window.nextStart(now, discountsOverdue: destinations.areSeveral))
    }

    /// When the rate limit or a breaker stops holding back new rows; `.max` if neither does, or an answer decides.
    func blockEnd(_ now: Int64) -> Int64 {
        min(window.isRateLimited(now) ? window.rateLimitEnd : .max, destinations.blockedUntil(now) ?? .max)
    }

    /// When the next retry or probe is due; nil if none is scheduled.
    func nextAttempt(_ now: Int64) -> Int64? {
        guard !isPaused, !waiting.isEmpty || destinations.isBlocked(now), case let turn = destinations.nextTurn(now),
            turn != .max
        else { return nil }
        return turn
    }

    /// Makes a batch that an earlier lease has sent due for a retry.
    /// - Returns: false if its rows have to form new batches.
    func restore(_ chunk: RowChunk, queuedAt: Int64, attempts: Int, savedKey: [UInt8]?) -> Bool {
        let delivery = Delivery()
        guard lanes.restore(chunk, queuedAt: queuedAt, into: delivery) else { return false }
        delivery.batch.attempt = attempts
        delivery.savedKey = savedKey
        delivery.isSaved = savedKey != nil
        delivery.record.mayBeStored = true
        retries.add(delivery, until: .min)
        return true
    }

    // MARK: Outcomes

    /// Ends rows of a write that continues.
    /// - Parameter refusal: nil if they have arrived.
    func end(_ rows: [Int], of batch: SinkBatch, refusal: String?) -> Report? {
        guard let delivery = window.inflight[batch], delivery.trials?.isRunning != true,
            case let rows = rows.filter(delivery.markEnded), !rows.isEmpty
        else { return nil }
        window.rows -= rows.count
        for row in rows {
            ledger.change(batch[row].use) { counters in
                counters.inflight -= 1
                counters.queuing += 1
                if refusal == nil, batch.attempt > 1 { counters.retriedSuccess += 1 }
            }
            if refusal == nil { ledger.deliver(batch[row], of: batch) } else { fail(batch[row], cause: nil, of: batch) }
        }
        return Report(failed: refusal.map { (rows.count, $0) }, hasDelivered: refusal == nil)
    }

    /// Asks the running writes to end early. The run must not go on.
    func interruptWrites() { for delivery in window.inflight.all { delivery.batch.isInterrupted = true } }

    /// Ends a write without a verdict. Its open rows wait for the next run.
    func cancel(_ batch: SinkBatch) {
        guard let delivery = window.inflight[batch] else { preconditionFailure("A write completes once.") }
        delivery.trials?.end(isAnswered: false, delivery, ledger)
        _ = land(delivery)
        guard delivery.openRows > 0 else { return end(delivery) { _ in } }
        if delivery.openRows < batch.count {
            let open = delivery.rows.indices.filter { !delivery.rows[$0].hasEnded }
            endFirstRows(of: delivery, WriteOutcome(.delivered, delivered: batch.count, except: open))
        }
        retries.add(delivery, until: .max)
    }

    func complete(_ batch: SinkBatch, _ outcome: WriteOutcome, now: Int64) -> Report {
        guard let delivery = window.inflight[batch] else { preconditionFailure("A write completes once.") }
        let destination = land(delivery)
        var report = Report(startedAt: batch.startedAt)
        let verdict = outcome.verdict
        lastFailure = verdict.reason
        if let trials = delivery.trials, trials.isRunning {
            endTrial(trials, of: delivery, at: destination, verdict, now, &report)
            return report
        }
        var culprit = outcome.culprit
        if outcome.delivered > 0, verdict != .delivered || outcome.refusal != nil,
            outcome.delivered < batch.count || !outcome.except.isEmpty
        {
            if let refusal = outcome.refusal,
                case let count = refusal.rows.count(where: { !delivery.rows[$0].hasEnded }),
                count > 0
            {
                report.failed = (count, refusal.reason)
            }
            let except = Set(outcome.except)
            let arrived = (0..<outcome.delivered).filter { !except.contains($0) }.map { delivery.rows[$0] }
            if !arrived.isEmpty { noteArrival(of: arrived, in: delivery, at: destination, now, &report) }
            let id: DeliveryID? = if case .row(let row) = culprit { batch[row].id } else { nil }
            endFirstRows(of: delivery, outcome)
            if let row = delivery.rows.firstIndex(where: { $0.frame.id == id }) { culprit = .row(row) }
            // The rest of a batch that is advancing has not failed yet.
            if report.hasDelivered { delivery.record = FailureRecord() }
        }
        switch verdict {
        case .delivered:
            if batch.count > 0 { noteArrival(of: delivery.rows, in: delivery, at: destination, now, &report) }
            destinations.succeeded(destination, now)
            window.noteSuccess(of: batch, now)
            if batch.attempt > 1 { count(delivery.rows) { $0.retriedSuccess += 1 } }
            end(delivery) { ledger.deliver($0, of: batch) }
        case .permanent where culprit == .all:
            destinations.succeeded(destination, now)
            fail(delivery, cause: nil, &report)
        default:
            if case .row(let row) = culprit, delivery.rows.count > 1 {
                split(delivery, keeping: row..<row + 1, isHalved: false)
            }
            let ruling = judge.rule(on: verdict, of: situation(of: delivery, at: destination), &delivery.record, now)
            apply(ruling, to: delivery, at: destination, verdict, now, &report)
        }
        return report
    }

    /// The delivery is no longer in flight.
    private func land(_ delivery: Delivery) -> Destination {
        window.end(delivery)
        count(delivery.rows) { counters in
            counters.inflight -= 1
            counters.queuing += 1
        }
        let destination = destinations.change(delivery.destination)
        destination.inflight -= 1
        return destination
    }

    private func noteArrival(
        of rows: [QueuedRow], in delivery: Delivery, at destination: Destination, _ now: Int64, _ report: inout Report
    ) {
        let batch = delivery.batch
        report.hasDelivered = true
        destinations.succeeded(destination, now)
        guard rows.contains(where: { batch.wasStored($0.frame.id) }) else { return }
        destination.acceptedAt = max(destination.acceptedAt, batch.startedAt)
        judge.noteAccepted(delivery.record, keys: rows.lazy.map(lanes.key(of:)), startedAt: batch.startedAt)
        retries.noteAcceptance(now)
    }

    // MARK: Failures

    private func situation(of delivery: Delivery, at destination: Destination) -> RowJudge.Situation {
        let first = delivery.rows[0]
        let lane = lanes.lane(heldBy: first)
        return RowJudge.Situation(
            count: delivery.rows.count,
            key: settings.order.isOrdered || destinations.areSeveral ? lanes.key(of: first) : nil,
            queuedAt: delivery.queuedAt, destinationAcceptedAt: destination.acceptedAt,
            hasOtherRows: destination.ready.first != nil, laterRows: lane.map(lanes.sendableRows) ?? 0,
            isNextRowForDestination: lane?.rows.first?.destination == first.destination,
            isMemoryFull: retries.waitingBytes > settings.memoryBytes / 2)
    }

    private func apply(
        _ ruling: RowJudge.Ruling, to delivery: Delivery, at destination: Destination, _ verdict: Verdict, _ now: Int64,
        _ report: inout Report
    ) {
        let asked = verdict.retryAfter.flatMap(settings.retry.honored).map(now.addingSaturating) ?? 0
        if ruling.blame != .rows, verdict.maySignifyLoad, destinations.isSignOfLoad(failureOf: destination, now) {
            window.noteFailure(of: delivery.batch, isThrottled: verdict.fault == .overload, now)
        }
        if verdict.fault == nil {
            destinations.succeeded(destination, now)
        } else {
            destinations.failed(destination, verdict, ruling.blame, notBefore: asked, now)
        }
        report.isOwnFault = ruling.blame == .rows
        report.isBreakerOpen = !destination.breaker.isClosed
        if delivery.record.triedRows == 0 { delivery.trials = nil }
        switch delivery.isSkipped ? .fail(cause: RowFailure.skippedCause) : ruling.step {
        case .fail(let cause): fail(delivery, cause: cause, &report)
        case .failWithTriedRows: failWithTriedRows(delivery, &report)
        case .halve:
            split(delivery, keeping: 0..<delivery.rows.count / 2, isHalved: true)
            retries.add(delivery, until: max(asked, now), isServerPaced: asked > 0)
        case .tryNextRow:
            delivery.trials = delivery.trials ?? Trials()
            delivery.trials?.dueAt = now
            retries.add(delivery, until: .min)
        case .retry(let delay):
            if delivery.record.isObstructed { lanes.divert(delivery) }
            retries.add(
                delivery, until: max(asked, now.addingSaturating(delay)), isServerPaced: asked > 0,
                awaitsAcceptance: ruling.awaitsAcceptance && asked == 0)
        case .pause:
            // An open breaker times the probes. Otherwise a success of other rows ends the wait.
            let delay = destination.breaker.isClosed ? settings.breaker.openFor.nanoseconds : 0
            retries.add(delivery, until: max(asked, now.addingSaturating(delay)), isServerPaced: asked > 0)
        }
    }

    /// The other rows go back to their lanes.
    /// - Parameter isHalved: the other rows may have caused the failure too, and form a batch of their own.
    private func split(_ delivery: Delivery, keeping kept: Range<Int>, isHalved: Bool) {
        let rows = Array(delivery.rows[kept])
        var others = delivery.rows
        others.removeSubrange(kept)
        if isHalved {
            lastPartID &+= 1
            let part = BatchPart(id: lastPartID, attempts: Int32(clamping: delivery.batch.attempt))
            for index in others.indices { others[index].part = part }
        }
        lanes.putBack(others)
        lanes.release(others, except: rows)
        delivery.replaceRows(with: rows)
        delivery.record = FailureRecord(isPart: isHalved)
        delivery.isSaved = false
    }

    // MARK: Trials

    /// A trial that cannot follow at once is left out, since the receiver may have recovered meanwhile.
    private func startTrial(of delivery: Delivery, _ now: Int64) {
        guard let trials = delivery.trials, let dueAt = trials.dueAt.take() else { return }
        if now - max(dueAt, window.rateLimitEnd) < .second, let lane = lanes.lane(heldBy: delivery.rows[0]) {
            trials.start(in: lane, delivery.batch, ledger)
        }
        // It counts all the same, so that the round ends.
        if !trials.isRunning { delivery.record.triedRows += 1 }
    }

    private func endTrial(
        _ trials: Trials, of delivery: Delivery, at destination: Destination, _ verdict: Verdict, _ now: Int64,
        _ report: inout Report
    ) {
        let rows = situation(of: delivery, at: destination)
        if verdict == .delivered, delivery.batch.wasStored(delivery.batch[0].id) {
            trials.end(isAnswered: true, delivery, ledger)
            judge.noteTrialAccepted(of: rows, delivery.record, now)
            noteArrival(of: delivery.rows, in: delivery, at: destination, now, &report)
            return failWithTriedRows(delivery, &report)
        }
        let tried = delivery.record.triedRows
        let ruling = judge.rule(onTrial: verdict, of: rows, &delivery.record, now)
        trials.end(isAnswered: delivery.record.triedRows > tried, delivery, ledger)
        apply(ruling, to: delivery, at: destination, verdict, now, &report)
    }

    /// The rows that have been tried end with the failing one, so that none of them is sent after a later row.
    private func failWithTriedRows(_ delivery: Delivery, _ report: inout Report) {
        let first = delivery.rows[0]
        var count = 1
        lastFailure = delivery.record.verdict?.reason
        fail(first.frame, cause: nil, of: delivery.batch)
        _ = delivery.markEnded(0)
        while let lane = lanes.lane(heldBy: first), let row = lane.rows.first,
            let request = delivery.trials?.requests[row.frame.id]
        {
            let isDelivered = request.lastAttempt?.verdict == .delivered
            if !isDelivered { count += 1 }
            lanes.endFirst(of: lane) {
                isDelivered ? ledger.deliver($0, of: request) : fail($0, cause: nil, of: request)
            }
        }
        report.failed = (count, lastFailure ?? "")
        end(delivery) { _ in }
    }

    // MARK: Ends

    /// The rows at the beginning have their outcome, apart from some. The others stay a batch.
    private func endFirstRows(of delivery: Delivery, _ outcome: WriteOutcome) {
        var except = outcome.except[...]
        var refused = outcome.refusal?.rows[...] ?? []
        var ended: [(row: QueuedRow, isRefused: Bool)] = []
        var rest: [QueuedRow] = []
        for (index, row) in delivery.rows.enumerated() {
            let isExcepted = index == except.first
            if isExcepted { except.removeFirst() }
            let isRefused = index == refused.first
            if isRefused { refused.removeFirst() }
            if index >= outcome.delivered || isExcepted && !isRefused {
                assert(!row.hasEnded, "An outcome agrees with the rows that have ended.")
                rest.append(row)
            } else {
                ended.append((row, isExcepted))
            }
        }
        lanes.release(ended.map(\.row), except: rest)
        delivery.replaceRows(with: rest)
        for (row, isRefused) in ended {
            defer { ledger.release(row.frame) }
            guard !row.hasEnded else { continue }
            if isRefused {
                fail(row.frame, cause: nil, of: delivery.batch)
            } else {
                ledger.deliver(row.frame, of: delivery.batch)
            }
        }
    }

    private func fail(_ delivery: Delivery, cause: String?, _ report: inout Report) {
        let summary = RowFailure(cause: cause ?? "", reason: lastFailure ?? "").summary
        report.failed = ((report.failed?.rows ?? 0) + delivery.openRows, summary)
        end(delivery) { fail($0, cause: cause, of: delivery.batch) }
    }

    /// - Parameter cause: nil for a refusal, which the attempt names.
    func fail(_ frame: RowFrame, cause: String?, of batch: SinkBatch?) {
        let refusal = batch?.refusals[frame.id]
        let attempt = refusal ?? batch?.lastAttempt
        let failure = RowFailure(
            cause: refusal?.cause ?? cause ?? attempt?.cause ?? "refused",
            reason: attempt?.verdict.reason ?? lastFailure ?? "it was not sent in time", attempts: batch?.attempt ?? 0,
            lastAttempt: attempt)
        ledger.fail(frame, failure)
    }

    /// - Parameter endRow: passes a row to the ledger.
    @inline(__always)
    private func end(_ delivery: Delivery, _ endRow: (RowFrame) -> Void) {
        lanes.release(delivery.rows)
        for row in delivery.rows {
            if !row.hasEnded { endRow(row.frame) }
            ledger.release(row.frame)
        }
        if let key = delivery.savedKey { ledger.exit.settled.batchKeys.append(key) }
        delivery.reset()
        if spare.count < 256 { spare.append(delivery) }
    }

    private func count(_ rows: [QueuedRow], _ body: (inout SinkCounters) -> Void) {
        for row in rows where !row.hasEnded { ledger.change(row.frame.use, body) }
    }

    // MARK: Waiting batches

    func end(waiting delivery: Delivery, _ endRow: (RowFrame) -> Void) {
        retries.remove(delivery)
        end(delivery, endRow)
    }

    /// Ends every delay that a failure has caused.
    /// - Returns: the rows that were waiting for a retry.
    func endBackoff(_ now: Int64) -> Int {
        destinations.endBackoff(now)
        return waiting.all.reduce(0) { $0 + $1.rows.count }
    }

    /// The batches that have been attempted and have no outcome, oldest first.
    var attempted: [Delivery] { (waiting.all + window.inflight.all).sorted { $0.queuedAt < $1.queuedAt } }

    /// Makes a failing batch dead letters; one in flight if that attempt fails too.
    func skip(_ delivery: Delivery) {
        guard waiting[delivery.batch] != nil else { return delivery.isSkipped = true }
        end(waiting: delivery) { fail($0, cause: RowFailure.skippedCause, of: delivery.batch) }
    }

    /// Ends the scheduler, once all writes have ended or are cancelled. The caller takes over all frames.
    func removeAll() -> (batches: [Delivery], rows: [QueuedRow]) {
        let batches = attempted
        assert(window.inflight.isEmpty, "No write is running.")
        retries.removeAll()
        return (batches, lanes.removeAll())
    }
}
