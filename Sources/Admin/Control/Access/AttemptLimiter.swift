/// Counts failed logins per key within a minute. Pure.
package struct AttemptLimiter: Sendable {
    private static let window = Duration.seconds(60)
    /// Beyond this many keys in a minute, attempts with new keys are refused.
    private static let maxKeys = 20_000

    private var counts: [String: (count: Int, until: ContinuousClock.Instant)] = [:]
    private var nextSweep: ContinuousClock.Instant?

    package init() {}

    /// Counts an attempt against all of its limits.
    /// - Returns: false if one of them has been reached; nothing is counted then.
    package mutating func take(_ limits: [(key: String, max: Int)], now: ContinuousClock.Instant) -> Bool {
        if nextSweep.map({ now >= $0 }) ?? true {
            counts = counts.filter { $0.value.until > now }
            nextSweep = now + .seconds(1)
        }
        guard
            limits.allSatisfy({ limit in counts[limit.key].map { $0.count < limit.max } ?? (counts.count < Self.maxKeys)
            })
        else {
            return false
        }
        for limit in limits { counts[limit.key, default: (0, now + Self.window)].count += 1 }
        return true
    }

    /// Takes back an attempt that succeeded.
    package mutating func refund(_ keys: [String]) {
        for key in keys {
            counts[key]?.count -= 1
            if counts[key]?.count ?? 0 <= 0 { counts[key] = nil }
        }
    }
}
