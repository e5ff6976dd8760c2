/// How slow a node's machine has been. Slowness alone is no fault, but it may be the cause of one. [ADR-0059]
package struct Delays: Sendable, Equatable {
    /// Milliseconds for which a pause or a slow sync counts as recent.
    static let window: Int64 = 30_000
    /// Pauses of so many milliseconds outlast the leases and the shortest timeouts.
    private static let harmfulPause: Int64 = 1500
    package static let pauseRemedy =
        "give the paused node more CPU time and memory, or raise cluster.failure_timeout on all nodes"
    package static let diskRemedy = "use a faster disk, or raise cluster.failure_timeout on all nodes"

    /// For how long the process has not been running lately.
    package var pausedMilliseconds: Int64 = 0
    /// It keeps being paused.
    package var isStarved = false
    /// How long the latest write to a Raft log took, with its sync; nil without one.
    package var syncMilliseconds: Int64?
    /// The latest writes were slow.
    package var isDiskSlow = false
    /// They have been for some seconds, and are recent.
    package var staysSlow = false

    /// A clause about the node; nil if its pauses are too short to explain a failure.
    package static func describePauses(of node: String, milliseconds: Int64) -> String? {
        guard milliseconds >= harmfulPause else { return nil }
        let seconds = "\(milliseconds / 1000).\(milliseconds % 1000 / 100)"
        return "\(node) was paused or had no CPU time for \(seconds) s of the last \(window / 1000) s"
    }
}

extension ClusterFitness {
    /// A node's faults, with the pauses that may have caused them: its own, and those at the other end of its links.
    package func explainedFaults(of node: Fitness) -> [Fault] {
        let links = missingLinks(of: node.facts)
        let unlinked = Set(links.inbound + links.outbound)
        let pauses = nodes.values.map(\.facts)
            .filter { $0.name == node.facts.name || unlinked.contains($0.name) || $0.sessions.isLeader }
            .compactMap { Delays.describePauses(of: $0.name, milliseconds: $0.delays.pausedMilliseconds) }
        return node.faults.map { fault in
            var fault = fault
            if fault.kind.mayResultFromPauses { fault.pauses = pauses.sorted().joined(separator: ", and ") }
            return fault
        }
    }
}
