import Control

/// The procedures of docs/guide/cluster.md that add and remove a node. They see only what commands return. Each blocks.
struct Membership {
    let world: World

    private var console: Console { world.console }

    /// Starts the first core. With discovery, it alone may found the cluster, and only at this start.
    func found(on node: SimulatedNode) throws(Violation) {
        node.expectedCores = world.usesDiscovery ? 1 : nil
        (node.isSupervised, node.isMember, node.isBalanced) = (true, true, true)
        try world.wait(for: "the first core is ready") { node.isReady }
        node.expectedCores = expectedCores
    }

    /// More than there are, so that empty nodes found no second cluster.
    private var expectedCores: Int? { world.usesDiscovery ? 64 : nil }

    /// Starts a node with an empty disk, and joins it by command or by discovery.
    func add(_ node: SimulatedNode) throws(Violation) {
        retire(node)
        node.wipe()
        node.expectedCores = expectedCores
        node.isSupervised = true
        try join(node, byCommand: !world.usesDiscovery)
    }

    /// It enters the load balancer once it is in the cluster.
    func join(_ node: SimulatedNode, byCommand: Bool) throws(Violation) {
        var hasJoined = !byCommand
        try console.retry("\(node.name) joins", else: .joinStuck) { () throws(ControlError) in
            if node.isBroken {
                destroy(node)
                node.isSupervised = true
            }
            if !hasJoined, !isInCluster(node) {
                guard let target = world.pick(console.currentMembers.filter { $0 !== node }) else {
                    throw ControlError(.unreachable, "no node serves")
                }
                target.joinsAsTarget += 1
                defer { target.joinsAsTarget -= 1 }
                do throws(ControlError) {
                    try console.run(ClusterOperations.join, .init(node: target.name), on: node)
                } catch {
                    // The operator has compared the cores' logs before the recovery.
                    guard error.message.contains("no record of the recovery") else { throw error }
                    try console.run(ClusterOperations.join, .init(node: target.name, discard: true), on: node)
                }
            }
            guard isInCluster(node) else {
                hasJoined = !byCommand
                throw ControlError(.unavailable, "its status says: \(console.status(on: node)?.advice ?? "nothing")")
            }
        }
        world.trace("operator", "\(node.name) is a member")
        (node.isMember, node.isBalanced) = (true, true)
        node.isLeftOut = false
    }

    private func isInCluster(_ node: SimulatedNode) -> Bool {
        guard let own = console.status(on: node), own.quorum == true, let others = console.clusterStatus() else {
            return false
        }
        return own.id == others.id && own.epoch == others.epoch && others.entry(of: node)?.alive == true
    }

    /// `cluster leave`, repeated a few times if it is refused. The node then stays a member.
    func leave(_ node: SimulatedNode) throws(Violation) {
        node.isBalanced = false
        var refusals = 0
        try console.retry("\(node.name) leaves or stays", else: .leaveStuck) { () throws(ControlError) in
            do throws(ControlError) {
                let summary = try console.run(ClusterOperations.leave, .init(stop: !world.chance(oneIn: 3)), on: node)
                let notes = summary.notes ?? []
                return left(
                    node,
                    keepsRows: notes.contains { $0.contains("queued for its actions") || $0.contains("dead letter") })
            } catch {
                // The command may have been interrupted after the removal.
                if let status = console.clusterStatus(), status.entry(of: node) == nil {
                    return left(node, keepsRows: true)
                }
                guard !node.isBroken else { return }
                refusals += 1
                guard refusals >= 3, isInCluster(node) else { throw error }
                try console.run(EvacuationOperations.undrain, Empty(), on: node)
                node.isBalanced = true
            }
        }
        guard !node.isMember else { return }
        try world.run(for: world.draw(0...1500))
        try node.stop(for: 0)
        retire(node)
    }

    /// - Parameter keepsRows: the command has said that rows stay on the node, or has given no answer.
    private func left(_ node: SimulatedNode, keepsRows: Bool) {
        world.trace("operator", "\(node.name) has left")
        if keepsRows { world.rows.release(node) }
        (node.isMember, node.isSupervised) = (false, false)
    }

    /// The node's machine is lost with its disk.
    func destroy(_ node: SimulatedNode) {
        world.trace("operator", "\(node.name) loses its disk")
        world.rows.release(node)
        retire(node)
        node.wipe()
    }

    func forceLeave(_ node: SimulatedNode) throws(Violation) {
        try console.retry("\(node.name) is removed", else: .leaveStuck) { () throws(ControlError) in
            if let status = console.clusterStatus(), status.entry(of: node) == nil { return }
            try console.change(ClusterOperations.forceLeave, .init(node: node.name))
        }
    }

    private func retire(_ node: SimulatedNode) {
        (node.isSupervised, node.isMember, node.isBalanced) = (false, false, false)
        node.kill(for: world.draw(0...1000), losesPower: true)
    }
}
