/// Whose fault a failed attempt is, and what it costs the rows. [ADR-0037]
///
/// Rows are at fault if they fail again although their destination has taken others meanwhile. Until that is known, a pause
/// costs them no attempt. A batch that may hold a bad row is halved before its attempts end, and each half starts with all of
/// them, so a row fails only after it has failed alone. That takes fewer than two more requests per row.
struct Blame {
    /// A batch is retried whole so often, since the receiver may know its idempotency key.
    private static let attemptsBeforeSplit = 3
    /// After so many failed parts without a success, the receiver seems to fail everything. One bad row takes at most 17.
    private static let maxFailedParts = 32

    /// The rows are at fault, not the receiver.
    private(set) var isOwn = false
    /// The attempts that count towards `retry.max_attempts`; nil if this one does not, because the sink pauses.
    private(set) var usedAttempts: Int?
    private(set) var isLastAttempt = false
    /// The batch is to be halved.
    private(set) var splits = false
    /// A search for bad rows expects this failure. It does not count for the circuit breaker, and halves are sent at once.
    private(set) var isExpected = false

    /// Adds the failure to the histories of the delivery and its destination.
    /// - Parameter sinkSuccesses: of all destinations.
    init(
        _ verdict: Verdict, of delivery: Delivery, at destination: Destination, sinkSuccesses: Int,
        _ settings: WorkerSettings, _ now: Int64
    ) {
        let mayBeRows = verdict.fault?.mayBeCausedByRows ?? false
        let othersArrived = Self.noteEvidence(verdict, delivery, destination, sinkSuccesses, now)
        let isBlamed = mayBeRows && delivery.history.ownFailures >= 2
        isOwn = isBlamed || othersArrived && (mayBeRows || !verdict.isPause)

        let isProcessing = verdict.fault == .processing
        let isFailedPart = isProcessing && delivery.history.isPart
        if isFailedPart { destination.failedParts += 1 }
        let failsEverything = isFailedPart && destination.failedParts > Self.maxFailedParts
        if isOwn || !verdict.isPause {
            delivery.history.failures += 1
            // If the receiver fails everything, the attempts of the whole batch were each row's too.
            let used = delivery.history.failures + (failsEverything ? Self.attemptsBeforeSplit : 0)
            usedAttempts = used
            isLastAttempt = used >= settings.retry.maxAttempts ?? .max
        }

        let isSuspect =
            mayBeRows && (delivery.history.isPart || isOwn && isLastAttempt) || isBlamed
            || isProcessing && (isLastAttempt || delivery.history.failures >= Self.attemptsBeforeSplit)
        splits = isSuspect && delivery.batch.count > 1 && settings.splitsFailingBatches
        // Without a limit on the attempts, only the breaker bounds the requests.
        isExpected = isFailedPart && (settings.retry.maxAttempts != nil || splits && !failsEverything)
    }

    /// - Returns: whether the destination has taken other rows since the delivery's last failure.
    private static func noteEvidence(
        _ verdict: Verdict, _ delivery: Delivery, _ destination: Destination, _ sinkSuccesses: Int, _ now: Int64
    ) -> Bool {
        var history = delivery.history
        defer { delivery.history = history }
        let isRetry = delivery.batch.attempt > 1
        let isDenied = verdict.fault == .denied
        var othersArrived = isRetry && history.successes != destination.successes
        if isDenied {
            // Credentials may be revoked at any time, so only a request that began after a denial shows that they work.
            othersArrived = history.deniedAt.map { destination.lastSuccessStart > $0 } ?? false
            if history.deniedAt == nil { history.ownFailures = 0 }
        }
        if othersArrived, verdict.fault?.mayBeCausedByRows == true {
            // Unlike other failures, a denial is not a matter of chance.
            history.ownFailures += isDenied ? 2 : 1
            history.strikes += 1
        } else if isRetry, history.sinkSuccesses != sinkSuccesses, verdict.fault == .processing, destination.isIdle {
            // Order may keep all other rows of its destination behind it.
            history.strikes += 1
        }
        history.successes = destination.successes
        history.sinkSuccesses = sinkSuccesses
        history.deniedAt = isDenied ? now : nil
        return othersArrived
    }
}
