import Broker
import Membership
import Mesh

/// The cluster as one node sees it. A standalone node has only the two lists and `advice`.
package struct ClusterSummary: ControlMessage {
    package var runningNodes: [String]
    package var stoppedNodes: [String]
    package var name: String?
    package var id: String?
    package var epoch: Int?
    package var featureLevel: Int?
    package var quorum: Bool?
    @Nullable package var leader: String?
    /// Without a quorum: `elsewhere` if a linked node has a leader, `electing` if enough cores run, or `majority_down`.
    package var missingLeader: String?
    package var voters: Int?
    /// The number of commands that this node has applied.
    package var applied: Int?
    @Nullable package var problem: String?
    /// Of this node's Raft log.
    @Nullable package var snapshots: Snapshots?
    package var nodes: [Node]?
    package var changes: [MemberChange]?
    /// What is wrong, and the next step.
    package var advice: String?
    /// This has the advice's cause and next step separately. A standalone node omits it.
    package var adviceParts: Advice?
    /// `ok` after a change, like the next.
    package var result: String?
    package var notes: [String]?

    package struct Advice: ControlMessage {
        /// Empty if the other members of the summary show it.
        package var cause = ""
        package var next: String

        package var text: String { cause.isEmpty ? "Next: \(next)" : "\(cause)\nNext: \(next)" }
    }

    package struct Node: ControlMessage {
        package var node: String
        package var role: String
        /// `voter`, `standby`, `joining`, `stream`, `core` or `none`.
        package var part: String
        package var leader: Bool
        package var alive: Bool
        package var isSelf: Bool
        package var state: String
        @Nullable package var clients: Int?
        @Nullable package var sessions: Int?
        @Nullable package var lag: Int?
        @Nullable package var rulesGeneration: Int?
        package var address: String
        package var version: String
        /// Seconds since 1970.
        package var joined: Int
        @Nullable package var failure: String?
        /// Null if the node has not answered.
        @Nullable package var sessionLog: SessionLogRecord?
        /// The facts are absent while the node is down.
        package var facts: FactsRecord?

        private enum CodingKeys: String, CodingKey {
            case isSelf = "self"
            case node, role, part, leader, alive, state, clients, sessions, lag, rulesGeneration, address, version,
                joined, failure, sessionLog, facts
        }
    }

    package struct Snapshots: ControlMessage {
        @Nullable package var newest: Snapshot?
        package var taken: Int
        package var installed: Int
        package var dropped: Int
        package var relabelled: Int
        package var refused: Int
    }

    package struct Snapshot: ControlMessage {
        package var index: Int
        package var bytes: Int
        /// Seconds since 1970.
        package var time: Int
    }
}

extension ClusterSummary {
    /// Asks all nodes, for at most a second.
    init(_ plane: ControlPlane) throws(ControlError) {
        guard let member = plane.cluster else {
            self.init(runningNodes: [plane.node.name], stoppedNodes: [], advice: ControlError.noCluster.message)
            return
        }
        var asked: ClusterStatus?
        let logs = try SessionLogOperations.records(plane, meanwhile: { asked = member.status() })
        let status = asked ?? member.status()
        let isKnown = status.clusterID != 0
        let snapshots = status.snapshots.map { all in
            Snapshots(
                newest: all.newest.map {
                    Snapshot(index: Int(clamping: $0.index), bytes: Int(clamping: $0.bytes), time: Int($0.time))
                },
                taken: Int(clamping: all.taken), installed: Int(clamping: all.installed),
                dropped: Int(clamping: all.dropped),
                relabelled: Int(clamping: all.relabelled), refused: Int(clamping: all.refused))
        }
        let advice =
            Self.adviceOnVersions(status) ?? Self.adviceWhileDiscovering(plane) ?? Self.adviceAfterLeaving(plane)
            ?? (isKnown ? Self.advice(status, member) : Self.adviceWithoutState(member))
        self.init(
            runningNodes: isKnown ? status.nodes.filter(\.isAlive).map(\.member.name) : [plane.node.name],
            stoppedNodes: isKnown ? status.nodes.filter { !$0.isAlive }.map(\.member.name) : member.others.sorted(),
            name: status.name, id: metaHex(status.clusterID), epoch: Int(status.epoch),
            featureLevel: Int(status.featureLevel),
            quorum: status.hasQuorum, leader: status.leader,
            missingLeader: status.hasQuorum ? nil : status.missingLeader.name, voters: status.voters,
            applied: Int(status.sequence),
            problem: status.problem,
            snapshots: snapshots, nodes: status.nodes.map { Self.node($0, logs[$0.member.name]) },
            changes: MemberChange.all(member.plan), advice: advice?.text, adviceParts: advice)
    }

    /// False until the node has received its cluster's state.
    package var hasState: Bool { id != nil && id != metaHex(0) }

    private static func node(_ node: ClusterStatus.Node, _ log: SessionLogRecord?) -> Node {
        let facts = node.measurement?.fitness.facts
        let state =
            switch node.load?.availability {
            case _ where !node.isAlive && facts == nil: "down"
            case _ where node.failure != nil || log?.failure != nil: "failed"
            case _ where facts?.verdict.suspended.contains(.serve) == true: "unfit"
            case _ where !node.isAlive: "unreachable"
            case .draining: "draining"
            case .drained: "drained"
            case .rebalancing: "rebalancing"
            case .available, .unavailable, nil: "up"
            }
        return Node(
            node: node.member.name, role: "\(node.member.role)", part: node.part, leader: node.isLeader,
            alive: node.isAlive,
            isSelf: node.isSelf, state: state, clients: node.load.map { Int(clamping: $0.clients) },
            sessions: node.load.map { Int(clamping: $0.sessions) }, lag: node.lag.map(Int.init),
            rulesGeneration: node.rulesGeneration.map(Int.init),
            address: node.member.address, version: node.member.version, joined: Int(node.member.joined),
            failure: node.failure, sessionLog: log, facts: node.measurement.map(FactsRecord.init))
    }

