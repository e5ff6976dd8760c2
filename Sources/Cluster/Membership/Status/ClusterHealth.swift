/// The failures in its cluster that a node can see.
package struct ClusterHealth: Sendable, Equatable {
    /// Names of the members that cannot be reached.
    package var downNodes: Set<String> = []
    /// Nil while the node sees a quorum.
    package var missingLeader: MissingLeader?
}

/// Ignores failures that are as short as an election or a restart. A recovery counts at once. Pure.
package struct HealthDebouncer: Sendable {
    private let delayMilliseconds: Int64
    private var downSince: [String: Int64] = [:]
    private var noQuorumSince: Int64?
    private var reported = ClusterHealth()

    package init(delayMilliseconds: Int64) { self.delayMilliseconds = delayMilliseconds }

    /// - Parameter now: monotonic milliseconds.
    /// - Returns: the failures that have lasted for the delay; nil if they are the same as at the last call.
    package mutating func update(_ observed: ClusterHealth, now: Int64) -> ClusterHealth? {
        downSince = Dictionary(uniqueKeysWithValues: observed.downNodes.map { ($0, downSince[$0] ?? now) })
        noQuorumSince = observed.missingLeader == nil ? nil : noQuorumSince ?? now
        let health = ClusterHealth(
            downNodes: Set(downSince.filter { now - $0.value >= delayMilliseconds }.keys),
            missingLeader: now - (noQuorumSince ?? now) < delayMilliseconds ? nil : observed.missingLeader)
        defer { reported = health }
        return health == reported ? nil : health
    }
}
