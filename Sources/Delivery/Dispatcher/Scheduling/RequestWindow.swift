/// The batches in flight, and whether another may start. Times are parameters. [ADR-0022]
struct RequestWindow {
    private static let overdueCheckInterval: Int64 = 100 * .millisecond

    private(set) var inflight = DeliverySet()
    /// Of those batches, without the ones that have ended.
    var rows = 0
    /// See ``Sink/maxInflight``.
    var sinkLimit = Int.max

    private let maxInflight: Int
    private var concurrency: AdaptiveConcurrency
    private(set) var pacer: RequestPacer
    /// The most that one batch counts as for the rate limit.
    private let maxCost: Int
    /// Requests that take so long that they would hold up other destinations.
    private var overdue = 0
    private var nextOverdueCheck: Int64 = 0
    private var forFailing = 0

    init(_ settings: WorkerSettings, after previous: RequestPacer?) {
        maxInflight = max(1, settings.inflightWindow)
        concurrency = AdaptiveConcurrency(maxLimit: settings.inflightWindow)
        pacer = RequestPacer(settings.rateLimit, after: previous)
        maxCost = settings.limitsRateOfRows ? settings.batch.maxMessages : 1
    }

    /// The maximum of batches in flight at this moment.
    var limit: Int { min(concurrency.limit, sinkLimit) }
    var isFull: Bool { inflight.count - overdue >= limit || inflight.count >= min(maxInflight, sinkLimit) }
    /// A destination whose requests hang must leave connections to the others.
    var limitPerDestination: Int {
        let connections = min(maxInflight, sinkLimit)
        return max(1, min(limit, connections - max(1, connections / 4)))
    }
    /// Failing destinations go first within a quarter of the window.
    var hasRoomForFailing: Bool { forFailing < max(1, limit / 4) }

    var rateLimitEnd: Int64 { pacer.nextStart }

    func isRateLimited(_ now: Int64) -> Bool { rateLimitEnd > now }

    /// When a request may start, or when to ask again.
    mutating func nextStart(_ now: Int64, discountsOverdue: Bool) -> Int64 {
        if isFull, discountsOverdue, now >= nextOverdueCheck { markOverdue(now) }
        guard isFull else { return pacer.nextStart }
        return discountsOverdue && inflight.count < min(maxInflight, sinkLimit) ? nextOverdueCheck : .max
    }

    private mutating func markOverdue(_ now: Int64) {
        nextOverdueCheck = now + Self.overdueCheckInterval
        let longest = max(.second, 4 * concurrency.baseline)
        for delivery in inflight.all where now - delivery.batch.startedAt > longest {
            if !exchange(&delivery.isOverdue, with: true) { overdue += 1 }
        }
    }

    mutating func start(_ delivery: Delivery, _ now: Int64) {
        inflight.insert(delivery)
        rows += delivery.rows.count
        if delivery.isForFailingDestination { forFailing += 1 }
        pacer.requestStarted(now, cost: min(maxCost, delivery.rows.count))
        concurrency.requestStarted(inflight: inflight.count - overdue)
    }

    mutating func end(_ delivery: Delivery) {
        inflight.remove(delivery)
        rows -= delivery.openRows
        if exchange(&delivery.isOverdue, with: false) { overdue -= 1 }
        if delivery.isForFailingDestination { forFailing -= 1 }
    }

    /// Counts a further request of one attempt, such as a redirect, against the rate limit.
    mutating func noteFollowUp(_ now: Int64) { pacer.requestStarted(now) }

    mutating func noteSuccess(of batch: SinkBatch, _ now: Int64) {
        guard let timings = batch.lastAttempt?.timings else { return }
        concurrency.requestSucceeded(
            latency: Int64(timings.total - timings.requestStarted) * 1000, startedAt: batch.startedAt, now: now)
    }

    mutating func noteFailure(of batch: SinkBatch, isThrottled: Bool, _ now: Int64) {
        concurrency.requestFailed(isThrottled: isThrottled, startedAt: batch.startedAt, now: now)
    }
}
