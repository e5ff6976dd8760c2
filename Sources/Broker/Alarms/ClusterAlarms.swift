package import Cluster

/// Raises an alarm for each member that is down, and one for lost quorum.
package struct ClusterAlarms: Sendable {
    private static let downPrefix = "node_down:"
    private static let quorumAlarm = "cluster_no_quorum"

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
        let names = Set(down.map { Self.downPrefix + $0 })
        for alarm in table.activated where alarm.name.hasPrefix(Self.downPrefix) && !names.contains(alarm.name) {
            table.deactivate(alarm.name)
        }
        for member in down {
            table.activate(
                Self.downPrefix + member, details: ["node": .text(member)],
                message: "\(member) is down, or \(node) cannot reach it. Next: start it or check the network;"
                    + " if it is permanently lost: sluice ctl cluster force-leave \(member)")
        }
        guard !health.hasQuorum else {
            table.deactivate(Self.quorumAlarm)
            return
        }
        table.activate(
            Self.quorumAlarm, details: ["node": .text(node), "stopped_nodes": .list(down)],
            message: "\(node) sees no quorum of cores: changes to rules, settings, users and members are refused."
                + " Next: start the cores that are down; if they are permanently lost, see sluice ctl cluster status")
    }
}
