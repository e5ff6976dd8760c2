import Broker
import Buffers
import Membership
import Replication

/// What remains to be done after a cluster has accepted this node.
struct JoinProgress {
    // Milliseconds.
    private static let timeout: Int64 = 20_000
    /// Longer than the session log takes to notice a change of the node's role.
    private static let pollInterval: Int64 = 100

    let node: BrokerNode
    let cluster: ClusterNode

    /// Waits until a new core votes, and until the cluster has the sessions that the node had on its own.
    /// - Returns: a note for each step that is not finished.
    func wait() -> [String] {
        guard let log = node.sessionLog else { return [] }
        let deadline = node.runtime.now + Self.timeout
        var notes: [String]
        repeat {
            node.runtime.sleep(milliseconds: Self.pollInterval)
            let status = log.status()
            if let failure = status.failure { return ["its session store has failed: \(failure)"] }
            notes = unfinished(log, hasLeader: status.leader != nil)
        } while (!notes.isEmpty || node.conditions.all.contains(.catchingUp)) && node.runtime.now < deadline
            && !cluster.isStopping
        return notes
    }

    private func unfinished(_ log: SessionService, hasLeader: Bool) -> [String] {
        var notes: [String] = []
        if !hasLeader {
            notes.append("it has not reached the session log's leader yet; sluice ctl cluster status shows when it has")
        } else if let progress = cluster.plan.progress(ofNode: node.name).text {
            notes.append(
                "it does not vote yet, because \(progress); stop no other core until sluice ctl cluster status shows it as a voter"
            )
        }
        if node.conditions.all.contains(.syncing) {
            notes.append("it is still receiving the retained messages, and accepts no clients until it has them")
        } else if !node.coresLackingRetained.isEmpty {
            notes.append("it is still sending its own retained messages; keep it running")
        }
        if !log.imports.pending.isEmpty {
            notes.append(
                "it is still importing its own sessions; keep it running until sluice ctl status shows it as ready")
        }
        return notes
    }
}
