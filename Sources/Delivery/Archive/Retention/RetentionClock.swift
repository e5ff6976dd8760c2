/// The time by which files expire. It follows the wall clock backwards at once, and forwards only as fast as time passes,
/// unless the wall clock has stayed ahead for an hour. So a brief jump deletes nothing. All times are milliseconds.
package struct RetentionClock: Sendable {
    package static let settlingTime: Int64 = 3_600_000
    /// Corrections up to this size count as the passing of time.
    private static let tolerance: Int64 = 1000

    private var trusted: Int64
    private var readAt: Int64
    /// Since when the wall clock has been ahead, and by how much at first.
    private var lead: (since: Int64, amount: Int64)?

    /// - Parameter trusted: the last time that is known to have been right.
    package init(trusted: Int64, monotonic: Int64) {
        self.trusted = trusted
        readAt = monotonic
    }

    package mutating func read(wall: Int64, monotonic: Int64) -> Int64 {
        trusted += monotonic - exchange(&readAt, with: monotonic)
        let amount = wall - trusted
        if abs(amount) <= Self.tolerance {
            trusted = wall
            lead = nil
        } else if let lead, abs(amount - lead.amount) <= 60 * Self.tolerance {
            if monotonic - lead.since >= Self.settlingTime { trusted = wall }
        } else {
            lead = (monotonic, amount)
        }
        return min(wall, trusted)
    }

    /// For the next start. A wall clock that is briefly behind does not change it.
    package var lastTrusted: Int64 { trusted }
}
