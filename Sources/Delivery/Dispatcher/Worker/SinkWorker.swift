import Buffers
import Logging
import RowQueue
import Storage
import Synchronization

/// Delivers one queue's rows, through all edits of its action and all changes of its lease. [ADR-0037]
///
/// `@unchecked Sendable`: it is confined to its loop's thread. Other threads use its ``WorkerControl``.
final class SinkWorker: WriteObserver, @unchecked Sendable {
    /// Has the loop run another round soon. Set by the loop.
    var markReady: () -> Void = {}

    private let control: WorkerControl
    private let context: SinkContext
    private let outlets: DeadLetterOutlets
    private var version: SinkVersion
    private var connection: SinkConnection
    private var reporter: WorkerReporter
    private var run: DeliveryRun?
    private var handover = Handover()
    private var round = SinkInbox.Round()
    private var areMemoryRowsOlder = false
    /// The last ``Sink/idleState``.
    private var idleState = QueueHealth.Connection.connecting
    /// Of the last run, so that `rate_limit` holds across edits and leases.
    private var pacer: RequestPacer?
    /// A write that completes at once needs no other round.
    private var isWriting = false

    private var inbox: SinkInbox { control.inbox }

    init(_ control: WorkerControl, _ context: SinkContext, _ outlets: DeadLetterOutlets) {
        self.control = control
        self.context = context
        self.outlets = outlets
        version = control.orders.version
        connection = SinkConnection(version, context, control)
        reporter = WorkerReporter(control, version.definition, context.logger)
    }

    /// Runs one round.
    /// - Returns: when the next is due; nil if the worker has ended.
    func serve() -> Int64? {
        inbox.beginRound()
        let orders = control.takeOrders()
        let clock = control.runtime.read()
        let now = clock.uptimeNanoseconds
        if run == nil, let feed = orders.feed {
            run = DeliveryRun(version, feed, inbox, outlets, areMemoryRowsOlder: areMemoryRowsOlder, after: pacer)
        }
        let goal = handover.goal(for: orders, running: version, progress(orders), now)
        if goal != .leave, let state = connection.openIfDue(now) { reporter.note(state) }
        if case let rows = control.queue.takeDamagedRows(), rows > 0 { inbox.withBuffer { $0.endDamaged(rows) } }
        run?.router.isStopping = orders.stopAt != nil
        serveCalls(orders, now)
        var deadline = handover.deadline
        var sleep = SinkInbox.Sleep.suspended
        if let run, goal != .leave, !run.lease.isRevoked, !handover.isQuiescing {
            if run.router.isFull {
                deadline = min(deadline, awaitForwarding(run, now))
            } else {
                deadline = min(deadline, deliver(run, goal, orders, clock))
                sleep = run.sleep(now)
            }
            // A flush may just have ended.
            if goal != .deliver, handover.goal(for: orders, running: version, progress(orders), now) == .leave {
                deadline = now
            }
        } else if let run {
            deadline = quiesce(run, orders, now)
        } else {
            takeDrops(for: nil, now)
            let isHeld = now < orders.heldUntil
            if isHeld { deadline = min(deadline, orders.heldUntil) }
            guard
                control.awaitLease(
                    for: goal == .leave || isHeld ? nil : version, isSending: goal != .leave || orders.mode == .running)
            else { return now }
            if goal == .leave {
                guard let next = leave(orders, now) else { return nil }
                deadline = next
            }
        }
        // A sink may need its ticks to end a write.
        if goal != .leave || run?.runningWrites ?? 0 > 0 {
            deadline = min(deadline, connection.tick(control.runtime.nanoseconds))
        }
        if goal != .leave, run?.ledger.rows ?? 0 == 0, let state = connection.sink?.idleState {
            if exchange(&idleState, with: state) != state || reporter.connection == .connecting { reporter.note(state) }
            deadline = min(deadline, now + .second)
        }
        deadline = min(deadline, reporter.publish(run, connection, fullSince: round.congestedSince, now))
        return deadline > now && inbox.prepareToSleep(sleep, isReportingDrops: reporter.isReportingLoss)
            ? deadline : now
    }

