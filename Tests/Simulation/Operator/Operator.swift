import Broker
import Control

/// Decides what an operator does. Several actions run at once, each on nodes of its own, and at any moment of the faults.
final class Operator {
    enum Action: CaseIterable {
        case restart, drain, join, leave, configure
        /// Up to three cores leave at the same time.
        case leaveTogether
        /// One core leaves after the other, until one is left.
        case shrink
        /// A node loses its disk, and is removed or joins again.
        case replace
    }

    private unowned let world: World
    /// The nodes that an action works on.
    private var claimed: Set<String> = []
    /// The nodes with a damaged disk that have had their restart.
    private var restarted: Set<String> = []
    private var runningActions = 0
    private var removingCores = 0
    /// The manual says to replace a core before another is touched.
    private var isReplacingCore = false

    init(in world: World) { self.world = world }

    var isIdle: Bool { runningActions == 0 }

    private var console: Console { world.console }
    private var membership: Membership { Membership(world: world) }
    private var members: [SimulatedNode] { world.nodes.filter(\.isMember) }
    private var free: [SimulatedNode] { world.nodes.filter { !claimed.contains($0.name) } }

    // MARK: Actions

    /// Starts the action if a node is suitable. It runs in a task of its own.
    func begin(_ action: Action) {
        if action == .join { return world.pick(free.filter { !$0.isMember }).map(add) ?? () }
        guard let node = world.pick(free.filter(\.isMember)) else { return }
        world.trace("operator", "\(action)")
        switch action {
        case .join: break
        case .restart: start(on: [node]) { [self] () throws(Violation) in try restart(node) }
        case .drain: start(on: [node]) { [self] () throws(Violation) in try drain(node) }
        case .configure: start(on: []) { [self] in configure() }
        case .leave: leave(node.role == .core ? leavingCores(atMost: 1) : [node])
        case .leaveTogether: for core in leavingCores(atMost: 3) { leave([core]) }
        case .shrink: leave(leavingCores(atMost: .max))
        case .replace: replace(node)
        }
    }

    func add(_ node: SimulatedNode) {
        start(on: [node]) { [self] () throws(Violation) in try membership.add(node) }
    }

    private func start(on nodes: [SimulatedNode], _ body: @escaping () throws(Violation) -> Void) {
        world.trace("operator", "works on \(nodes.map(\.name))")
        claimed.formUnion(nodes.map(\.name))
        runningActions += 1
        let endDisturbance = world.disturb()
        world.spawn { [self] () throws(Violation) in
            try body()
            endDisturbance()
            runningActions -= 1
            claimed.subtract(nodes.map(\.name))
        }
    }

    private func restart(_ node: SimulatedNode) throws(Violation) {
        try node.stop(for: world.draw(0...3000))
    }

    private func drain(_ node: SimulatedNode) throws(Violation) {
        // It is refused if no other node accepts clients.
        _ = try? console.run(EvacuationOperations.drain, .init(), on: node)
        try world.run(for: world.draw(500...4000))
        try console.retry("\(node.name) is undrained", else: .noProgress) { () throws(ControlError) in
            if !node.isBroken { try console.run(EvacuationOperations.undrain, Empty(), on: node) }
        }
    }

    /// It may be refused. `cluster check` compares the nodes' settings at the end.
    private func configure() {
        try? console.change(
            SettingsOperations.set, .init(key: "mqtt.max_topic_levels", value: "\(world.draw(20...99))"))
    }

    /// At least one core stays. The faults' promise that most copies are undamaged holds for those that stay.
    private func leavingCores(atMost count: Int) -> [SimulatedNode] {
        guard !isReplacingCore else { return [] }
        var staying = members.filter { $0.role == .core && $0.isBalanced }
        var leaving: [SimulatedNode] = []
        while leaving.count < count, let core = world.pick(staying.filter { !claimed.contains($0.name) }) {
            staying.removeAll { $0 === core }
            guard 2 * staying.count(where: \.disk.hasDamage) < staying.count else { break }
            leaving.append(core)
        }
        return leaving
    }

    private func leave(_ nodes: [SimulatedNode]) {
        guard !nodes.isEmpty else { return }
        let cores = nodes.count { $0.role == .core }
        removingCores += cores
        for node in nodes { node.isBalanced = false }
        start(on: nodes) { [self] () throws(Violation) in
            for node in nodes { try membership.leave(node) }
            removingCores -= cores
        }
    }

