import Buffers
import DequeModule
import RowQueue
import RuleEngine

/// The deliveries of one version of an action under one lease. Any change ends it, and the next run begins with all rows that
/// have no outcome. Confined to the worker's thread. [ADR-0037]
final class DeliveryRun {
    let ledger: RowLedger
    let scheduler: DeliveryScheduler
    let backlog: RowBacklog
    let router: SuccessorRouter
    var lease: QueueLease { feed.lease }
    /// When it last got rows from the shared log.
    private(set) var sharedRowsAt: Int64?
    /// For the owner to take.
    var readError: String?

    private let feed: RowFeed
    private let settings: WorkerSettings
    private let encoder: RowEncoder
    private let inbox: SinkInbox
    private let recorder: SinkOutcomes
    private let saver: BatchSaver?
    private var limits: BufferLimits
    /// The rows in memory are older than those in the logs. It holds for the first round only.
    private var areMemoryRowsOlder: Bool

    init(
        _ version: SinkVersion, _ feed: RowFeed, _ inbox: SinkInbox, _ outlets: DeadLetterOutlets,
        areMemoryRowsOlder: Bool, after pacer: RequestPacer?
    ) {
        self.feed = feed
        self.inbox = inbox
        self.areMemoryRowsOlder = areMemoryRowsOlder
        let runtime = outlets.queues.runtime
        settings = version.settings.share(for: feed.lease.slots)
        encoder = RowEncoder(version.format)
        ledger = RowLedger(
            settings, keepsExpiredRows: version.definition.keepsExpiredRows, replies: version.definition.reply != nil)
        scheduler = DeliveryScheduler(settings, ledger, random: RandomSource(seed: runtime.random()), after: pacer)
        backlog = RowBacklog(settings, ledger, scheduler, clock: runtime.read())
        limits = BufferLimits(settings, ledger, scheduler, backlog)
        router = SuccessorRouter(version.definition, ledger, feed.lease, inbox: inbox, outlets: outlets)
        recorder = SinkOutcomes(recorder: outlets.recorder, sinkID: version.definition.id, inbox: inbox)
        saver = settings.batchesAreRequests && settings.batch.isJoined ? BatchSaver(feed.lease, inbox) : nil
    }

    var isEmpty: Bool { ledger.rows == 0 && backlog.isCaughtUp }
    /// The writes that the sink has.
    var runningWrites: Int { scheduler.window.inflight.count - (saver?.count ?? 0) }

    /// Whether rows that have left the scheduler still wait for their targets or for their trace.
    var isSettling: Bool { router.isForwarding || feed.hasUnreadDropped }

    // MARK: A round

    /// Takes the rows that have come, and ends those that must go.
    func take(_ round: inout SinkInbox.Round, clock: ClockReading) {
        backlog.clock = clock
        ledger.take(rows: round.taken.rows, bytes: round.taken.bytes)
        while let chunk = round.chunks.popFirst() {
            let isOlder = areMemoryRowsOlder && chunk.first?.place.isStored == false
            backlog.append(chunk.format === encoder.format ? chunk : convert(chunk), isOlder: isOlder)
        }
        areMemoryRowsOlder = false
        if let arrivals = feed.take(takesRows: backlog.takesRows) { take(arrivals, maxBytes: round.dropLimit) }
        if round.dropBytes > 0 { limits.dropOldest(bytes: round.dropBytes) }
        if settings.onFull == .dropOldest, ledger.bytes > round.dropLimit {
            limits.dropOldest(bytes: ledger.bytes - round.dropLimit)
        }
        backlog.advance()
        limits.expire(clock.uptimeNanoseconds)
    }