    private func progress(_ orders: WorkerControl.Orders) -> Handover.Progress {
        Handover.Progress(hasStore: { self.outlets.queues.local.isOpen }) { [self] in
            let (hasRows, memoryRows) = inbox.withBuffer { [later = laterFormat(orders)] buffer in
                (buffer.chunks.contains { $0.format !== later }, buffer.uses.total.inMemory)
            }
            let isFailing = reporter.connection.reason != nil || run?.scheduler.lastFailure != nil
            return (
                isEmpty: !hasRows && run?.isEmpty ?? (control.queue.localSize.rows == 0),
                isStuck: run?.runningWrites ?? 0 == 0 && isFailing, isPaused: control.queue.isPaused,
                hasMemoryRows: memoryRows > 0
            )
        }
    }

    /// Its rows wait for the next version.
    private func laterFormat(_ orders: WorkerControl.Orders) -> RowFormat? {
        orders.version === version ? nil : orders.version.format
    }

    private func serveCalls(_ orders: WorkerControl.Orders, _ now: Int64) {
        for test in orders.tests { connection.send(test, observer: self) }
        if orders.wantsProbe, reporter.connection == .connecting, run?.ledger.rows ?? 0 == 0 { connection.probe(now) }
        for answer in orders.retries {
            connection.endBackoff()
            answer.give(run?.scheduler.endBackoff(now) ?? 0)
        }
        for skip in orders.skips {
            let skipped = run?.skip(skip.id, now: now) ?? []
            run?.settle()
            skip.answer.give(skipped)
        }
    }

    // MARK: Delivering

    /// - Returns: when the run wants its next round.
    private func deliver(
        _ run: DeliveryRun, _ goal: Handover.Goal, _ orders: WorkerControl.Orders, _ clock: ClockReading
    ) -> Int64 {
        var now = clock.uptimeNanoseconds
        let wasPaused = control.queue.isPaused
        inbox.take(into: &round, takesRows: true, except: laterFormat(orders))
        removeDrops(for: run, now)
        let wasCaughtUp = run.backlog.isCaughtUp
        run.take(&round, clock: clock)
        if !wasCaughtUp, run.backlog.isCaughtUp { inbox.withBuffer { $0.endCatchUp(takenBytes: run.ledger.bytes) } }
        // A pause applies to all rows that follow it in the log, and a resume waits for all rows that precede it.
        let isPaused = wasPaused || control.queue.isPaused
        run.scheduler.isPaused = isPaused && goal != .flush(ignoresPause: true) || run.lease.isExpired
        if goal != .deliver { run.scheduler.destinations.flush(now) }
        run.scheduler.destinations.isUrgent = orders.isUrgent
        run.settle()
        // A bounded share, so that a sink whose writes block takes new rows and orders.
        let end = now + 100 * .millisecond
        while let sink = connection.sink, now < end {
            run.scheduler.window.sinkLimit = run.lease.slots.share(of: sink.maxInflight)
            run.scheduler.lanes.growBatches(by: sink.batchGrowth)
            guard let batch = run.nextBatch(now) else { break }
            let writes = run.runningWrites
            isWriting = true
            sink.write(batch, completion: WriteCompletion(observer: self, batch: batch))
            isWriting = false
            guard run.runningWrites < writes else { continue }
            now = control.runtime.nanoseconds
            run.settle()
            _ = reporter.publish(run, connection, fullSince: round.congestedSince, now)
        }
        return run.finishRound(now, canSend: connection.sink != nil)
    }

    /// Takes and sends no rows, while replies or the targets of `dead_letter` catch up.
    /// - Returns: when to be called again.
    private func awaitForwarding(_ run: DeliveryRun, _ now: Int64) -> Int64 {
        takeDrops(for: run, now)
        run.settle()
        return run.router.isFull ? run.router.nextWake : now
    }

    func finished(_ batch: SinkBatch, _ outcome: WriteOutcome) {
        defer { if !isWriting { markReady() } }
        let now = control.runtime.nanoseconds
        if connection.finishTest(batch, outcome) {
            if outcome.verdict == .delivered, run?.ledger.rows ?? 0 == 0 { reporter.endFailures(now) }
            return
        }
        guard let run else { return }
        if batch.isInterrupted, outcome == .interrupted { return run.scheduler.cancel(batch) }
        let report = run.scheduler.complete(batch, outcome, now: now)
        reporter.note(outcome.verdict, report, hasDestinations: run.scheduler.destinations.areSeveral, now)
    }

    func ended(_ rows: [Int], of batch: SinkBatch, refusal: String?) {
        guard let report = run?.scheduler.end(rows, of: batch, refusal: refusal) else { return }
        reporter.note(part: report, control.runtime.nanoseconds)
        markReady()
    }

