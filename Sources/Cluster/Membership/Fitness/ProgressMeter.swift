/// Measures how a position follows a target, as a copy of a log follows the leader, or a writer the appended records.
/// Pure; times are monotonic milliseconds.
package struct ProgressMeter: Sendable {
    /// How long the position takes to reach a value of the target.
    package private(set) var behindMilliseconds: Int64 = 0
    /// For how long it has been behind without moving.
    package private(set) var stuckMilliseconds: Int64 = 0
    /// How long it took to reach the last value; nil if it has reached none.
    package private(set) var lastDelay: Int64?

    /// The value that the position has to reach next.
    private var goal: (value: UInt64, since: Int64)?
    private var lastMove: (position: UInt64?, at: Int64)?

    package init() {}

    /// - Parameters:
    ///   - position: nil while it is being rebuilt, which is behind but not stuck.
    ///   - target: nil if unknown, which leaves nothing to be behind.
    package mutating func update(position: UInt64?, target: UInt64?, now: Int64) {
        guard let target, position.map({ $0 < target }) ?? true else {
            self = ProgressMeter()
            if target != nil { lastDelay = 0 }
            return
        }
        if position == nil { lastDelay = nil }
        var next = goal ?? (target, now)
        if let position, position >= next.value {
            lastDelay = now - next.since
            next = (target, now)
        }
        goal = next
        if position == nil || lastMove?.position != position { lastMove = (position, now) }
        behindMilliseconds = max(lastDelay ?? 0, now - next.since)
        stuckMilliseconds = now - (lastMove?.at ?? now)
    }
}
