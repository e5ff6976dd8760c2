import Logging
import RowQueue

/// Publishes a worker's counters, state and problems, and writes its log lines. Confined to the worker's thread.
struct WorkerReporter {
    /// Between scans of the rows in memory for the oldest and the stuck ones.
    private static let reviewInterval: Int64 = 250 * .millisecond
    /// Without rows, nothing shows that a receiver has recovered, so its last failure counts only for this time.
    private static let failureLifetime: Int64 = 900 * .second

    private let control: WorkerControl
    private var logger: Logger
    private var onLoss: (@Sendable (LostRows) -> Void)?
    private(set) var receiver = ReceiverMonitor()
    private var losses = LossMonitor()
    private var refusals = RefusalMonitor()
    private var unaffected = UnaffectedMonitor()
    private var replies = ReplyMonitor()
    private var report = WorkerControl.Report()
    private var lastFailure: String?
    private var nextReview: Int64 = 0
    private var noChunks: [RowChunk] = []

    init(_ control: WorkerControl, _ definition: SinkDefinition, _ logger: Logger) {
        self.control = control
        self.logger = logger
        begin(definition)
    }

    var connection: QueueHealth.Connection { receiver.connection }
    var isReportingLoss: Bool { losses.isReportingLoss }

    private var problems: [QueueHealth.Problem] {
        losses.problems + receiver.problems
            + [refusals.problem, replies.problem, unaffected.problem].compactMap(\.self)
    }

    /// What the last version's receiver did says nothing about the next one's.
    mutating func begin(_ definition: SinkDefinition) {
        onLoss = definition.onLoss
        logger[metadataKey: "sink.name"] = "\(definition.id)"
        receiver = ReceiverMonitor()
        refusals = RefusalMonitor()
        unaffected = UnaffectedMonitor(isEnabled: definition.worker.reportsUnaffectedRows)
        report.health.problems = losses.problems + [replies.problem].compactMap(\.self)
    }

    mutating func note(_ state: QueueHealth.Connection) { receiver.set(state, logger) }

    mutating func note(_ verdict: Verdict, _ outcome: DeliveryScheduler.Report, hasDestinations: Bool, _ now: Int64) {
        receiver.note(verdict, outcome, hasDestinations: hasDestinations, now, logger)
        if refusals.note(outcome, logger) { report.health.problems = problems }
        lastFailure = verdict.reason
        if let reason = verdict.reason { report.lastError = (reason, now) }
    }

    /// For rows that have ended while their write continues.
    mutating func note(part: DeliveryScheduler.Report, _ now: Int64) {
        if part.hasDelivered { receiver.note(.delivered, part, hasDestinations: false, now, logger) }
        if refusals.note(part, logger) { report.health.problems = problems }
        if let reason = part.failed?.reason { report.lastError = (reason, now) }
    }

    mutating func note(_ ended: RowExit.Report, _ now: Int64) {
        unaffected.note(ended, now)
        if let onLoss { ended.lost.forEach(onLoss) }
        if let problem = ended.replyProblem {
            replies.note(problem, now)
            report.lastError = ("a reply has failed: \(problem)", now)
        }
        guard ended.losses.total > 0 else { return }
        losses.add(ended.losses, reason: ended.reason, now: now)
        if ended.losses.failed > 0 { nextReview = min(nextReview, now + Self.reviewInterval) }
        if ended.losses.failed + ended.losses.expired > 0 {
            report.lastLoss = (ended.reason ?? "older than max_age", now)
        }
        if let error = ended.error { report.lastError = (error, now) }
    }

    mutating func noteError(_ text: String) { lastFailure = text }

    /// For a worker without rows: the state of its receiver becomes unknown.
    mutating func endFailures(_ now: Int64) {
        report.failuresEndedAt = now
        if connection.reason != nil { receiver = receiver.afterLease }
        refusals.endAlarm()
        report.health.problems = problems
    }

    /// When the last failure is outdated, unless rows come first.
    private var failureExpiry: Int64 {
        let failedAt = max(report.lastError?.at ?? .min, report.lastLoss?.at ?? .min)
        return failedAt > report.failuresEndedAt ? failedAt + Self.failureLifetime : .max
    }

