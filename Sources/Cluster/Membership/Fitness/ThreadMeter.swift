/// Measures for how long the slowest of some threads has not advanced its counter. Pure; times are monotonic milliseconds.
struct ThreadMeter: Sendable {
    /// A longer pause between two updates counts as this much, because the whole process was not running.
    private static let maxStep: Int64 = 1000

    private var threads: [(counter: UInt64, stuckFor: Int64)] = []
    private var updatedAt: Int64 = 0

    var stuckMilliseconds: Int64 { threads.map { $0.stuckFor }.max() ?? 0 }

    mutating func update(counters: [UInt64], now: Int64) {
        let step = min(now - updatedAt, Self.maxStep)
        updatedAt = now
        guard counters.count == threads.count else { return threads = counters.map { ($0, 0) } }
        threads = zip(counters, threads).map { counter, last in
            (counter, counter == last.counter ? last.stuckFor + step : 0)
        }
    }
}
