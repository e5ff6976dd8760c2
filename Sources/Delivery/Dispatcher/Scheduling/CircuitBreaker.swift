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

    init(_ settings: BreakerSettings, firstDelay: Duration) {
        threshold = settings.failures
        maxDelay = max(1_000_000, settings.openFor.nanoseconds)
        self.firstDelay = min(max(1_000_000, firstDelay.nanoseconds), maxDelay)
    }

    var isClosed: Bool { state == .closed }

    /// When something may be tried next; nil for now.
    func blockedUntil(_ now: Int64) -> Int64? {
        switch state {
        case .closed: nil
        case .open(let until): until > now ? until : nil
        // The probe's answer opens or closes; nothing is due before it.
        case .probing: .max
        }
    }

    /// A delivery begins.
    mutating func attempt(_ now: Int64) {
        if case .open(let until) = state, until <= now { state = .probing }
    }

    /// The receiver has given a final answer.
    /// - Returns: whether it had been open.
    mutating func succeeded() -> Bool {
        let wasOpen = state != .closed
        state = .closed
        failures = 0
        trips = 0
        return wasOpen
    }

    /// - Parameters:
    ///   - notBefore: the time that the receiver asked for, 0 for nothing.
    ///   - isOwn: whether the rows are at fault, not the receiver.
    mutating func failed(_ now: Int64, notBefore: Int64, effect: Effect, isOwn: Bool = false) {
        if isOwn, state == .closed { return }
        failures += 1
        switch state {
        case .closed:
            guard effect != .counts || (threshold > 0 && failures >= threshold) else { return }
        case .probing: break
        // It was in flight when the breaker opened.
        case .open: return
        }
        let delay = effect == .opensLongest ? maxDelay : min(maxDelay, firstDelay << Int64(min(trips, 20)))
        trips += 1
        state = .open(until: max(now.addingSaturating(max(delay, firstDelay)), notBefore))
    }

    /// A request has failed in a way that says nothing new. If it was the probe, another may take its place.
    mutating func releaseProbe(_ now: Int64) { if state == .probing { state = .open(until: now) } }

    /// The failures still count, so the next one opens it again.
    mutating func close() { state = .closed }

    /// Lets the next one through at once.
    mutating func hurry(_ now: Int64) {
        if case .open = state { state = .open(until: now) }
    }
}