    /// - Returns: when to be called again.
    mutating func publish(_ run: DeliveryRun?, _ sink: SinkConnection, fullSince: Int64, _ now: Int64) -> Int64 {
        if let run { collect(run, now) }
        let heldSince = fullSince != 0 && control.orders.version.settings.onFull == .block ? fullSince : 0
        var hasNewProblems = losses.update(
            heldSince: heldSince, reason: lastFailure ?? connection.reason, now: now, logger)
        if replies.update(now, logger) { hasNewProblems = true }
        if unaffected.update(now, logger) { hasNewProblems = true }
        let isIdle = run?.ledger.rows ?? 0 == 0
        if isIdle, now >= failureExpiry { endFailures(now) }
        let reviews = isIdle ? report.oldest != nil || !receiver.problems.isEmpty : now >= nextReview
        if reviews {
            review(run, now)
            hasNewProblems = true
        } else if report.oldest == nil, !isIdle {
            report.oldest = now
        }
        if hasNewProblems { report.health.problems = problems }
        report.probed = sink.probed
        report.concurrencyLimit = run?.scheduler.window.limit ?? report.concurrencyLimit
        report.nextAttempt = run?.scheduler.nextAttempt(now)
        report.health.connection = connection
        report.health.faultPause = receiver.faultPause
        report.health.refusedRows = refusals.rows
        report.health.limiter = run?.limiter(of: sink.sink, now)
        report.health.isUnreachable = receiver.isUnreachable
        report.health.isFull = fullSince != 0
        // Before the counters, so that those who see them see the state too.
        control.publish(report)
        if let run {
            control.inbox.publish(run.ledger, isCaughtUp: run.backlog.isCaughtUp, spent: &run.backlog.spent, now: now)
        } else {
            control.inbox.publish(nil, spent: &noChunks, now: now)
        }
        // A row becomes stuck, and a destination failing, by time alone.
        let review =
            isIdle
            ? failureExpiry : !reviews ? nextReview : run?.scheduler.waiting.isEmpty == false ? now + .second : .max
        return min(losses.due ?? .max, replies.due, unaffected.due, review)
    }

    private mutating func collect(_ run: DeliveryRun, _ now: Int64) {
        note(exchange(&run.ledger.exit.report, with: RowExit.Report()), now)
        if let error = run.readError.take() {
            logger.warning(
                "Cannot read queued rows from disk; retrying.", metadata: ["sink.reason": "\(error)"]
            )
            report.lastError = ("queued rows cannot be read: \(error)", now)
        }
        report.sharedRowsAt = run.sharedRowsAt
    }

    private mutating func review(_ run: DeliveryRun?, _ now: Int64) {
        guard let run, run.ledger.rows > 0 else {
            report.oldest = nil
            if !receiver.problems.isEmpty { receiver.review(nil, now, logger) }
            return
        }
        nextReview = now + Self.reviewInterval
        let scheduler = run.scheduler
        let batches = (scheduler.waiting.all + scheduler.window.inflight.all).lazy.map(\.queuedAt).min()
        report.oldest =
            [batches, scheduler.lanes.oldest()?.oldest, run.backlog.oldest].compactMap { $0 }.min() ?? report.oldest
            ?? now
        if !scheduler.waiting.isEmpty || !receiver.problems.isEmpty {
            receiver.review(scheduler, now, logger)
        }
    }

    /// The rows of the run may go to another node, which finds out about the receiver for itself.
    mutating func end(_ run: DeliveryRun, _ now: Int64) {
        collect(run, now)
        control.inbox.publish(run.ledger, spent: &noChunks, now: now)
        receiver = receiver.afterLease
        refusals = RefusalMonitor()
        report.health.problems = losses.problems + [replies.problem, unaffected.problem].compactMap(\.self)
    }

    mutating func finish(lost: Int) {
        losses.log(lastFailure, logger)
        if case let rows = control.queue.localSize.rows, rows > 0 {
            logger.notice(
                control.queue.isRemoved
                    ? "The action was removed; its queued rows are dead letters."
                    : "Undelivered rows stay on disk until the node's next start.",
                metadata: ["sink.records": "\(rows)"])
        }
        guard lost > 0 else { return }
        logger.error(
            "Rows in memory were not delivered before the action stopped, and are lost.",
            metadata: ["sink.lost": "\(lost)", "sink.reason": "\(lastFailure ?? "timeout")"])
    }
}
