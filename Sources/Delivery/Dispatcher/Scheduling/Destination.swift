import HeapModule

/// The rows with one rendered target and headers, such as one tenant's. Each has its own circuit breaker and retries. Confined
/// to the worker's thread. [ADR-0037]
final class Destination {
    private struct Turn: Comparable {
        let time: Int64
        let order: Int64
        let ticket: Int
        let delivery: Delivery

        init(_ delivery: Delivery) {
            time = delivery.retryAt
            order = delivery.queuedAt
            ticket = delivery.ticket
            self.delivery = delivery
        }

        var isValid: Bool { delivery.ticket == ticket }

        static func < (one: Turn, other: Turn) -> Bool { (one.time, one.order) < (other.time, other.order) }
        static func == (one: Turn, other: Turn) -> Bool { (one.time, one.order) == (other.time, other.order) }
    }

    let key: UInt64
    var ready = ReadyLanes()
    var breaker: CircuitBreaker
    var inflight = 0
    /// Whether it has ever given a final answer.
    var hasAnswered = false
    /// When the latest request began whose rows it has accepted.
    var acceptedAt = Int64.min
    var triedAt: Int64 = 0
    /// While it has consecutive failures: when they began, and the last one.
    var failure: (since: Int64, verdict: Verdict)?
    /// The last request was a retry, and new rows have the next turn.
    var owesTurnToNewRows = false

    /// For ``Destinations``, like the next two.
    var isChanged = false
    var isListed = false
    var timer = Int64.max

    private var retries = Heap<Turn>()
    /// Batches that wait for a retry.
    private(set) var waiting = 0
    private(set) var waitingBytes = 0
    /// Those whose time the receiver sets.
    private var paced = 0

    init(key: UInt64, _ settings: WorkerSettings) {
        self.key = key
        breaker = CircuitBreaker(settings.breaker, firstDelay: settings.retry.initial)
    }

    var isIdle: Bool { ready.first == nil && waiting == 0 && inflight == 0 }

    // MARK: Retries

    func addRetry(_ delivery: Delivery) {
        count(delivery, 1)
        retries.insert(Turn(delivery))
    }

    func removeRetry(_ delivery: Delivery) {
        count(delivery, -1)
        delivery.ticket += 1
        if waiting == 0 { retries = Heap() }
    }

    private func count(_ delivery: Delivery, _ change: Int) {
        waiting += change
        waitingBytes += change * delivery.bytes
        if delivery.isServerPaced { paced += change }
    }

    /// The one that is due first.
    var nextRetry: (delivery: Delivery, time: Int64)? {
        while let next = retries.min, !next.isValid { retries.removeMin() }
        return retries.min.map { ($0.delivery, $0.time) }
    }

    /// While nothing gets through, a retry is made every `open_for`, however long the delays have become, so that a recovery is
    /// noticed. Not if attempts are limited, since it would use them up.
    func nextProbe(_ settings: WorkerSettings) -> Int64 {
        guard breaker.failures > 0, inflight == 0, waiting > paced, settings.retry.maxAttempts == nil else {
            return .max
        }
        return triedAt.addingSaturating(max(settings.breaker.openFor, settings.retry.initial).nanoseconds)
    }

    /// A retry that is due, or is to serve as a probe.
    func dueRetry(_ now: Int64, _ settings: WorkerSettings) -> Delivery? {
        guard let next = nextRetry else { return nil }
        guard next.time > now else { return next.delivery }
        guard nextProbe(settings) <= now else { return nil }
        return retries.unordered.filter { $0.isValid && !$0.delivery.isServerPaced }.min()?.delivery
    }

    /// Makes its retries due.
    func hurry(_ now: Int64, overridesServer: Bool) {
        guard waiting > 0 else { return }
        let deliveries = retries.unordered.filter(\.isValid).map(\.delivery)
        for delivery in deliveries where overridesServer || !delivery.isServerPaced {
            delivery.retryAt = min(delivery.retryAt, now)
        }
        retries = Heap(deliveries.map(Turn.init))
    }
}
