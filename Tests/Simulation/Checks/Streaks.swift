/// For how long sampled conditions have held without interruption.
struct Streaks {
    /// Milliseconds that a node has to notice a fault, or to follow a change.
    static let tolerance: Int64 = 10_000
    /// A longer pause between two samples ends a streak.
    private static let maxPause: Int64 = 2500

    private var streaks: [String: ClosedRange<Int64>] = [:]

    /// Notes that a condition holds at present.
    /// - Returns: whether it has held for longer than the ``tolerance``.
    mutating func extend(_ name: String, to now: Int64) -> Bool {
        let start = streaks[name].flatMap { now - $0.upperBound <= Self.maxPause ? $0.lowerBound : nil } ?? now
        streaks[name] = start...now
        return now - start > Self.tolerance
    }

    mutating func end(_ name: String) { streaks[name] = nil }
}
