import Membership

/// Whether a core's store has caught up with the leader's since it started or was copied. Pure; times are monotonic
/// milliseconds.
struct LagMeter {
    /// A store that is less far behind has caught up.
    private static let tolerance: Int64 = 1000

    private var progress = ProgressMeter()
    private var hasCaughtUp = false

    /// - Parameters:
    ///   - applied: nil while the store is being copied.
    ///   - announced: nil without a leader, which leaves nothing to catch up with.
    /// - Returns: whether the store is still catching up.
    mutating func update(applied: UInt64?, announced: UInt64?, now: Int64) -> Bool {
        progress.update(position: applied, target: announced, now: now)
        guard announced != nil else { return false }
        if applied == nil { hasCaughtUp = false }
        if progress.lastDelay ?? .max < Self.tolerance { hasCaughtUp = true }
        return !hasCaughtUp
    }
}
