import Broker
import Buffers
import Cluster
import Replication

/// The session log's voters follow the cluster's cores with a delay. `cluster join` and `cluster leave` wait for them,
/// and for the retained messages.
struct SessionLogMembership {
    // Milliseconds.
    private static let joinTimeout: Int64 = 20_000
    private static let leaveTimeout: Int64 = 5000
    /// Longer than the session log takes to notice a change of the node's role.
    private static let pollInterval: Int64 = 100

    let node: BrokerNode
    let cluster: ClusterNode

    /// Waits until a new core votes, and until the cluster has the sessions that the node had on its own.
    /// - Returns: a note for each step that is not finished.
    func awaitJoin() -> [String] {
        guard let log = node.sessionLog else { return [] }
        let deadline = node.runtime.now + Self.joinTimeout
        var notes: [String]
        repeat {
            node.runtime.sleep(milliseconds: Self.pollInterval)
            let status = log.status()
            if let failure = status.failure { return ["its session store has failed: \(failure)"] }
            notes = []
            if status.leader == nil {
                notes.append(
                    "it has not reached the session log's leader yet; sluice ctl cluster status shows when it has")
            } else if cluster.votingCores.contains(node.name), !status.voters.contains(node.name) {
                notes.append(
                    "it is still copying the sessions; stop no other core until sluice ctl cluster status shows it as a voter"
                )
            }
            if node.conditions.all.contains(.syncing) {
                notes.append("it is still receiving the retained messages, and accepts no clients until it has them")
            } else if !node.coresLackingRetained.isEmpty {
                notes.append("it is still sending its own retained messages; keep it running")
            }
            if !log.imports.pending.isEmpty {
                notes.append(
                    "it is still importing its own sessions; keep it running until it logs \"Sessions were imported\"")
            }
        } while (!notes.isEmpty || node.conditions.all.contains(.catchingUp)) && node.runtime.now < deadline
            && !cluster.isStopping
        return notes
    }

    /// The other cores that should vote in the session log with a current store, and still do not after a short wait.
    func missingVoters() -> [String] {
        // Without another core, the cluster's own refusal says more.
        guard let log = node.sessionLog, cluster.exclusion == nil, cluster.reachesOtherCore else { return [] }
        let deadline = node.runtime.now + Self.leaveTimeout
        while true {
            let status = log.status()
            // A voter that is copying may have this node as its only source.
            let copying = status.outdatedVoters.filter { cluster.alive[$0] != nil }
            let missing = Set(cluster.votingCores).subtracting(Set(status.voters).subtracting(copying) + [node.name])
            guard !missing.isEmpty, node.runtime.now < deadline, !cluster.isStopping else { return missing.sorted() }
            node.runtime.sleep(milliseconds: Self.pollInterval)
        }
    }

    /// The cores that have not stored this node's retained messages after a while.
    func coresLackingRetained() -> [String] {
        let deadline = node.runtime.now + Self.joinTimeout
        while !node.coresLackingRetained.isEmpty, node.runtime.now < deadline, !cluster.isStopping {
            node.runtime.sleep(milliseconds: Self.pollInterval)
        }
        return node.coresLackingRetained
    }

    /// Waits until the node's batches are committed.
    func flush() { node.sessionLog?.client.flush(milliseconds: Self.leaveTimeout) }
}
