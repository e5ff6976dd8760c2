package import Membership

/// Raises an alarm for each member that is down or has a fault, and one for lost quorum.
package struct ClusterAlarms: Sendable {
    private static let downPrefix = "node_down:"
    private static let quorumAlarm = "cluster_no_quorum"
    private static let unfitPrefix = "node_unfit:"
    private static let lagAlarm = "session_log_lagging"
    private static let splitAlarm = "cluster_split"

    private let table: AlarmTable
    private let node: String

    /// - Parameter node: this node's name.
    package init(_ table: AlarmTable, node: String) {
        self.table = table
        self.node = node
    }

    /// - Parameter others: the nodes that discovery has found in a second cluster of this name.
    package func updateSplit(_ others: [String]) {
        guard let first = others.first else { return _ = table.deactivate(Self.splitAlarm) }
        table.activate(
            Self.splitAlarm, details: ["node": .text(node), "other_nodes": .list(others)],
            message:
                "discovery found a second cluster at \(first), whose clients cannot reach those of \(node)."
                + " Next: choose the cluster whose sessions to keep; on the other's nodes: sluice ctl cluster leave,"
                + " then sluice ctl cluster join <Node> and sluice ctl cluster discovery enable")
    }

    /// One call at a time.
    package func update(_ health: ClusterHealth) {
        let down = health.downNodes.sorted()
        deactivate(prefix: Self.downPrefix, except: down)
        for member in down {
            table.activate(
                Self.downPrefix + member, details: ["node": .text(member)],
                message: "\(member) is down, or \(node) cannot reach it. Next: start it or check the network;"
                    + " if it is permanently lost: sluice ctl cluster force-leave \(member)")
        }
        guard let missingLeader = health.missingLeader else {
            table.deactivate(Self.quorumAlarm)
            return
        }
        table.activate(
            Self.quorumAlarm, details: ["node": .text(node), "stopped_nodes": .list(down)],
            message: "\(node) sees no quorum of cores: changes to rules, settings, users and members are refused."
                + " Next: \(missingLeader.nextStep)")
    }

    /// One call at a time.
    /// - Parameter verdicts: by node.
    package func update(_ verdicts: [String: FitnessVerdict]) {
        // The alarms for nodes that are down say all that an isolated node knows.
        let faults = verdicts.mapValues { $0.faults.filter { !$0.kind.duties.isEmpty } }.filter { !$0.value.isEmpty }
        deactivate(prefix: Self.unfitPrefix, except: faults.keys.sorted())
        for (member, faults) in faults.sorted(by: { $0.key < $1.key }) {
            let effect = verdicts[member]?.suspended.contains(.serve) == true ? "accepts no clients" : "has a fault"
            table.activate(
                Self.unfitPrefix + member,
                details: ["node": .text(member), "faults": .list(faults.map(\.kind.rawValue))],
                message: "\(member) \(effect): \(faults.map(\.description).joined(separator: "; "))."
                    + " Next: \(faults[0].kind.remedy)")
        }
        guard verdicts[node]?.has(.lagging) == true else { return _ = table.deactivate(Self.lagAlarm) }
        table.activate(
            Self.lagAlarm, details: ["node": .text(node)],
            message: "this core's session store is more than 10 seconds behind the leader's."
                + " Next: stop no other core; check this one's disk, CPU and network; sluice ctl cluster status shows the lag"
        )
    }

    private func deactivate(prefix: String, except members: [String]) {
        let names = Set(members.map { prefix + $0 })
        for alarm in table.activated where alarm.name.hasPrefix(prefix) && !names.contains(alarm.name) {
            table.deactivate(alarm.name)
        }
    }
}
