import Buffers
import Sessions

/// Keeps the nodes' lists of the shared groups' persistent members current. Confined to the log's turns.
struct GroupMemberFeed {
    /// As the nodes have them.
    private var groups: [[UInt8]: GroupMembers] = [:]
    private var version: UInt64?

    /// Sends the lists that have changed.
    mutating func update(_ nodes: some Collection<NodeConnection>, from machine: SessionMachine) {
        guard version != machine.groupVersion, nodes.contains(where: \.report.wantsGroupMembers) else { return }
        version = machine.groupVersion
        let previous = exchange(&groups, with: machine.groupMembers)
        for node in nodes where node.report.wantsGroupMembers {
            for name in previous.keys where groups[name] == nil { Self.send(GroupMembers(), of: name, to: node) }
            for (name, members) in groups where previous[name] != members { Self.send(members, of: name, to: node) }
        }
    }

    /// Replaces the lists that the node has from an earlier leader.
    func welcome(_ node: NodeConnection) {
        guard node.report.wantsGroupMembers else { return }
        Self.send(GroupMembers(), of: [], to: node)
        for (name, members) in groups { Self.send(members, of: name, to: node) }
    }

    private static func send(_ members: GroupMembers, of name: [UInt8], to node: NodeConnection) {
        name.withUnsafeBytes { node.add(.members(group: $0, members), for: ShardEvent.allShards) }
    }
}
