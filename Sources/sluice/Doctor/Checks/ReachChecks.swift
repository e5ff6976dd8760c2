import Control
import Problems

/// The nodes that could not be asked, or only in part.
enum ReachChecks {
    /// What the files of a stopped node do not show.
    static let areasOfRunningNode: [Area] = [.nodes, .clocks, .links, .versions, .actions, .alarms, .loss]

    static func findings(_ evidence: Evidence) -> [Finding] {
        let local = evidence.absence.map { [finding($0, evidence)] } ?? []
        let gaps = evidence.gaps + evidence.members.compactMap(unmeasured)
        return local + evidence.activities.compactMap { $0.activity.cookieRefusal.map(otherCookie) }
            + evidence.nodeNames.compactMap { node in
                let own = gaps.filter { $0.node == node }
                let member = evidence.members.first { $0.node == node }
                if let member, member.state == "down" {
                    return down(member, hasQuorum: evidence.cluster?.quorum == true).preventing(own.flatMap(\.areas))
                }
                return own.first.map { unanswered($0).preventing(own.flatMap(\.areas)) }
            }
    }

    private static func finding(_ absence: Evidence.Absence, _ evidence: Evidence) -> Finding {
        func unknown(_ code: String, _ message: String, next: String) -> Finding {
            Finding(.unknown, .nodes, code, on: [evidence.localNode], message, next: next).preventing(Area.allCases)
        }
        switch absence {
        case .stopped:
            let defaults = evidence.configurationFile == nil ? " No configuration file was found." : ""
            let start = evidence.configurationFile.map {
                evidence.service == nil
                    ? "Start its service, or run as the node's user: sluice start --config \($0.asShellWord)"
                    : "Run: sudo systemctl start sluice; if it does not stay up, read: journalctl -u sluice"
            }
            return unknown(
                "node_stopped", "The node is not running, so only its files were checked." + defaults,
                next: start ?? "Name the node's file: sluice doctor --config FILE"
            ).preventing(areasOfRunningNode)
        case .unlocated:
            return unknown(
                "node_not_found", "The node was not asked, because its configuration cannot be read.",
                next: "Correct the configuration, and run sluice doctor again.")
        case .denied(let path):
            return unknown(
                "permission_denied", "This user may not open \(path), so the node was not asked.",
                next: "Run sluice doctor as the node's user, or with sudo.")
        case .silent(let reason):
            return unknown(
                "node_not_answering", "The node is running, but does not answer: \(reason).",
                next: "Check its CPU, its disk and its log output. To wait longer: sluice doctor --timeout 15")
        }
    }

    private static func unmeasured(_ member: ClusterSummary.Node) -> Evidence.Gap? {
        guard let facts = member.facts else {
            return .init(
                node: member.node, areas: [.links, .clocks], reason: "it has not reported its links and clock")
        }
        guard facts.clockSkewMs == nil else { return nil }
        return .init(node: member.node, areas: [.clocks], reason: "it has not compared its clock with the cluster's")
    }

    /// To such a node all others seem down, and the remedies for that would harm a healthy cluster.
    private static func otherCookie(_ refusal: String) -> Finding {
        Finding(
            .problem, .secrets, "cookie_differs",
            "This node is linked to no other, so they were not checked: \(refusal).",
            next: "Give node.cookie the same value on all nodes, and restart the node whose cookie you change."
        ).preventing(Area.allCases).explaining([
            Alarms.cluster.nodeDown.name, "node_not_checked", "node_not_ready", Alarms.cluster.nodeUnfit.name,
            "node_lagging", "link_broken",
            Alarms.cluster.noQuorum.name, "cluster_advice", Alarms.cluster.sessionsUnavailable.name,
            Alarms.actions.rowsNotReplicated.name,
            Alarms.rules.stateUnavailable.name, "state_unavailable", "backlog_unknown",
        ])
    }

    /// Without a quorum no node can be removed, and the others may be the ones that have it.
    private static func down(_ member: ClusterSummary.Node, hasQuorum: Bool) -> Finding {
        let remove = " Only if it is permanently lost: sluice ctl cluster force-leave \(member.node.asShellWord)"
        return Finding(
            .problem, .nodes, Alarms.cluster.nodeDown.name, on: [member.node],
            "\(member.node) is down, frozen or unreachable, so it was not checked.",
            next: "Run sluice doctor on its host, start it, and check that \(member.address) is reachable."
                + (hasQuorum ? remove : ""))
    }

    private static func unanswered(_ gap: Evidence.Gap) -> Finding {
        let reason = gap.reason.replacing("\(gap.node) did not answer", with: "it did not answer")
        return Finding(
            .unknown, .nodes, "node_not_checked", on: [gap.node], "\(gap.node) was not fully checked: \(reason).",
            next: "Run sluice doctor again. If this persists, run it on that node's host, and read its log output.")
    }
}
