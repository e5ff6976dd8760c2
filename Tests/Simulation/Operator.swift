import Broker
import Dispatcher
import Replication
import RowQueue

/// What an operator does, as docs/guide/cluster.md says. Each action blocks until it is done.
struct Operator {
    enum Action: CaseIterable { case none, restart, drain, join, leave, wipe, dayOff }

    let world: World
    let editor: RuleEditor

    private var members: [SimulatedNode] { world.nodes.filter(\.isMember) }
    private var cores: [SimulatedNode] { members.filter { $0.role == .core } }

    /// - Parameter began: called when the action's preconditions hold, before its first step.
    func perform(_ action: Action, began: () -> Void) throws(Violation) {
        if [.wipe, .dayOff].contains(action) { try awaitSettled() }
        let picked = world.pick(action == .join ? world.nodes.filter { !$0.isMember } : members)
        let wipes = action == .wipe && (picked?.role == .replicant || cores.count == 3)
        if wipes, let picked {
            picked.broker?.drain()
            try world.wait(for: "\(picked.name) has delivered or moved its own rows") {
                unblockRows(of: picked)
                return world.rows.isReleasable(picked)
            }
            world.rows.release(picked)
        }
        began()
        guard let node = picked else { return }
        world.trace("operator", "\(action) \(node.name)")
        switch action {
        case .none: break
        case .restart: node.stop(for: world.draw(0...3000))
        case .drain: try drain(node)
        case .join: try add(node)
        case .leave: if node.role == .replicant || cores.count > 1 { try remove(node) }
        case .wipe: if wipes { try add(node) }
        case .dayOff: try takeDayOff(first: node)
        }
    }

    private func drain(_ node: SimulatedNode) throws(Violation) {
        guard let broker = node.broker, node.isRunning, members.count > 1 else { return }
        broker.drain()
        try world.run(for: world.draw(500...4000))
        broker.undrain()
    }

    /// Starts a node with an empty disk, which discovery joins to the cluster.
    func add(_ node: SimulatedNode) throws(Violation) {
        node.kill(for: world.draw(0...2000))
        node.wipe(discoversAfter: world.draw(0...4000))
        node.isSupervised = true
        try world.wait(for: "\(node.name) joins") { node.isMember && node.broker.map(hasJoined) == true }
    }

    private func hasJoined(_ broker: EmbeddedBroker) -> Bool {
        guard let status = broker.sessionLog?.status() else { return false }
        return status.leader != nil && broker.state.isReady && broker.coresLackingRetained.isEmpty
    }

    /// `cluster leave --stop`.
    private func remove(_ node: SimulatedNode) throws(Violation) {
        try world.wait(for: "\(node.name) may leave") { mayLeave(node) }
        node.broker?.drain()
        node.rules?.active.runtime.queues.handOver(milliseconds: 30_000, isFinal: false)
        node.broker?.sessionLog?.client.flush(milliseconds: 5000)
        try world.wait(for: "the cluster removes \(node.name)") {
            // The cluster refuses what would leave it without a quorum.
            let quorum = world.cluster.quorum(in: world).filter { $0 !== node }
            node.broker?.drain()
            unblockRows(of: node)
            return mayLeave(node) && world.cluster.isReached(by: node) && 2 * quorum.count > cores.count { $0 !== node }
                && world.rows.isReleasable(node)
        }
        world.rows.release(node)
        world.cluster.state.members.removeAll { $0.name == node.name }
        node.membership.leave()
        node.isSupervised = false
        node.broker?.drain()
        try world.run(for: world.draw(0...300))
        node.stop(for: 0)
    }

    /// One core replicates no rows, so a node's rows leave it only for an enabled action's available receiver.
    private func unblockRows(of node: SimulatedNode) {
        guard cores.count == 1, node.rules?.ownRows != 0 else { return }
        editor.enableAll()
        world.rows.isUnavailable = false
    }

    private func mayLeave(_ node: SimulatedNode) -> Bool {
        guard node.isRunning, let broker = node.broker, broker.coresLackingRetained.isEmpty,
            let status = broker.sessionLog?.status()
        else { return false }
        let copying = status.outdatedVoters.filter { world.node(named: $0)?.isRunning == true }
        return node.role == .replicant
            || Set(cores.map(\.name)).isSubset(of: Set(status.voters).subtracting(copying) + [node.name])
    }

    /// All nodes are down for more than a day, and one goes down earlier.
    private func takeDayOff(first: SimulatedNode) throws(Violation) {
        first.kill(for: 8000)
        try world.run(for: 7000)
        for node in members { node.kill(for: world.draw(100...2000)) }
        world.runtime.wallOffset += 25 * 3_600_000
    }

    /// Waits until all members are ready, and all cores vote and have caught up.
    func awaitSettled() throws(Violation) {
        for node in members {
            try world.wait(for: "\(node.name) is ready, and the cores vote") {
                guard node.isReady, let status = node.broker?.sessionLog?.status(), status.leader != nil else {
                    return false
                }
                return status.part != .copying && (cores.count == 1 || status.voters.count == cores.count)
            }
        }
    }

    /// `cluster check`, and the list of alarms.
    func checkCluster() throws(Violation) {
        try world.wait(for: "the cores have the same sessions") {
            let digests = cores.map { $0.broker?.sessionLog?.status(withDigest: true).digest }
            return Set(digests).count == 1 && digests[0] != nil
        }
        for node in members {
            try world.wait(for: "the alarms of \(node.name) end") { node.broker?.alarms.activated.isEmpty == true }
        }
    }
}
