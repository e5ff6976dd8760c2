import DequeModule
import Synchronization

/// Response counts and latencies of a sink since it started.
package struct DeliveryStatistics: Sendable {
    /// The upper bounds of the latency buckets, in microseconds.
    package static let bounds = [1, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000].map { $0 * 1000 }

    /// Requests per bucket, not cumulative. The last one has no upper bound.
    package private(set) var buckets = [Int](repeating: 0, count: bounds.count + 1)
    package private(set) var totalMicroseconds = 0
    /// See `SinkDefinition.responseClasses`.
    package private(set) var responses: [(name: String, count: Int)]

    init(classes: [String] = []) { responses = classes.map { ($0, 0) } }

    /// Interpolates within a bucket, as Prometheus does; in the last one it is the highest bound.
    /// - Parameter histograms: the ``buckets`` of several nodes.
    /// - Returns: nil without a request.
    package static func milliseconds(atQuantile quantile: Double, of histograms: [[Int]]) -> Double? {
        let counts = histograms.reduce(DeliveryStatistics().buckets) { zip($0, $1).map(+) }
        var rank = quantile * Double(counts.reduce(0, +))
        guard rank > 0 else { return nil }
        var lower = 0.0
        for (count, bound) in zip(counts.map(Double.init), bounds.map { Double($0) / 1000 }) {
            if rank <= count { return ((lower + (bound - lower) * rank / count) * 100).rounded() / 100 }
            rank -= count
            lower = bound
        }
        return lower
    }

    mutating func add(_ attempt: DeliveryAttempt) {
        buckets[Self.bounds.firstIndex { attempt.timings.total <= $0 } ?? Self.bounds.count] += 1
        totalMicroseconds += attempt.timings.total
        if attempt.responseClass < responses.count { responses[attempt.responseClass].count += 1 }
    }
}

/// A sink's latest attempts, in memory. Successes and failures are bounded separately, so that successes never push
/// failures out. Written by the sink's thread; read by any.
package final class DeliveryLog: Sendable {
    /// Of each kind.
    package static let capacity = 100

    private struct State {
        var successes = Deque<(sequence: Int, attempt: DeliveryAttempt)>()
        var failures = Deque<(sequence: Int, attempt: DeliveryAttempt)>()
        var sequence = 0
        var lastRefusal: DeliveryAttempt?
        var statistics: DeliveryStatistics
    }

    private let state: Mutex<State>

    init(classes: [String]) { state = Mutex(State(statistics: DeliveryStatistics(classes: classes))) }

    package func record(_ attempt: consuming DeliveryAttempt) {
        attempt.received = nil
        state.withLock { state in
            state.sequence += 1
            if attempt.wasSent { state.statistics.add(attempt) }
            if attempt.verdict == .delivered {
                if state.successes.count == Self.capacity { state.successes.removeFirst() }
                state.successes.append((state.sequence, attempt))
            } else {
                if state.failures.count == Self.capacity { state.failures.removeFirst() }
                state.failures.append((state.sequence, attempt))
                if attempt.responseClass != 0 || !attempt.wasSent { state.lastRefusal = attempt }
            }
        }
    }

    /// Newest first.
    package var attempts: [DeliveryAttempt] {
        state.withLock { Array($0.successes) + $0.failures }.sorted { $0.sequence > $1.sequence }.map(\.attempt)
    }

    /// The latest failed attempt that was not a network error.
    package var lastRefusal: DeliveryAttempt? { state.withLock { $0.lastRefusal } }

    package var statistics: DeliveryStatistics { state.withLock { $0.statistics } }
}
