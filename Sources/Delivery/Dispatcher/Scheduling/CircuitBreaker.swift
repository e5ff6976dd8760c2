/// Stops trying after failures in a row, then lets one delivery through. A pure value: time is a parameter.
struct CircuitBreaker {
    private enum State: Equatable {
        case closed
        case open(until: Int64)
        /// One request is in flight.
        case probing
    }

    /// What a failure does to a closed breaker.
    enum Effect {
        /// The failure says nothing about the receiver. If it was the probe, another may take its place.
        case none
        /// The failure counts, but an open breaker lets new rows through, since they may not fail like the retried ones.
        case countsForRetries
        case counts
        case opens
        /// For the longest delay, since a receiver may lock out a client that keeps trying.
        case opensLongest
    }

    private let threshold: Int
    private let firstDelay: Int64
    private let maxDelay: Int64
    private var state = State.closed
    private var trips = 0
    /// Failures since the last success.
    private(set) var failures = 0
    /// The failures that concern new rows too.
    private var failuresOfAllRows = 0
    private var holdsNewRows = false
    /// The receiver has asked for no requests until then. A request that was already running does not end that by its success.
    private var pausedUntil = Int64.min

    init(_ settings: BreakerSettings, firstDelay: Duration) {
        threshold = settings.failures
        maxDelay = max(1_000_000, settings.openFor.nanoseconds)
        self.firstDelay = min(max(1_000_000, firstDelay.nanoseconds), maxDelay)
    }

    var isClosed: Bool { state == .closed }

    /// When something may be tried next; nil for now.
    func blockedUntil(_ now: Int64, forNewRows: Bool) -> Int64? {
        let end: Int64 =
            switch state {
            case .closed: .min
            case .open(let until): forNewRows && !holdsNewRows ? .min : until
            // The probe's answer opens or closes; nothing is due before it.
            case .probing: .max
            }
        return max(end, pausedUntil) > now ? max(end, pausedUntil) : nil
    }

    /// A delivery begins.
    mutating func attempt() { if case .open = state { state = .probing } }

    mutating func pause(until time: Int64) { pausedUntil = max(pausedUntil, time) }

    /// The receiver has given a final answer.
    /// - Returns: whether it had been open.
    mutating func succeeded() -> Bool {
        let wasOpen = state != .closed
        state = .closed
        (failures, failuresOfAllRows, holdsNewRows, trips) = (0, 0, false, 0)
        return wasOpen
    }

    /// - Parameter notBefore: the time that the receiver asked for, 0 for nothing.
    mutating func failed(_ now: Int64, notBefore: Int64, effect: Effect) {
        guard effect != .none else { return state = state == .probing ? .open(until: now) : state }
        failures += 1
        if effect != .countsForRetries { failuresOfAllRows += 1 }
        let opens = effect == .opens || effect == .opensLongest
        if opens || failuresOfAllRows >= threshold { holdsNewRows = true }
        switch state {
        case .closed:
            guard opens || (threshold > 0 && failures >= threshold) else { return }
        case .probing: break
        // It was in flight when the breaker opened.
        case .open: return
        }
        let delay = effect == .opensLongest ? maxDelay : min(maxDelay, firstDelay << Int64(min(trips, 20)))
        trips += 1
        state = .open(until: max(now.addingSaturating(max(delay, firstDelay)), notBefore))
    }

    /// The failures still count, so the next one opens it again.
    mutating func close() { (state, pausedUntil) = (.closed, .min) }

    /// Lets the next one through at once.
    mutating func hurry(_ now: Int64) {
        if case .open = state { state = .open(until: now) }
        pausedUntil = .min
    }
}
