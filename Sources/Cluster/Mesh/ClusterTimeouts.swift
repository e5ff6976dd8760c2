/// How long a node waits before it acts on a failure, in milliseconds. All grow with
/// `cluster.failure_timeout`. [ADR-0059]
///
/// Heartbeats and leases are not among them. They are the same on all nodes, so that nodes with different settings can
/// form a cluster: no node falls silent for longer, or uses a lease for longer, than another expects.
package struct ClusterTimeouts: Sendable, Equatable {
    private static let standardSilence: Int64 = 3000
    package static let standard = ClusterTimeouts(.milliseconds(standardSilence))

    /// A node that has been silent for so long is declared down.
    package let silence: Int64

    package init(_ failureTimeout: Duration) {
        silence = Int64(failureTimeout / .milliseconds(1))
        precondition(silence >= Self.standardSilence, "A shorter timeout would end before the leases do.")
    }

    /// A node's answer is awaited for so long, by when a silent node has been declared down.
    package var answer: Int64 { silence + 2000 }
    /// The QoS 1 and 2 messages for a silent node's clean sessions are held for so long.
    package var outage: Int64 { scaled(30_000) }

    // MARK: Raft

    /// An election in the log of members and rules begins after one to two times this without a leader.
    package var metaElection: Int64 { scaled(500) }
    /// The same for the session log, whose heartbeats share their stream and their disk with many entries.
    package var sessionElection: Int64 { scaled(700) }
    /// A cluster that has had no leader for so long has no majority that could elect one.
    package var longestElection: Int64 { scaled(3000) }
    /// A Raft stream that carries nothing for so long is idle or broken. A candidate asks for votes more often.
    package var streamPause: Int64 { scaled(2000) }
    /// A change of the rules, settings or users may take so long. That includes an election, and ends before `sluice ctl`
    /// stops waiting for the answer.
    package var change: Int64 { max(5000, 2 * metaElection + 1500) }

    // MARK: Sessions and queues

    /// The session log counts as unavailable after so long without a leader, or without a confirmation.
    package var sessionLog: Int64 { scaled(5000) }
    /// A linked node has so long to greet a new leader, which then gives its sessions to other nodes.
    package var greeting: Int64 { scaled(3000) }
    /// A caller waits so long for a commit. By then the session log has confirmed it, or counts as unavailable.
    package var commit: Int64 { 2 * sessionLog }
    /// The queues of a sender that has been silent for so long go to another core.
    package var sender: Int64 { scaled(2000) }

    // MARK: Faults

    /// A write or a log that makes no progress for so long is stalled.
    package var stall: Int64 { scaled(3000) }
    /// The same for a shard. It is far more than the tick in which a loaded machine installs a large rule set.
    package var shardStall: Int64 { scaled(10_000) }
    /// A node may be so far behind while it makes progress.
    package var lag: Int64 { scaled(10_000) }
    /// A disk whose syncs take so long is slow: the two of an election fill its timeout.
    package var slowSync: Int64 { metaElection / 2 }
    /// A pause of this length is logged. The others may have elected a new leader meanwhile.
    package var longPause: Int64 { scaled(1000) }
    /// A missing node or leader raises an alarm after so long, which an election or a restart does not take.
    package var alarm: Int64 { scaled(5000) }

    private func scaled(_ standard: Int64) -> Int64 { standard * silence / Self.standardSilence }
}
