/// Finds how many requests a receiver can take at once. Pure: times are parameters, in nanoseconds.
///
/// The limit changes once per window of responses. It grows while it is fully used and the median latency stays near
/// the baseline, and shrinks when latency rises or more than a few requests fail. Only requests that started
/// after the last change count, because earlier ones say nothing about the current limit. [ADR-0022]
package struct AdaptiveConcurrency {
    /// Rising latency alone never lowers the limit below this, and the baseline is measured here.
    private static let initialLimit = 8
    /// One hanging request must not block a sink.
    private static let minLimit = 2
    private static let minSamples = 16
    /// A rise of less than this is noise.
    private static let tolerance: Int64 = 1_000_000

    package private(set) var limit: Int
    private let maxLimit: Int
    /// The latency of a receiver that is not overloaded; 0 until it is known.
    private(set) var baseline: Int64 = 0
    private var failures = 0
    private var samples: [Int64] = []
    private var changedAt = Int64.min
    private var wasSaturated = false
    private var hasShrunk = false

    package init(maxLimit: Int) {
        self.maxLimit = max(1, maxLimit)
        limit = min(self.maxLimit, Self.initialLimit)
    }

    /// - Parameter inflight: including the request that starts.
    package mutating func requestStarted(inflight: Int) {
        if inflight >= limit { wasSaturated = true }
    }

    /// The request is to be retried. A few failures are no sign of overload.
    /// - Parameter isThrottled: the receiver has asked for fewer requests.
    package mutating func requestFailed(isThrottled: Bool = false, startedAt: Int64, now: Int64) {
        guard startedAt >= changedAt else { return }
        failures += 1
        guard isThrottled || failures >= 2 && failures * 10 > max(limit, Self.minSamples) else { return }
        shrink(to: max(Self.minLimit, limit * 2 / 3), now)
    }

    /// - Parameter latency: without the time spent connecting.
    package mutating func requestSucceeded(latency: Int64, startedAt: Int64, now: Int64) {
        guard startedAt >= changedAt else { return }
        samples.append(latency)
        guard samples.count >= max(limit, Self.minSamples) else { return }
        samples.sort()
        let median = samples[samples.count / 2]
        if limit <= Self.initialLimit {
            baseline = median
        } else if median < baseline {
            baseline -= (baseline - median) / 4
        }
        if median > baseline + baseline / 2 + Self.tolerance {
            shrink(to: max(Self.initialLimit, limit * 3 / 4), now)
        } else if median <= baseline + baseline / 4 + Self.tolerance, wasSaturated {
            change(to: limit + max(1, limit / (hasShrunk ? 4 : 2)), now)
        } else {
            change(to: limit, now)
        }
    }

    private mutating func shrink(to newLimit: Int, _ now: Int64) {
        hasShrunk = true
        change(to: newLimit, now)
    }

    private mutating func change(to newLimit: Int, _ now: Int64) {
        limit = min(maxLimit, newLimit)
        changedAt = now
        wasSaturated = false
        failures = 0
        samples.removeAll(keepingCapacity: true)
    }
}