    /// Renders rows again that a shard has made for an earlier version.
    private func convert(_ chunk: RowChunk) -> RowChunk {
        guard let format = chunk.format else { preconditionFailure("A chunk from the inbox has its format.") }
        let made = RowChunk()
        made.batch = chunk.batch
        made.queuedAt = chunk.queuedAt
        var ruleIDs: [Int: String] = [:]
        (format.constantTarget ?? []).withUnsafeBytes { target in
            while let frame = chunk.first {
                let use = frame.use
                let ruleID = ruleIDs[use] ?? inbox.withBuffer { $0.uses.keys[use].ruleID }
                ruleIDs[use] = ruleID
                let mark = made.buffer.count
                let source = RowEncoder.Source(definition: format.definition(of: frame), target: target)
                if let problem = encoder.convert(frame, from: source, use: use, ruleID: ruleID, to: made.buffer) {
                    ledger.fail(frame, .unrendered(problem))
                } else {
                    made.buffer.forEachFrame(from: mark) { $0.update { $0.tag = frame.place.rawValue } }
                    ledger.resize(use: use, by: made.buffer.count - mark - frame.length)
                    if let time = chunk.times.first { made.times.append(time) }
                }
                chunk.removeFirst()
            }
        }
        return made
    }

    private func take(_ arrivals: RowFeed.Arrivals, maxBytes: Int) {
        readError = arrivals.readError
        for (key, rows) in arrivals.batches {
            for part in rows.parts { adopt(part.span) }
            backlog.append(batch: rows, savedKey: key)
        }
        var limit = maxBytes
        if arrivals.excessBytes > 0 {
            limit = arrivals.spans.reduce(ledger.bytes - arrivals.excessBytes) { $0 + $1.bytes }
        }
        if settings.onFull != .dropNewest || !backlog.isCaughtUp { limit = .max }
        var found = arrivals.found[...]
        var isFull = false
        for span in arrivals.spans {
            adopt(span)
            isFull = isFull || ledger.bytes > limit
            if isFull { ledger.drop(span) } else { backlog.append(span) }
            // Before the next span could join this one.
            if let rows = found.first, rows.parts.last?.span.first == span.first {
                backlog.absorb(found.removeFirst(), isRequested: false)
            }
        }
        if let rows = arrivals.requested { backlog.absorb(rows, isRequested: true) }
        if arrivals.isCaughtUp { backlog.endCatchUp() }
        if !arrivals.oldestEnds.isEmpty {
            limits.dropOldest(while: { $0.position < arrivals.oldestEnds[$0.stream] ?? 0 })
        }
    }

    private func adopt(_ span: RowSpan) {
        ledger.adopt(use: span.use, rows: span.count, bytes: span.bytes)
        if span.first.isShared { sharedRowsAt = backlog.clock.uptimeNanoseconds }
    }

    /// The next batch to write.
    func nextBatch(_ now: Int64) -> SinkBatch? {
        if let saver, !lease.isExpired, let saved = saver.next(now) { return saved.batch }
        guard !limits.isExpiring, !router.isFull else { return nil }
        while let delivery = scheduler.next(now) {
            if saver?.save(delivery) ?? true { return delivery.batch }
        }
        return nil
    }

    /// - Returns: the `webhook-id`s of the skipped requests.
    func skip(_ id: String?, now: Int64) -> [String] {
        scheduler.attempted.filter { delivery in id.map { $0 == delivery.batch.id.text } ?? delivery.isStuck(now) }.map
        { delivery in
            defer { scheduler.skip(delivery) }
            return delivery.batch.id.text
        }
    }

    /// Publishes the replies, stores the dead letters, records the outcomes, and then removes the rows that have ended from their logs.
    /// - Parameter isFinal: the lease ends.
    func settle(isFinal: Bool = false) {
        let letters = router.route(isFinal: isFinal)
        if !ledger.exit.outcomes.isEmpty {
            recorder.record(ledger.exit.outcomes)
            ledger.exit.outcomes.removeAll(keepingCapacity: true)
        }
        if !ledger.exit.droppedSpans.isEmpty {
            feed.remove(dropped: exchange(&ledger.exit.droppedSpans, with: []), recorder: recorder)
        }
        guard !ledger.exit.settled.isEmpty else { return }
        lease.settle(ledger.exit.settled, letters: letters)
        ledger.exit.settled.removeAll()
    }

