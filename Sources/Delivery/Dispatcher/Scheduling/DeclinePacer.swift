/// Spaces the retries of a destination's declined batches as its circuit breaker spaces probes. Pure: times are parameters, in
/// monotonic nanoseconds.
///
/// A retry may also *lead* new rows, which wait for its answer. Otherwise new rows would use up all that a throttling receiver
/// takes, and the declined ones would seem to be at fault.
struct DeclinePacer {
    private static let maxHold: Int64 = .second

    private let firstDelay: Int64
    private let maxDelay: Int64
    /// Since the last success. Requests that ran at the same time count once.
    private(set) var failures = 0
    /// The earliest time for the next retry that does not lead.
    private(set) var nextStart = Int64.min
    /// Until then, new rows wait for the leading retry.
    private(set) var holdEnd = Int64.min
    private var nextLead = Int64.min
    /// When a batch was last declined.
    private(set) var lastAt = Int64.min
    /// When a batch last succeeded with rows that had all been declined together.
    private(set) var recoveredAt = Int64.min

    init(_ settings: WorkerSettings) {
        maxDelay = max(.millisecond, settings.breaker.openFor.nanoseconds)
        firstDelay = min(max(.millisecond, settings.retry.initial.nanoseconds), maxDelay)
    }

    private var delay: Int64 {
        let doublings = Int64(min(max(0, failures - 1), 20))
        return firstDelay > maxDelay >> doublings ? maxDelay : firstDelay << doublings
    }

    /// New rows are held for at most a fifth of the time.
    func mayLead(_ now: Int64) -> Bool { now >= nextLead }

    mutating func retryStarted(leads: Bool, _ now: Int64) {
        // After throttling, each success lets one more through.
        if failures > 0 || recoveredAt >= lastAt { nextStart = now.addingSaturating(delay) }
        guard leads else { return }
        holdEnd = now + Self.maxHold
        nextLead = .max
    }

    mutating func leadEnded(startedAt: Int64, _ now: Int64) {
        holdEnd = .min
        nextLead = now + 4 * min(Self.maxHold, now - startedAt)
    }

    /// - Parameter isNewPart: a search for bad rows expects such failures, so they do not lengthen the delay.
    mutating func declined(startedAt: Int64, isNewPart: Bool, _ now: Int64) {
        if failures == 0 || startedAt >= lastAt && !isNewPart { failures += 1 }
        lastAt = now
        nextStart = now.addingSaturating(delay)
    }

    /// The destination has given a final answer. The moment after it is the worst for a retry if the receiver throttles.
    mutating func succeeded(_ now: Int64) {
        guard failures > 0 else { return }
        failures = 0
        nextStart = min(nextStart, now.addingSaturating(firstDelay))
    }

    /// Rows have been delivered that were declined before.
    /// - Parameter isRecovery: they were declined as this very batch, not as a part of a larger one.
    mutating func noteRetrySuccess(isRecovery: Bool, _ now: Int64) {
        if isRecovery { recoveredAt = now }
        hurry()
    }

    /// Lets the next one through at once.
    mutating func hurry() { nextStart = .min }
}
