/// When to go on with cores whose way into the log was interrupted. Pure; the leader's.
package struct RepairClock: Sendable {
    /// An attempt may take a minute, in which nobody else comes or goes.
    private static let rest: Int64 = 300_000

    /// At the last look.
    private var seen: Set<UInt64> = []
    /// By member, the monotonic milliseconds before which it is not tried again.
    private var restsUntil: [UInt64: Int64] = [:]

    package init() {}

    /// - Parameter interrupted: see ``MembershipPlan/interrupted(_:)``.
    /// - Returns: those to go on with now. What is under way has not been so at the last look.
    package mutating func due(_ interrupted: [ClusterMember], now: Int64) -> [ClusterMember] {
        restsUntil = restsUntil.filter { $0.value > now }
        defer { seen = Set(interrupted.map(\.id)) }
        return interrupted.filter { seen.contains($0.id) && restsUntil[$0.id] == nil }
    }

    /// It has been tried in vain.
    package mutating func failed(_ member: ClusterMember, now: Int64) { restsUntil[member.id] = now + Self.rest }
}