    func requestTick() { if !isWriting { markReady() } }
    func startedFollowUp() { run?.scheduler.window.noteFollowUp(control.runtime.nanoseconds) }

    private func takeDrops(for run: DeliveryRun?, _ now: Int64) {
        inbox.take(into: &round, takesRows: false)
        removeDrops(for: run, now)
    }

    /// Of the rows that the inbox has dropped.
    private func removeDrops(for run: DeliveryRun?, _ now: Int64) {
        if !round.outcomes.isEmpty { outlets.recorder.record(round.outcomes, of: version.definition.id, inbox) }
        // A lease may have been accepted before its run has begun.
        if !round.settled.isEmpty { (run?.lease ?? control.orders.feed?.lease)?.settle(round.settled) }
        reporter.note(round.report, now)
    }

    // MARK: Changes

    /// Ends the run when its writes have ended, or have had their time.
    /// - Returns: when to be called again.
    private func quiesce(_ run: DeliveryRun, _ orders: WorkerControl.Orders, _ now: Int64) -> Int64 {
        inbox.withBuffer { $0.withdrawStored() }
        takeDrops(for: run, now)
        run.scheduler.interruptWrites()
        run.settle()
        let end = handover.quiesce(
            for: orders, running: version, reporter.receiver, isHandedOver: run.lease.isHandedOver, now)
        // Another core may be sending the rows of an expired lease.
        guard run.runningWrites == 0 && !run.isSettling || now >= end || run.lease.isExpired else {
            return min(end, run.router.nextWake)
        }
        // Idle connections would count against the pool of the next senders.
        let sharesPool = run.lease.hasShared && version.settings.poolSize != nil
        if run.runningWrites > 0 || sharesPool { connection.close() }
        let carried = run.end()
        pacer = run.scheduler.window.pacer
        areMemoryRowsOlder = !version.settings.isStored && run.ledger.withdrawnRows == 0
        reporter.end(run, now)
        inbox.withBuffer { $0.prepend(carried) }
        self.run = nil
        handover.endQuiescing()
        control.endLease()
        return now
    }

    /// Takes the next version, or ends.
    /// - Returns: when to be called again; nil if it has ended.
    private func leave(_ orders: WorkerControl.Orders, _ now: Int64) -> Int64? {
        connection.close()
        if orders.version !== version || orders.mode != .running { reporter.begin(orders.version.definition) }
        guard orders.version === version else {
            version = orders.version
            connection = SinkConnection(version, context, control)
            handover = Handover()
            return now
        }
        guard orders.stopAt != nil || orders.mode == .removed && orders.isConfirmed else { return .max }
        if orders.mode == .removed, version.settings.storesRemovedRows { storeMemoryRows() }
        let hasEnded = control.end {
            let (count, lost) = inbox.withBuffer { buffer in
                buffer.close()
                return (buffer.uses.total.droppedStopped, exchange(&buffer.exit.report.lost, with: LostRowsByCause()))
            }
            // Before the end shows, since a stopping node exits then.
            if let onLoss = version.definition.onLoss { lost.forEach(onLoss) }
            return count
        }
        guard hasEnded else { return now }
        takeDrops(for: nil, now)
        reporter.finish(lost: control.lostRows ?? 0)
        control.hasFinished.store(true, ordering: .releasing)
        return nil
    }

    /// Writes a removed action's rows to the local log, where they are dead letters.
    private func storeMemoryRows() {
        while let (chunk, keys) = inbox.withBuffer({ buffer in buffer.takeFirst().map { ($0, buffer.uses.keys) } }) {
            guard let format = chunk.format else { preconditionFailure("A chunk from the inbox has its format.") }
            let writer = QueueWriter(control.queue, format: format.stored, policy: .never) { keys[$0] }
            do throws(StorageError) {
                _ = try control.queue.commitLocally { batch, begin throws(StorageError) in
                    try chunk.buffer.forEachFrame { frame throws(StorageError) in
                        try writer.store(frame, into: batch, begin: begin)
                    }
                }
            } catch {
                reporter.noteError("its rows cannot be stored: \(error)")
                // A failed commit has stored none of the rows that got a place.
                if case .failed = error { chunk.buffer.forEachFrame { $0.update { $0.tag = RowPlace.none.rawValue } } }
            }
            inbox.withBuffer { $0.endUnsent(chunk) }
        }
    }
}
