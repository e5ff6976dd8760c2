import Membership

/// What a node has measured about itself, and what follows from it.
package struct FactsRecord: ControlMessage {
    package struct Finding: ControlMessage {
        /// `disk_failed`, `disk_full`, `disk_stalled`, `stalled`, `unlinked`, `cut_off`, `stale`, `lagging`, `clock` or
        /// `isolated`.
        package var kind: String
        package var message: String
        package var remedy: String?
    }

    package var ageMs: Int
    /// As in the node's own `status`.
    package var state: String
    /// Entries that it has not applied in the Raft log of rules and members; null if unknown, like the next.
    @Nullable package var lag: Int?
    @Nullable package var sessionLag: Int?
    /// `ok`, `slow`, `stalled`, `full` or `failed`.
    package var disk: String
    /// The node's latest write to a Raft log took this long, with the sync. A replicant omits it.
    package var syncMs: Int?
    /// In the last 30 seconds, the node was paused or had no CPU time for this long.
    package var pausedMs: Int?
    /// Its system clock minus the cluster's time; null if unknown.
    @Nullable package var clockSkewMs: Int?
    /// The members that its messages do not reach.
    package var missingOutbound: [String]
    /// The members whose messages do not reach it.
    package var missingInbound: [String]
    /// Those that have lasted, the worst first.
    package var faults: [Finding]
    /// Of `serve`, `lead` and `lease`, the duties that it has left to other nodes.
    package var suspended: [String]
}

extension FactsRecord {
    /// Nil if the node's pauses are too short to explain a failure.
    package func describePauses(of node: String) -> String? {
        Delays.describePauses(of: node, milliseconds: Int64(pausedMs ?? 0))
    }

    init(_ measurement: ClusterStatus.Measurement) {
        let facts = measurement.fitness.facts
        let duties: KeyValuePairs<String, Duties> = ["serve": .serve, "lead": .lead, "lease": .lease]
        self.init(
            ageMs: Int(measurement.ageMilliseconds), state: facts.state, lag: facts.meta.lag.map(Int.init(clamping:)),
            sessionLag: facts.sessions.lag.map(Int.init(clamping:)),
            disk: facts.disk.state == .ok && facts.delays.isDiskSlow ? "slow" : "\(facts.disk.state)",
            syncMs: facts.delays.syncMilliseconds.map(Int.init(clamping:)),
            pausedMs: Int(facts.delays.pausedMilliseconds),
            clockSkewMs: facts.clockSkewMilliseconds.map(Int.init(clamping:)),
            missingOutbound: measurement.missingLinks.outbound, missingInbound: measurement.missingLinks.inbound,
            faults: facts.verdict.faults.map {
                Finding(kind: $0.kind.rawValue, message: $0.description, remedy: $0.remedy)
            },
            suspended: duties.filter { facts.verdict.suspended.contains($0.value) }.map(\.key))
    }
}
