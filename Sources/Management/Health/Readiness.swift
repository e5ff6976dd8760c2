import Broker

/// Whether clients should be sent to this node, for load balancers and supervisors.
///
/// A lost quorum is no reason against: what runs goes on, and a cluster whose nodes all said no would be gone for its clients. Nor is a full disk, for the same
/// reason; besides, clients that come for their messages make room. A disk that has failed is one: only a new start helps.
///
/// Nor is it one for ever that no other node has been reached: supervisors that start one node after another, each when the last one is ready, would
/// never start the second.
struct Readiness {
    /// What speaks against it, a phrase each.
    let problems: [String]
    /// After its start a node is given so long to reach another one.
    private static let acquaintanceMilliseconds: Int64 = 60_000

    var isReady: Bool { problems.isEmpty }

    init(_ node: BrokerNode, _ rules: RuleManager, _ evacuation: Evacuation) {
        var problems: [String] = []
        if let reason = evacuation.status.unavailability { problems.append(reason) }
        if !node.letsClientsIn { problems.append("it is starting, and waits for other nodes") }
        if node.hasStorageFailed {
            problems.append("its disk has failed: it answers nothing that has to be stored until it starts again")
        }
        // Not what is wrong with them: anybody may ask.
        if rules.awaitsValidFiles {
            problems.append("its rule files have been wrong since its start, and rules.require_valid is set")
        }
        if let cluster = evacuation.cluster, cluster.hasOthers, !node.hasMetOthers {
            if let refusal = cluster.refusal {
                problems.append(refusal)
            } else if node.uptimeMilliseconds < Self.acquaintanceMilliseconds {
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
