import Broker
import Replication

/// Whether load balancers and supervisors should send clients to this node.
///
/// A lost quorum or a full disk does not count: all nodes might then refuse at once, and clients that fetch their
/// messages free space. A failed disk counts, because only a restart helps. Not having reached another node counts only
/// for a minute, because a supervisor may start the second node only when the first is ready.
package struct Readiness {
    /// One phrase per reason against.
    package let problems: [String]
    private static let startupMilliseconds: Int64 = 60_000

    package var isReady: Bool { problems.isEmpty }

    init(_ node: BrokerNode, _ rules: RuleDeployment, _ evacuation: Evacuation) {
        var problems: [String] = []
        if let reason = evacuation.status.unavailability { problems.append(reason) }
        if !node.conditions.state.isReady { problems.append("it is starting, and waits for other nodes") }
        if node.sessionLog?.client.state.contains(.upgrading) == true {
            problems.append("the sessions of the previous version are being imported")
        }
        if node.hasStorageFailed {
            problems.append("its disk has failed: it answers nothing that has to be stored until it starts again")
        }
        // Without details, because this needs no credential.
        if rules.awaitsValidFiles {
            problems.append("its rule files have been wrong since its start, and rules.require_valid is set")
        }
        if let cluster = evacuation.cluster, cluster.hasOthers, !node.hasMetOthers {
            if let refusal = cluster.refusal {
                problems.append(refusal)
            } else if node.uptimeMilliseconds < Self.startupMilliseconds {
                problems.append("it has not reached any other node of its cluster since its start")
            }
        }
        if let failure = evacuation.cluster?.discoveryFailure {
            problems.append("it is on its own and can't join the others: \(failure)")
        }
        if let exclusion = evacuation.cluster?.exclusion {
            problems.append("its cluster refuses it: \(exclusion.explanation)")
        }
        self.problems = problems
    }
}
