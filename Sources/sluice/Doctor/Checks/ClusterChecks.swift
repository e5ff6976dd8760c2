import Broker
import Control
import Membership
import Mesh
import Problems

/// Quorum, links, clocks, readiness and versions, as `cluster status` has measured them.
enum ClusterChecks {
    /// Milliseconds. The nodes call a clock wrong only at 15 s.
    private static let maxSkew = 2000
    private static let status = "sluice ctl cluster status"
    private static let linkFaults: Set<Fault.Kind> = [.unlinked, .cutOff, .stale, .isolated]
    private static let ofUnfitNode = [Alarms.cluster.nodeUnfit.name, "node_not_ready", "cluster_advice"]

    static func findings(_ evidence: Evidence) -> [Finding] {
        let quorum = evidence.cluster.flatMap(quorum)
        let links = links(evidence.members)
        var findings = [quorum, links].compactMap { $0 }
        for member in evidence.members {
            let isExplained = quorum != nil || links?.nodes.contains(member.node) == true
            findings += faults(member, isCutOffExplained: isExplained)
        }
        findings += evidence.activities.compactMap { readiness($0.node, $0.activity, evidence) }
        if let cluster = evidence.cluster, cluster.nodes != nil { findings += membership(cluster) }
        return findings + versions(evidence)
    }

    private static func advice(of cluster: ClusterSummary) -> (cause: String, next: String)? {
        cluster.adviceParts.map { ($0.cause.replacing("\n", with: " "), $0.next) }
    }

    private static func quorum(_ cluster: ClusterSummary) -> Finding? {
        guard cluster.hasState, cluster.quorum == false else { return nil }
        let (cause, next) = advice(of: cluster) ?? ("", status)
        return Finding(
            .problem, .nodes, Alarms.cluster.noQuorum.name,
            "This node sees no quorum of core nodes, so changes and persistent sessions are refused."
                + (cause.isEmpty ? "" : " " + cause),
            next: next
        ).explaining([
            "cluster_advice", Alarms.cluster.sessionsUnavailable.name, Alarms.actions.rowsNotReplicated.name,
            Alarms.rules.stateUnavailable.name,
            "state_unavailable", "backlog_unknown",
        ])
    }

    /// One finding for all links between running nodes, since a closed port breaks several.
    private static func links(_ members: [ClusterSummary.Node]) -> Finding? {
        let running = members.filter { $0.state != "down" }
        var (broken, ends): ([String], Set<String>) = ([], [])
        for target in running {
            let sources = running.filter { source in
                guard source.node != target.node else { return false }
                return source.facts?.missingOutbound.contains(target.node) == true
                    || target.facts?.missingInbound.contains(source.node) == true
            }.map(\.node)
            guard !sources.isEmpty else { continue }
            broken.append("from \(sources.joined(separator: ", ")) to \(target.node) at \(target.address)")
            ends.formUnion(sources + [target.node])
        }
        guard !broken.isEmpty else { return nil }
        let pauses = running.filter { ends.contains($0.node) }.compactMap { $0.facts?.describePauses(of: $0.node) }
        let ports = "Open the cluster ports in both directions, and check cluster.advertise"
        return Finding(
            .problem, .links, "link_broken", on: ends.sorted(),
            "There is no link \((broken + pauses).joined(separator: "; ")).",
            next: "\(pauses.isEmpty ? ports : Delays.pauseRemedy): \(status)"
        ).explaining(
            ofUnfitNode + [
                Alarms.cluster.nodeDown.name, Alarms.cluster.noQuorum.name, Alarms.cluster.sessionsUnavailable.name,
                Alarms.actions.rowsNotReplicated.name,
            ])
    }

    private static func faults(_ member: ClusterSummary.Node, isCutOffExplained: Bool) -> [Finding] {
        var findings: [Finding] = []
        for fault in member.facts?.faults ?? [] {
            let kind = Fault.Kind(rawValue: fault.kind)
            if isCutOffExplained, kind.map(linkFaults.contains) == true { continue }
            let (area, code, alarms): (Area, String, [String]) =
                switch kind {
                case .diskFailed: (.disk, Alarms.storage.failed.name, [])
                case .diskFull: (.disk, Alarms.storage.diskFull.name, ["disk_low", "disk_too_small"])
                case .diskStalled: (.disk, "disk_stalled", [])
                case .stalled: (.nodes, "thread_stalled", [])
                case .clock: (.clocks, "clock_wrong", ["clock_skew"])
                case .unlinked, .cutOff, .isolated: (.links, "link_broken", [])
                case .stale, .lagging, nil: (.nodes, "node_lagging", [Alarms.cluster.sessionLogLagging.name])
                }
            let next = fault.remedy ?? kind?.remedy ?? "read its log output"
            let remedy = kind == .clock ? synchronize : "\(next): \(status)"
            findings.append(
                Finding(.problem, area, code, on: [member.node], "The node has a fault: \(fault.message)", next: remedy)
                    .explaining(ofUnfitNode + alarms))
        }
        if let failure = member.failure ?? member.sessionLog?.failure {
            findings.append(
                Finding(
                    .problem, .disk, Alarms.storage.failed.name, on: [member.node],
                    "The node's store has failed: \(failure)",
                    next: "Check its disk and its log output, and then restart it."
                ).explaining(ofUnfitNode))
        }
        if let skew = member.facts?.clockSkewMs, skew.magnitude >= maxSkew {
            findings.append(
                Finding(
                    .warning, .clocks, "clock_skew", on: [member.node],
                    "The node's clock is \(skew.magnitude / 1000) s \(skew > 0 ? "ahead of" : "behind") the cluster's.",
                    next: synchronize))
        }
        return findings
    }

