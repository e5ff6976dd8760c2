/// Measures for how long the process has not been running, by how late a periodic wake-up comes. Pure; times are monotonic
/// milliseconds.
package struct PauseMeter: Sendable {
    /// Between two updates. An update that is late by less than this is ordinary scheduling.
    package static let interval: Int64 = 100

    /// Since the first update.
    package private(set) var totalMilliseconds: Int64 = 0
    /// Those that ended within ``Delays/window``, so at most 150.
    private var pauses: [Range<Int64>] = []
    private var updatedAt: Int64?

    package var count: Int { pauses.count }
    package var recentMilliseconds: Int64 { updatedAt.map { milliseconds(in: $0 - Delays.window..<$0) } ?? 0 }

    /// - Returns: the length of the pause that has just ended, or 0.
    @discardableResult
    package mutating func update(now: Int64) -> Int64 {
        let pause = now - (exchange(&updatedAt, with: now) ?? now) - Self.interval
        pauses.removeAll { now - $0.upperBound >= Delays.window }
        guard pause >= Self.interval else { return 0 }
        pauses.append(now - pause..<now)
        totalMilliseconds += pause
        return pause
    }

    package func milliseconds(in period: Range<Int64>) -> Int64 {
        pauses.reduce(0) { $0 + Int64($1.clamped(to: period).count) }
    }
}
