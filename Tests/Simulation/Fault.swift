/// What goes wrong for a while. None destroys a disk.
enum Fault: CaseIterable {
    case kill, powerLoss, cutLink, oneWayCut, isolation, freeze, delay, readErrors, fullDisk, refusingReceivers,
        noWayToReceivers

    /// Milliseconds of silence after which the leader has fenced a node.
    private static let surelyFenced: Int64 = 4000

    /// - Returns: what ends it.
    func begin(at node: SimulatedNode, for duration: Int64) -> () -> Void {
        let world = node.world
        let others = world.nodes.filter { $0 !== node }
        func silence(_ nodes: [SimulatedNode]) {
            guard self == .delay || duration < Self.surelyFenced else { return }
            for node in nodes { world.silences[node.name, default: []].append(world.now...world.now + duration) }
        }
        switch self {
        case .kill, .powerLoss:
            node.kill(for: duration)
            // With `durability: process`, a node's own WAL is not promised to survive it.
            if self == .powerLoss, world.durability == .fsync, node.broker == nil { node.disk.losePower() }
            return {}
        case .cutLink, .oneWayCut, .isolation:
            let peers = self == .isolation ? others : world.pick(others).map { [$0] } ?? []
            for peer in peers { cut(node, from: peer) }
            silence([node] + peers)
            return {
                world.cuts = []
                world.network.healAll()
            }
        case .freeze:
            guard node.broker != nil, !node.isBusy else { return {} }
            silence([node])
            node.isFrozen = true
            world.network.pause(node.name)
            return {
                node.isFrozen = false
                world.network.wake(node.name)
            }
        case .delay:
            silence(world.nodes)
            world.delay = world.draw(20...400)
            return { world.delay = 0 }
        case .readErrors:
            node.disk.failsReads = true
            return { node.disk.failsReads = false }
        case .fullDisk:
            node.disk.room = 0
            return { node.disk.room = nil }
        case .refusingReceivers, .noWayToReceivers:
            world.rows.outage = self == .refusingReceivers ? .refusing : .unreachable(from: node)
            return { world.rows.outage = nil }
        }
    }

    private func cut(_ node: SimulatedNode, from peer: SimulatedNode) {
        let world = node.world
        world.trace(node.name, "is cut off from \(peer.name)")
        world.cuts.insert([node.name, peer.name])
        if self == .oneWayCut {
            world.network.cut(from: node.name, to: peer.name)
        } else {
            world.network.cut(node.name, peer.name)
        }
    }
}