    private static func advice(_ status: ClusterStatus, _ member: ClusterNode) -> Advice? {
        if let exclusion = member.exclusion { return advice(exclusion) }
        guard !status.hasQuorum else { return adviceOnFaults(status) ?? adviceOnSessionLog(status) }
        if case .elsewhere = status.missingLeader { return Advice(next: status.missingLeader.nextStep) }
        if let problem = status.problem { return Advice(cause: "\(problem).", next: status.remedy ?? "read its log") }
        guard status.missingLeader == .majorityDown else {
            return adviceOnFaults(status) ?? Advice(next: status.missingLeader.nextStep)
        }
        guard member.options.role == .core else {
            return Advice(
                next: "start the cores that are down; if more than half of them are permanently lost, \(recover)")
        }
        return Advice(next: "\(startOthers); only if they are permanently lost, \(recover)")
    }

    /// For each node with a fault, the worst one.
    private static func adviceOnFaults(_ status: ClusterStatus) -> Advice? {
        let faults = status.nodes.compactMap { node in
            node.measurement?.fitness.facts.verdict.faults.first.map {
                Advice(cause: "\(node.member.name): \($0.summary).", next: $0.remedy)
            }
        }
        guard let last = faults.last else { return nil }
        return Advice(cause: (faults.dropLast().map(\.text) + [last.cause]).joined(separator: "\n"), next: last.next)
    }

    private static func adviceOnSessionLog(_ status: ClusterStatus) -> Advice? {
        let services = status.nodes.compactMap { $0.measurement?.fitness.facts.service }
        guard !services.isEmpty, services.allSatisfy({ $0 == .refusing }) else { return nil }
        let down = status.nodes.filter { $0.member.role == .core && !$0.isAlive }
        return adviceOnSessionLog(downCores: down.map(\.member.name))
    }

    /// The session log has voters of its own, so it can lose its majority while the cluster's state keeps one.
    package static func adviceOnSessionLog(downCores: [String]) -> Advice {
        Advice(
            cause: "The session log is unavailable, so persistent sessions and their messages are refused.",
            next: downCores.isEmpty
                ? "check the disks of the core nodes, and read their logs"
                : "start \(downCores.joined(separator: ", ")); if that is impossible, \(recover)")
    }

    private static func adviceOnVersions(_ status: ClusterStatus) -> Advice? {
        guard !status.incompatible.isEmpty else { return nil }
        let nodes = status.incompatible.joined(separator: ", ")
        return Advice(
            cause: "Cannot connect to \(nodes): \(MeshRefusal.version.explanation).", next: MeshRefusal.version.remedy)
    }

    private static func adviceWhileDiscovering(_ plane: ControlPlane) -> Advice? {
        guard plane.node.conditions.all.contains(.discovering) else { return nil }
        guard let discovery = plane.discovery, plane.cluster?.isPending == true else {
            return Advice(
                cause: "The node's data directory is new, but a cluster lists it as a member. It accepts no clients.",
                next: "sluice ctl cluster join <Node>; or there: sluice ctl cluster force-leave \(plane.node.name)")
        }
        return Advice(
            cause: "The node accepts no clients until it is in a cluster. Discovery: \(discovery.lastResult)",
            next: "start the other cores; to found the cluster with fewer, set cluster.expected_cores")
    }

    static func adviceAfterLeaving(_ plane: ControlPlane) -> Advice? {
        guard plane.evacuation.status.hasLeft else { return nil }
        let rejoin = plane.discovery?.isEnabled == false ? "sluice ctl cluster discovery enable, or \(join)" : join
        return Advice(
            cause:
                "The node has left its cluster\(plane.evacuation.closesListeners ? ", and accepts no clients" : "").",
            next: "to return: \(rejoin); to serve alone: sluice ctl node undrain")
    }

    private static func adviceWithoutState(_ member: ClusterNode) -> Advice {
        if let seed = member.identity.joining.first {
            return Advice(
                cause: "The node is joining the cluster at \(seed) and is waiting for confirmation.",
                next: "check that a core there is reachable; sluice ctl cluster leave abandons the join")
        }
        if let exclusion = member.exclusion { return advice(exclusion) }
        guard member.hasOthers else { return Advice(cause: "The node is not in a cluster.", next: join) }
        let others = member.others.sorted().joined(separator: ", ")
        return Advice(
            cause: "The node is in a cluster with \(others), and needs a majority of the cores to receive the "
                + "cluster's state.", next: startOthers)
    }

    private static func advice(_ exclusion: MeshRefusal) -> Advice {
        Advice(cause: "The other nodes refuse this node: \(exclusion.explanation).", next: join)
    }

    private static let join = "sluice ctl cluster join <Node>"

    private static let recover =
        "recover the cluster, which can lose acknowledged messages: stop the surviving core nodes, "
        + "and run sluice ctl cluster recover --inspect on each to find the one to keep"

    private static let startOthers =
        "start the nodes that are down; if one has a new address: sluice ctl cluster join <Address>"
}