    /// A core's disk may be lost while the status shows at least three cores, which are all up and vote.
    private func replace(_ node: SimulatedNode) {
        guard node.role == .replicant || !isReplacingCore && removingCores == 0 else { return }
        if node.role == .core { isReplacingCore = true }
        start(on: [node]) { [self] () throws(Violation) in
            defer { if node.role == .core { isReplacingCore = false } }
            if node.role == .core {
                let cores = members.filter { $0.role == .core }
                guard cores.count >= 3, let status = console.clusterStatus(),
                    cores.allSatisfy({ status.problem(of: $0) == nil && ($0 === node || !$0.disk.hasDamage) })
                else { return }
            }
            // An empty node is a cluster of its own, which a join that names it would enter.
            if node.joinsAsTarget == 0 { try replaceLost(node) }
        }
    }

    private func replaceLost(_ node: SimulatedNode) throws(Violation) {
        membership.destroy(node)
        try world.run(for: world.draw(0...4000))
        let rejoins = world.chance(oneIn: 2)
        if !rejoins || world.chance(oneIn: 3) { try membership.forceLeave(node) }
        guard rejoins else { return }
        try membership.add(node)
        try console.retry("\(node.name) votes again", else: .joinStuck) { () throws(ControlError) in
            guard let status = console.clusterStatus() else { throw ControlError(.unavailable, "no quorum") }
            if let problem = status.problem(of: node) { throw ControlError(.unavailable, problem) }
        }
    }

    // MARK: Actions on all nodes, while no other runs

    /// All nodes are down for more than a day, and one goes down earlier.
    func takeDayOff() {
        start(on: world.nodes) { [self] () throws(Violation) in
            world.trace("operator", "takes a day off")
            world.pick(members)?.kill(for: 8000)
            try world.run(for: 7000)
            for node in members { node.kill(for: world.draw(100...2000)) }
            world.setClocks(forward: 25 * 3_600_000)
        }
    }

    /// Stops or kills the members one after another, and starts them in another order. The first may run alone for
    /// seconds, without a quorum.
    func restartAll() {
        start(on: world.nodes) { [self] () throws(Violation) in
            world.trace("operator", "restarts the whole cluster")
            let nodes = members
            let killsPerThree = world.draw(0...3)
            let stopsWithin: Int64 = world.pick([0, 1000, 4000]) ?? 0
            var running = nodes.count
            for node in nodes {
                world.spawn { [self] () throws(Violation) in
                    try world.run(for: world.draw(0...stopsWithin))
                    node.isSupervised = false
                    if world.draw(1...3) <= killsPerThree { node.kill(for: 0) } else { try node.stop(for: 0) }
                    running -= 1
                }
            }
            try world.wait(for: "all nodes stop") { running == 0 }
            let startsWithin: Int64 = world.pick([1000, 8000, 8000]) ?? 0
            for node in nodes { world.after(world.draw(0...startsWithin)) { node.isSupervised = true } }
            try world.run(for: startsWithin + Scheduler.stepMilliseconds)
            world.reached.insert(.restartedCluster)
        }
    }

    func recover() {
        guard members.count(where: { $0.role == .core }) > 1, !members.contains(where: \.disk.hasDamage) else { return }
        start(on: world.nodes) { [self] () throws(Violation) in try Recovery(world: world).run() }
    }

    // MARK: Monitoring

    /// Restarts a node that has failed, once its disk is repaired. If that does not help and the disk is damaged, the node
    /// is replaced. Blocks.
    func monitor(_ node: SimulatedNode) {
        guard node.isSupervised, node.disk.isHealthy, hasFailed(node), node.isSupervised else { return }
        if node.isBroken || node.disk.hasDamage && !restarted.insert(node.name).inserted {
            guard !claimed.contains(node.name) else { return }
            restarted.remove(node.name)
            start(on: [node]) { [self] () throws(Violation) in try replaceLost(node) }
        } else {
            world.trace("operator", "restarts \(node.name), which has failed")
            node.kill(for: 500)
        }
    }

    private func hasFailed(_ node: SimulatedNode) -> Bool {
        node.startFailure != nil || node.process?.readiness?.needsRestart == true
            || console.status(on: node)?.entry(of: node)?.state == "failed"
            // Damage to the address that it joins through leaves it trying forever.
            || node.disk.hasDamage && node.role == .replicant && node.isMember && !node.claimsReadiness
                && world.isCalm(since: world.now - 20_000)
    }
}
