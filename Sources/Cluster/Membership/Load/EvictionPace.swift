/// How many may go now, at an even rate. Pure.
package struct EvictionPace: Sendable {
    private let rate: Int
    private var owed = 0.0
    private var last: Int64?

    /// - Parameter rate: in a second.
    package init(rate: Int) { self.rate = rate }

    /// What was not taken is not made up for: at most a quarter of a second's worth at once, and at least one.
    /// - Parameter now: monotonic milliseconds.
    package mutating func due(now: Int64) -> Int {
        defer { last = now }
        guard let last else { return 0 }
        owed = min(owed + Double(now - last) * Double(rate) / 1000, max(1, Double(rate) / 4))
        let whole = owed.rounded(.down)
        owed -= whole
        return Int(whole)
    }
}
