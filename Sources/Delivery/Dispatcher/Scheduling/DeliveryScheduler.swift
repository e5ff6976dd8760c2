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
    private let routes: RouteSearch
    private var spare: [Delivery] = []
    private var lastPartID: UInt32 = 0
    /// The writes in which a row has arrived.
    private var deliveringWrites = 0

    /// - Parameter pacer: that of the previous run.
    init(_ settings: WorkerSettings, _ ledger: RowLedger, random: RandomSource, after pacer: RequestPacer?) {
        self.settings = settings
        self.ledger = ledger
        destinations = Destinations(settings)
        lanes = RowLanes(settings, ledger, destinations)
        retries = RetryQueue(settings, destinations, lanes, random: random)
        routes = RouteSearch(settings, ledger, lanes, destinations, retries)
        window = RequestWindow(settings, after: pacer)
    }

    // MARK: Starting

    /// It is in flight until ``complete(_:_:now:)``.
    func next(_ now: Int64) -> Delivery? {
        retries.hurryWoken()
        guard !isPaused, window.nextStart(now, discountsOverdue: destinations.areSeveral) <= now else { return nil }
        while let destination = destinations.next(now, prefersFailing: window.hasRoomForFailing) {
            // It gets another turn when one of its requests ends.
            guard destination.inflight < (destinations.areShared ? window.limitPerDestination : window.limit) else {
                continue
            }
            let delivery = nextDelivery(of: destinations.change(destination.key), now)
            delivery.history.isForFailingDestination = destination.breaker.failures > 0
            delivery.history.acceptedAt = routes.evidence.acceptedAt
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

    /// New rows and retries take turns as the breaker's probe, since the receiver may refuse one of them forever. They also do
    /// while it refuses single rows, whose retries must not crowd out the others.
    private func nextDelivery(of destination: Destination, _ now: Int64) -> Delivery {
        let isProbe = !destination.breaker.isClosed
        let hasNewRows = destination.waiting == 0 || destinations.readyAt(destination) <= now
        let prefersNew = destination.owesTurnToNewRows && hasNewRows
        let leader = hasNewRows ? destination.leadingRetry(now) : nil
        if !prefersNew, let retry = leader ?? destination.dueRetry(now, settings) {
            retries.remove(retry)
            if retry.history.wait == .declined {
                retry.history.isLeading = leader != nil
                destination.declines.retryStarted(leads: leader != nil, now)
                destination.owesTurnToNewRows = hasNewRows
            } else {
                destination.owesTurnToNewRows = isProbe || retry.history.wait != .failure
            }
            if exchange(&retry.batch.wantsLaterRows, with: false) { lanes.extend(retry) }
            routes.startWitness(for: retry, at: destination)
            return retry
        }
        destination.owesTurnToNewRows = false
        let delivery = spare.popLast() ?? Delivery()
        lanes.fill(delivery, from: destination)
        delivery.batch.attempt = Int(delivery.rows[0].part.attempts)
        delivery.history.isPart = delivery.batch.attempt > 0
        delivery.history.successes = destination.successes
        return delivery
    }

    /// When ``next(_:)`` may have a result.
    func nextStart(_ now: Int64) -> Int64 {
        retries.hurryWoken()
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
        delivery.history.mayBeStored = true
        retries.add(delivery, until: .min)
        return true
    }

    // MARK: Outcomes

    /// Ends rows of a write that continues.
    /// - Parameter refusal: nil if they have arrived.
    func end(_ rows: [Int], of batch: SinkBatch, refusal: String?) -> Report? {
        guard let delivery = window.inflight[batch], delivery.witness == nil,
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
        routes.removeWitness(of: delivery)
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
        if delivery.witness != nil { return completeWitness(of: delivery, at: destination, outcome.verdict, now) }
        if outcome.verdict.fault == nil { routes.noteAnswer(to: delivery, outcome.verdict, now) }
        if exchange(&delivery.history.isLeading, with: false) {
            destination.declines.leadEnded(startedAt: batch.startedAt, now)
        }
        var report = Report(startedAt: batch.startedAt)
        if outcome.delivered > 0, outcome.verdict != .delivered || outcome.refusal != nil,
            outcome.delivered < batch.count || !outcome.except.isEmpty
        {
            if let refusal = outcome.refusal,
                case let count = refusal.rows.count(where: { !delivery.rows[$0].hasEnded }),
                count > 0
            {
                report.failed = (count, refusal.reason)
            }
            endFirstRows(of: delivery, outcome)
            report.hasDelivered = outcome.except.count < outcome.delivered
        }
        lastFailure = outcome.verdict.reason
        if report.hasDelivered, outcome.verdict != .delivered, !settings.batchesAreRequests {
            // The rest of a batch that is advancing has not failed yet.
            destinations.succeeded(destination, startedAt: batch.startedAt, now)
            delivery.history = Delivery.History(successes: destination.successes, isSkipped: delivery.history.isSkipped)
        }
        if let lastFailure { delivery.history.reason = lastFailure }
        if report.hasDelivered || outcome.verdict == .delivered { retries.noteSuccess() }
        defer { if report.hasDelivered { deliveringWrites += 1 } }
        switch outcome.verdict {
        case .delivered:
            destinations.succeeded(destination, startedAt: batch.startedAt, now)
            if delivery.history.declines > 0 || delivery.history.isPart {
                destination.declines.noteRetrySuccess(isRecovery: delivery.history.declines > 0, now)
            }
            window.noteSuccess(of: batch, now)
            report.hasDelivered = report.hasDelivered || batch.count > 0
            if batch.attempt > 1 { count(delivery.rows) { $0.retriedSuccess += 1 } }
            end(delivery) { ledger.deliver($0, of: batch) }
        case .permanent(let reason):
            destinations.succeeded(destination, startedAt: batch.startedAt, now)
            report.failed = ((report.failed?.rows ?? 0) + delivery.openRows, reason)
            fail(delivery, cause: nil)
        case .obstructed where exchange(&batch.isWaitBounded, with: false) && !delivery.history.isSkipped:
            destinations.succeeded(destination, startedAt: batch.startedAt, now)
            delivery.history = Delivery.History(successes: destination.successes, wait: .obstacle)
            retries.add(obstructed: delivery, now)
        case .obstructed(let reason):
            destinations.succeeded(destination, startedAt: batch.startedAt, now)
            noteObstacle(of: delivery, now)
            let isLastAttempt = delivery.history.failures >= settings.retry.maxAttempts ?? .max
            if !failIfDue(delivery, reason, isLastAttempt: isLastAttempt, &report) {
                retries.add(obstructed: delivery, now)
            }
        case .paused(_, _, .undecided) where settings.batchesAreRequests:
            searchRoute(with: delivery, at: destination, outcome.verdict, now, &report)
        case .paused(let reason, let after, .undecided):
            noteDoubt(about: delivery, at: destination, outcome.verdict, now, &report)
            if !failIfDue(delivery, reason, isLastAttempt: false, &report) {
                retries.add(undecided: delivery, hasUntriedRows: after == .zero, now)
            }
        case .paused(let reason, _, .declined):
            let blame = noteDecline(of: delivery, at: destination, outcome.verdict, now, &report)
            if !failIfDue(delivery, reason, isLastAttempt: false, &report) { retry(declined: delivery, blame, now) }
        case .retryable(let reason, let after, let fault), .paused(let reason, let after, let fault):
            delivery.history.wait = .failure
            if [.receiver, .processing, .noResponse].contains(fault) { delivery.history.mayBeStored = true }
            let asked = after.flatMap { settings.retry.honored(retryAfter: $0) }.map(now.addingSaturating) ?? 0
            let blame = noteFailure(of: delivery, at: destination, outcome.verdict, notBefore: asked, now, &report)
            if !failIfDue(delivery, reason, isLastAttempt: blame.isLastAttempt && !blame.splits, &report) {
                if blame.splits { split(delivery, at: delivery.rows.count / 2) }
                retries.add(delivery, after: blame, at: destination, asked: asked, now)
            }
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

    private func noteObstacle(of delivery: Delivery, _ now: Int64) {
        let isRepeated = exchange(&delivery.history.wait, with: .obstacle) == .obstacle
        if exchange(&delivery.history.deliveringWrites, with: deliveringWrites) != deliveringWrites, isRepeated {
            delivery.history.strikes += 1
        }
        delivery.history.firstFailure = delivery.history.firstFailure ?? now
        delivery.history.failures += 1
    }

    /// Only a batch's first such failure counts for the breaker, so that it takes the rows of many order keys to open it.
    private func noteDoubt(
        about delivery: Delivery, at destination: Destination, _ verdict: Verdict, _ now: Int64, _ report: inout Report
    ) {
        let isRepeated = exchange(&delivery.history.wait, with: .evidence) == .evidence
        delivery.history.firstFailure = delivery.history.firstFailure ?? now
        destinations.failed(destination, verdict, notBefore: 0, isOwn: isRepeated, now)
        report.isBreakerOpen = !destination.breaker.isClosed
        report.isOwnFault = !report.hasDelivered && delivery.rows.count == 1 && destination.breaker.failures <= 1
    }

    private func searchRoute(
        with delivery: Delivery, at destination: Destination, _ verdict: Verdict, _ now: Int64, _ report: inout Report
    ) {
        switch routes.decide(on: delivery, at: destination, verdict, now) {
        case .fail:
            report.failed = ((report.failed?.rows ?? 0) + delivery.rows.count, verdict.reason ?? "")
            fail(delivery, cause: delivery.history.isSkipped ? RowFailure.skippedCause : nil)
        case .split(let count):
            split(delivery, at: count)
            retries.add(delivery, until: now)
        case .wait: break
        }
        report.isBreakerOpen = !destination.breaker.isClosed
        report.isOwnFault = !report.isBreakerOpen && !routes.evidence.suggestsOutage
    }

    private func completeWitness(of delivery: Delivery, at destination: Destination, _ verdict: Verdict, _ now: Int64)
        -> Report
    {
        let batch = delivery.batch
        var report = Report(hasDelivered: verdict == .delivered, startedAt: batch.startedAt)
        routes.endWitness(of: delivery, at: destination, verdict, now) { row in
            report.failed = (1, verdict.reason ?? "")
            fail(row.frame, cause: nil, of: batch)
        }
        report.isBreakerOpen = !destination.breaker.isClosed
        return report
    }

    private func noteDecline(
        of delivery: Delivery, at destination: Destination, _ verdict: Verdict, _ now: Int64, _ report: inout Report
    ) -> DeclineBlame {
        delivery.history.wait = .declined
        delivery.history.firstFailure = delivery.history.firstFailure ?? now
        let blame = DeclineBlame(of: delivery, at: destination, settings, now)
        destinations.declined(destination, verdict, blame, startedAt: delivery.batch.startedAt, now)
        report.isOwnFault = blame.isOwn
        return blame
    }

    private func retry(declined delivery: Delivery, _ blame: DeclineBlame, _ now: Int64) {
        guard let count = blame.firstPart else { return retries.add(declined: delivery, now) }
        split(delivery, at: count)
        // Order may keep all other rows behind this part, so that no more evidence comes.
        if blame.isOwn { delivery.history.strikes = 1 }
        retries.add(delivery, until: now)
    }

    /// - Parameter notBefore: the time that the receiver has asked for, or 0.
    private func noteFailure(
        of delivery: Delivery, at destination: Destination, _ verdict: Verdict, notBefore: Int64, _ now: Int64,
        _ report: inout Report
    ) -> Blame {
        delivery.history.firstFailure = delivery.history.firstFailure ?? now
        let blame = Blame(verdict, of: delivery, at: destination, sinkSuccesses: destinations.successes, settings, now)
        let sparesReceiver = blame.isOwn || blame.isExpected
        if !verdict.isPause, !sparesReceiver, destinations.isSignOfLoad(failureOf: destination, now) {
            window.noteFailure(of: delivery.batch, isThrottled: verdict.fault == .overload, now)
        }
        destinations.failed(destination, verdict, notBefore: notBefore, isOwn: sparesReceiver, now)
        // A single row that keeps failing may hold up all others, which must not look healthy.
        report.isOwnFault = blame.isOwn || blame.isExpected && blame.splits
        report.isBreakerOpen = !destination.breaker.isClosed
        return blame
    }

    /// - Returns: whether the rows have become dead letters, because they are skipped or out of attempts.
    private func failIfDue(_ delivery: Delivery, _ reason: String, isLastAttempt: Bool, _ report: inout Report) -> Bool
    {
        let batch = delivery.batch
        let isAlone = batch.count == 1 || delivery.history.wait == .obstacle
        let isSkipped =
            delivery.history.isSkipped || isAlone && delivery.history.strikes >= settings.retry.skipAfter ?? .max
        guard isSkipped || isLastAttempt else { return false }
        report.failed = (
            (report.failed?.rows ?? 0) + batch.count, reason + (isSkipped ? ", skipped" : ", on the last attempt")
        )
        fail(delivery, cause: isSkipped ? RowFailure.skippedCause : RowFailure.maxAttemptsCause)
        return true
    }

    /// The later rows go back to their lanes, and form a batch of their own. Both parts have all their attempts again.
    private func split(_ delivery: Delivery, at count: Int) {
        lastPartID &+= 1
        let part = BatchPart(id: lastPartID, attempts: Int32(clamping: delivery.batch.attempt))
        let first = Array(delivery.rows.prefix(count))
        let second = delivery.rows.dropFirst(first.count).map { row in
            var row = row
            row.part = part
            return row
        }
        lanes.putBack(second)
        lanes.release(second, except: first)
        delivery.replaceRows(with: first)
        delivery.history.isPart = true
        delivery.history.failures = 0
        delivery.history.ownFailures = 0
        delivery.history.strikes = 0
        delivery.history.declines = 0
        delivery.history.mayBeStored = false
        delivery.history.wait = .failure
        delivery.isSaved = false
    }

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

    private func fail(_ delivery: Delivery, cause: String?) {
        routes.endArrivedWitnesses(behind: delivery)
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
        guard waiting[delivery.batch] != nil else { return delivery.history.isSkipped = true }
        retries.remove(delivery)
        fail(delivery, cause: RowFailure.skippedCause)
    }

    /// Ends the scheduler, once all writes have ended or are cancelled. The caller takes over all frames.
    func removeAll() -> (batches: [Delivery], rows: [QueuedRow]) {
        let batches = attempted
        assert(window.inflight.isEmpty, "No write is running.")
        retries.removeAll()
        return (batches, lanes.removeAll())
    }
}
