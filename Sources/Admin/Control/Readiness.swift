import Broker
import Membership
import Replication

/// The node's state, with the conditions that the broker does not know of, and whether load balancers and supervisors
/// should send clients to it.
///
/// A fault that all nodes share, such as a lost quorum or full disks, does not count: all would refuse at once, and clients
/// that fetch their messages free space. A failed disk counts, because only a restart helps. Not having reached another node counts only
/// for a minute, because a supervisor may start the second node only when the first is ready. The only voter, as after a
/// recovery, needs no other node.
package struct Readiness {
    private static let startupMilliseconds: Int64 = 60_000

    /// In order.
    let conditions: [NodeState]
    /// One phrase per reason against. Without secrets or file contents, because this needs no credential.
    package let problems: [String]

    var state: NodeState { conditions.first ?? .serving }
    package var isReady: Bool { state.isReady }
    package var needsRestart: Bool { conditions.contains(.diskFailed) }

    init(_ node: BrokerNode, _ rules: RuleDeployment, _ evacuation: Evacuation, _ discovery: ClusterDiscovery?) {
        var found = Dictionary(uniqueKeysWithValues: node.conditions.all.map { ($0, Self.phrase(for: $0)) })
        let (drain, cluster) = (evacuation.status, evacuation.cluster)
        if drain.hasLeft { found[.left] = Self.phrase(for: .left) }
        if drain.isDraining { found[.draining] = Self.phrase(for: .draining) }
        if node.hasStorageFailed { found[.diskFailed] = Self.phrase(for: .diskFailed) }
        if node.sessionLog?.imports.blocksCluster == true { found[.importing] = Self.phrase(for: .importing) }
        if rules.awaitsValidFiles { found[.invalidRules] = Self.phrase(for: .invalidRules) }
        let verdict = cluster?.fitness(of: node.name)?.facts.verdict ?? FitnessVerdict()
        if found[.unfit] != nil, !verdict.faults.isEmpty {
            found[.unfit] = verdict.faults.map(\.kind.summary).joined(separator: "; ")
        }
        if verdict.has(.isolated) { found[.isolated] = Fault.Kind.isolated.summary }
        if let cluster, cluster.hasOthers, !node.hasMetOthers, !cluster.isOnlyVoter {
            let isStarting = node.uptimeMilliseconds < Self.startupMilliseconds
            found[.isolated] = cluster.refusal ?? (isStarting ? Self.phrase(for: .isolated) : nil)
        }
        if let failure = discovery?.failure {
            found[.isolated] = "it is standalone and cannot join the others: \(failure)"
        }
        if let exclusion = cluster?.exclusion {
            found[.excluded] = "\(Self.phrase(for: .excluded)): \(exclusion.explanation)"
        }
        conditions = found.keys.sorted()
        problems = conditions.filter { !$0.isReady }.compactMap { found[$0] }
    }

    static func phrase(for state: NodeState) -> String {
        switch state {
        case .starting: "it is starting and waiting for other nodes"
        case .discovering: "its data directory is new, and it has not joined or founded its cluster yet"
        case .joining: "it is joining its cluster"
        case .cutOff: "it is cut off from the session log's leader"
        case .syncing: "it is receiving the retained messages"
        case .diskFailed: "its disk has failed: it acknowledges nothing that must be stored until it is restarted"
        case .excluded: "its cluster refuses it"
        case .left: "the node has left its cluster"
        case .unfit: "it has a fault, and leaves its clients to the other nodes"
        case .draining: "the node's clients are being moved to other nodes"
        case .invalidRules: "its rule files have been invalid since it started, and rules.require_valid is set"
        case .isolated: "it has not reached any other node of its cluster since it started"
        case .importing: "it is importing the sessions that it had before its join or upgrade"
        case .catchingUp: "its session store is catching up with the other cores"
        case .noQuorum: "the session log is unavailable"
        case .noSpace: "the cores' disks are full"
        case .serving: "it is serving"
        }
    }
}
