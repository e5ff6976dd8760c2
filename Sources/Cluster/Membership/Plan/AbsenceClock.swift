/// Which replicants have been away for too long. Pure; the leader's.
package struct AbsenceClock {
    /// Monotonic milliseconds at which a member was first missed, by its id.
    private var missedSince: [UInt64: Int64] = [:]

    /// The replicant that has been missed for the longest time, if that is as long as `limit`.
    package func longestMissed(
        _ members: some Collection<ClusterMember>, alive: [String: UInt64], now: Int64, limit: Int64
    ) -> ClusterMember? {
        members.filter {
            $0.role == .replicant && alive[$0.name] != $0.id && now - (missedSince[$0.id] ?? now) >= limit
        }.min {
            (missedSince[$0.id] ?? now) < (missedSince[$1.id] ?? now)
        }
    }

    /// - Parameters:
    ///   - alive: ids by the names of the nodes that can be reached.
    ///   - limit: milliseconds.
    /// - Returns: replicants that have been missed for so long. Never a core: its vote counts until somebody decides otherwise.
    package mutating func overdue(
        _ members: some Collection<ClusterMember>, alive: [String: UInt64], now: Int64, limit: Int64
    ) -> [ClusterMember] {
        let missed = members.filter { $0.role == .replicant && alive[$0.name] != $0.id }
        missedSince = missed.reduce(into: [:]) { $0[$1.id] = missedSince[$1.id] ?? now }
        return missed.filter { now - (missedSince[$0.id] ?? now) >= limit }
    }
}
