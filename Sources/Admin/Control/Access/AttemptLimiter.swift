/// Counts failed logins per key within a minute. Pure.
package struct AttemptLimiter: Sendable {
    package typealias Limit = (key: String, max: Int)

    private static let window = Duration.seconds(60)
    /// Beyond this many keys in a minute, attempts with new keys are refused.
    private static let maxKeys = 20_000

    private var counts: [String: (count: Int, until: ContinuousClock.Instant)] = [:]
    private var nextSweep: ContinuousClock.Instant?

    /// - Returns: false if one of the limits has been reached.
    package mutating func allows(_ limits: [Limit], now: ContinuousClock.Instant) -> Bool {
        if nextSweep.map({ now >= $0 }) ?? true {
            counts = counts.filter { $0.value.until > now }
            nextSweep = now + .seconds(1)
        }
        return limits.allSatisfy { limit in
            counts[limit.key].map { $0.count < limit.max } ?? (counts.count < Self.maxKeys)
        }
    }

    package mutating func countFailure(_ limits: [Limit], now: ContinuousClock.Instant) {
        for limit in limits { counts[limit.key, default: (0, now + Self.window)].count += 1 }
    }
}