    /// Asks for the stored rows that there is room for.
    /// - Parameter canSend: false while the sink is not open.
    /// - Returns: when the next round is due.
    func finishRound(_ now: Int64, canSend: Bool) -> Int64 {
        if backlog.advance() { return now }
        if let request = backlog.nextRead(isUrgent: limits.awaitsExpiredRows) { feed.request(request) }
        let nextSave = saver.map { lease.isExpired ? .max : $0.retryAt } ?? .max
        // While it is blocked, new rows do not wake the worker.
        let start = min(
            scheduler.nextStart(now), ledger.rows > 0 ? scheduler.blockEnd(now) : .max, nextSave)
        return min(canSend ? start : .max, limits.nextWake, backlog.nextWake, router.nextWake)
    }

    func sleep(_ now: Int64) -> SinkInbox.Sleep {
        let destinations = scheduler.destinations
        guard ledger.rows > 0, backlog.isCaughtUp else { return .idle }
        // Overdue requests may give way to a new destination.
        let isFull = scheduler.window.isFull && !destinations.areSeveral
        if scheduler.isPaused || isFull || scheduler.window.isRateLimited(now) || destinations.isBlocked(now) {
            return .blocked
        }
        guard let (rows, bytes) = destinations.filling else { return .idle }
        return .filling(rows: rows, bytes: bytes)
    }

    /// What keeps the queued rows from being sent sooner.
    func limiter(of sink: (any Sink)?, _ now: Int64) -> QueueHealth.Limiter? {
        let window = scheduler.window
        guard ledger.rows > window.rows else { return ledger.rows > 0 ? sink?.limiter : nil }
        if scheduler.isPaused { return .pause }
        if scheduler.destinations.isBlocked(now) { return .breaker }
        if window.isRateLimited(now) { return .rateLimit }
        // The sink takes no further write, so `order` is not the limit.
        if window.inflight.count >= window.sinkLimit { return sink?.limiter ?? .receiver }
        if scheduler.destinations.hasTurn { return .receiver }
        if scheduler.lanes.heldRows > 0, window.rows > 0 || scheduler.lastFailure == nil { return .order }
        guard let first = scheduler.waiting.all.first else { return nil }
        return scheduler.destinations.find(first.destination)?.breaker.isClosed == false ? .breaker : .receiver
    }

    // MARK: The end

    /// Leaves the stored rows to their logs. The sink must have no write.
    /// - Returns: the other rows, oldest first.
    func end() -> [RowChunk] {
        if lease.isHandedOver { ledger.exit.settled.batchKeys += saver?.unusedKeys ?? [] }
        for delivery in scheduler.window.inflight.all { scheduler.cancel(delivery.batch) }
        settle(isFinal: true)
        feed.removeUnreadDropped()
        let (batches, queued) = scheduler.removeAll()
        var chunks: [RowChunk] = []
        func carry(_ row: QueuedRow) {
            defer { ledger.release(row.frame) }
            guard !row.frame.place.isStored else { return ledger.withdraw(row.frame) }
            if chunks.last.map({ $0.batch != nil || $0.buffer.count >= RowChunk.size }) ?? true {
                chunks.append(RowChunk(capacity: 1024))
            }
            chunks[chunks.count - 1].buffer.append(row.frame.bytes)
            chunks[chunks.count - 1].times.append(row.queuedAt)
        }
        for delivery in batches {
            guard delivery.rows.allSatisfy({ !$0.frame.place.isStored }) else {
                delivery.rows.forEach(carry)
                continue
            }
            let chunk = RowChunk(capacity: delivery.bytes)
            chunk.batch = (delivery.batch.attempt, nil)
            for row in delivery.rows {
                chunk.buffer.append(row.frame.bytes)
                chunk.times.append(row.queuedAt)
                ledger.release(row.frame)
            }
            chunks.append(chunk)
        }
        queued.forEach(carry)
        chunks += backlog.removeAll()
        for chunk in chunks {
            chunk.format = encoder.format
            chunk.buffer.forEachFrame { ledger.take(rows: -1, bytes: -$0.length) }
        }
        assert(ledger.rows == 0 && ledger.bytes == 0, "Every row is accounted for.")
        return chunks
    }
}