    private static let synchronize = "Synchronize its clock, for example with: timedatectl set-ntp true"

    private static func readiness(_ node: String, _ activity: DoctorFacts.Activity, _ evidence: Evidence) -> Finding? {
        let state = NodeState(rawValue: activity.state)
        let advice = node == evidence.localNode ? evidence.cluster?.adviceParts?.next : nil
        switch state {
        case .serving: return nil
        case .noQuorum:
            return Finding(
                .problem, .nodes, Alarms.cluster.sessionsUnavailable.name, on: [node],
                "The session log is unavailable, so persistent sessions and their messages are refused.",
                next: "Check the core nodes, their disks and their links: \(status)"
            ).explaining(["cluster_advice", "backlog_unknown"])
        case .noSpace:
            return Finding(
                .problem, .disk, "session_log_full", "The session log refuses writes: the core nodes' disks are full.",
                next: "Free space on their disks: \(status)")
        default:
            let isPlanned = state == .draining || state == .left
            let own =
                switch state {
                case .draining: "When its maintenance is over, run on that node: sluice ctl node undrain"
                case .left: advice ?? "Stop it, or run on that node: sluice ctl cluster join NODE"
                case .invalidRules: "Correct its rule files: sluice rules check FOLDER"
                case .diskFailed: "Check its disk and its log output, and then restart it."
                default: advice ?? "Run on that node: \(status)"
                }
            // A drain closes the listeners, but is not the cause of any trouble in the cluster.
            let ofCluster =
                state == .draining
                ? [] : ["cluster_advice", Alarms.cluster.excluded.name, Alarms.cluster.noQuorum.name]
            return Finding(
                isPlanned ? .warning : .problem, .nodes, "node_not_ready", on: [node],
                "The node is not ready: \(activity.problems.joined(separator: "; ")).", next: own
            ).explaining(ofCluster + ["stopped"])
        }
    }

    private static func membership(_ cluster: ClusterSummary) -> [Finding] {
        let (members, changes) = (cluster.nodes ?? [], cluster.changes ?? [])
        var findings = changes.map {
            Finding(
                .warning, .nodes, "membership_changing", on: [$0.node], $0.text,
                next: "Stop no node until it has finished: sluice ctl cluster status"
            ).explaining(["core_not_voting"])
        }
        let sessionVoters = members.first { $0.sessionLog?.part == "leader" }?.sessionLog?.voters
        for member in members where member.role == "core" && member.alive && member.part != "standby" {
            guard ["joining", "none"].contains(member.part) || sessionVoters?.contains(member.node) == false else {
                continue
            }
            findings.append(
                Finding(
                    .warning, .nodes, "core_not_voting", on: [member.node],
                    "The core node does not vote in both Raft logs, so it does not count for the quorum.",
                    next: "Stop no other core node until it does: sluice ctl cluster status"))
        }
        // Whatever the node advises that no other finding has said.
        if let (cause, next) = advice(of: cluster) {
            findings.append(
                Finding(
                    .problem, .nodes, "cluster_advice",
                    cause.isEmpty ? "The cluster needs attention" : cause,
                    next: next))
        }
        return findings
    }

    private static func versions(_ evidence: Evidence) -> [Finding] {
        let stored = evidence.members.map { ($0.node, $0.version) }
        let versions = Dictionary(stored + evidence.activities.map { ($0.node, $0.activity.version) }) { $1 }
        let groups = Dictionary(grouping: versions.keys.sorted()) { versions[$0] ?? "" }.sorted { $0.key < $1.key }
        guard groups.count < 2 else {
            let list = groups.map { "\($0.key) on \($0.value.listed)" }.joined(separator: "; ")
            return [
                Finding(
                    .warning, .versions, "versions_differ", "The nodes run different versions: \(list).",
                    next: "Finish the upgrade, one node at a time: sluice ctl cluster status")
            ]
        }
        guard let version = groups.first?.key else { return [] }
        guard version == sluiceVersion else {
            return [
                Finding(
                    .warning, .versions, "binary_differs",
                    "This program is version \(sluiceVersion), and the node runs \(version).",
                    next: "To finish an upgrade, restart the node; otherwise use the node's own program.")
            ]
        }
        guard let cluster = evidence.cluster, cluster.hasState, let level = cluster.featureLevel,
            level < ClusterFeatures.level
        else { return [] }
        return [
            Finding(
                .warning, .versions, "feature_level_held",
                "The cluster is at feature level \(level), and its nodes support \(ClusterFeatures.level).",
                next: "Once you will not go back to the previous version, remove cluster.feature_level, and restart "
                    + "one node at a time.")
        ]
    }
}
