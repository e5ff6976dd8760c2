/// How long a core's store takes to reach what the leader has announced. Pure; times are monotonic milliseconds.
struct LagMeter {
    static let alarmDelay: Int64 = 10_000
    /// A store that is less far behind has caught up.
    private static let tolerance: Int64 = 1000

    /// The announced sequence that the store has to reach next.
    private var goal: (sequence: UInt64, since: Int64)?
    /// How long the previous goal took.
    private var lastDelay: Int64 = 0
    private var hasCaughtUp = false

    /// - Parameters:
    ///   - applied: nil while the store is being copied.
    ///   - announced: nil without a leader, which leaves nothing to lag behind.
    /// - Returns: ``SessionLogState/catchingUp`` and ``SessionLogState/lagging``, where they hold.
    mutating func update(applied: UInt64?, announced: UInt64?, now: Int64) -> SessionLogState {
        guard let announced else {
            goal = nil
            lastDelay = 0
            return []
        }
        let goal = goal ?? (announced, now)
        self.goal = goal
        if applied == nil { hasCaughtUp = false }
        if let applied, applied >= goal.sequence {
            lastDelay = applied >= announced ? 0 : now - goal.since
            hasCaughtUp = hasCaughtUp || lastDelay < Self.tolerance
            self.goal = (announced, now)
        }
        var state: SessionLogState = hasCaughtUp ? [] : .catchingUp
        if max(lastDelay, now - (self.goal?.since ?? now)) >= Self.alarmDelay { state.insert(.lagging) }
        return state
    }
}
