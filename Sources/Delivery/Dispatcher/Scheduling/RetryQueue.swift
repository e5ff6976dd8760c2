import RuleEngine

/// The batches that wait for a retry, and how long they wait. Times are monotonic nanoseconds. Confined to the worker's thread.
final class RetryQueue {
    private(set) var waiting = DeliverySet()

    private let settings: WorkerSettings
    private let destinations: Destinations
    private let lanes: RowLanes
    private var random: RandomSource
    private var awaitsSuccess = false

    init(_ settings: WorkerSettings, _ destinations: Destinations, _ lanes: RowLanes, random: RandomSource) {
        self.settings = settings
        self.destinations = destinations
        self.lanes = lanes
        self.random = random
    }

    func add(_ delivery: Delivery, until time: Int64, isServerPaced: Bool = false) {
        delivery.retryAt = time
        delivery.isServerPaced = isServerPaced
        waiting.insert(delivery)
        destinations.change(delivery.destination).addRetry(delivery)
    }

    func remove(_ delivery: Delivery) {
        waiting.remove(delivery)
        destinations.change(delivery.destination).removeRetry(delivery)
    }

    /// - Parameter asked: the time that the receiver has asked for, or 0.
    func add(_ delivery: Delivery, after blame: Blame, at destination: Destination, asked: Int64, _ now: Int64) {
        let time = now.addingSaturating(delay(after: blame, at: destination))
        add(delivery, until: max(asked, time), isServerPaced: asked > 0)
    }

    /// The batch's streams wait for their targets, and all other rows go on.
    func add(obstructed delivery: Delivery, _ now: Int64) {
        lanes.divert(delivery)
        let failures = delivery.history.failures
        // Probes would use up limited attempts.
        let delay = settings.retry.maxAttempts == nil ? probeDelay(failures) : retryDelay(failures)
        add(delivery, until: now.addingSaturating(delay))
    }

    /// The batch is tried again soon when its lanes have more rows, or any other row has arrived.
    func add(undecided delivery: Delivery, hasUntriedRows: Bool, _ now: Int64) {
        delivery.history.doubts += 1
        delivery.soonestRetry = now.addingSaturating(probeDelay(1))
        let time = now.addingSaturating(probeDelay(delivery.history.doubts))
        add(delivery, until: hasUntriedRows ? delivery.soonestRetry : time)
        lanes.watch(delivery)
        awaitsSuccess = true
    }

    /// Likewise for a batch of a ``RouteSearch``, which has seen the rows that its lanes have at present.
    func add(refused delivery: Delivery, notAfter: Int64, _ now: Int64) {
        delivery.history.doubts += 1
        delivery.soonestRetry = delivery.history.doubts == 1 ? now : now.addingSaturating(probeDelay(1))
        // New rows cause early retries, which must not lengthen the delay.
        let longest = max(settings.retry.initial.nanoseconds, now - (delivery.history.firstFailure ?? now))
        add(delivery, until: min(notAfter, now.addingSaturating(min(longest, probeDelay(delivery.history.doubts)))))
        for lane in lanes.lanes(of: delivery) { lane.watcher = delivery }
        awaitsSuccess = true
    }

    /// Its destination spaces such retries. A suspect row also has its own delay, so that it uses little of a rate limit.
    func add(declined delivery: Delivery, _ now: Int64) {
        let strikes = delivery.history.strikes
        add(delivery, until: now.addingSaturating(strikes > 0 ? retryDelay(strikes) : 0))
    }

    /// A row has arrived, which may decide about those in doubt.
    func noteSuccess() {
        if exchange(&awaitsSuccess, with: false) { lanes.woken += waiting.all.filter { $0.history.wait == .evidence } }
    }

    /// Brings forward the undecided batches for which there may be evidence.
    func hurryWoken() {
        while let delivery = lanes.woken.popLast() {
            guard waiting[delivery.batch] != nil, delivery.history.wait == .evidence,
                delivery.soonestRetry < delivery.retryAt
            else { continue }
            remove(delivery)
            add(delivery, until: delivery.soonestRetry)
        }
    }

    func removeAll() { waiting = DeliverySet() }

    private func delay(after blame: Blame, at destination: Destination) -> Int64 {
        guard let attempts = blame.usedAttempts else {
            // An open breaker times the probes. Otherwise a success of other rows ends the wait.
            return destination.breaker.isClosed ? settings.breaker.openFor.nanoseconds : 0
        }
        guard blame.splits else { return retryDelay(attempts) }
        return blame.isExpected ? 0 : retryDelay(1)
    }

    private func retryDelay(_ failures: Int) -> Int64 { settings.retry.delay(afterAttempt: failures, using: &random) }

    /// Short enough to notice a repair as the breaker's probes do.
    private func probeDelay(_ failures: Int) -> Int64 {
        min(max(settings.breaker.openFor, settings.retry.initial).nanoseconds, retryDelay(failures))
    }
}
