import Broker
import ClusterSimulation
import Control
import Problems
import Replication

/// Compares what each member says about the cluster and the session log with the facts. A status that names no
/// leader says that it is incomplete, and then needs the alarm.
final class StatusAudit {
    private unowned let world: World
    private var streaks = Streaks()
    /// By node, its last answer.
    private var answers: [String: (status: SessionLogStatus, time: Int64)] = [:]

    init(in world: World) {
        self.world = world
        world.every(1000) { [unowned self] in
            for node in self.world.nodes where node.isRunning && node.isListening && node.isMember { ask(node) }
        }
    }

    // MARK: The cluster

    /// Runs `cluster status` on one member after another, and stays with one whose answer is wrong. Never returns.
    func askClusterStatus() throws(Violation) {
        var suspect: SimulatedNode?
        while true {
            try world.run(for: suspect == nil ? 3000 : 1000)
            guard let node = suspect.take() ?? world.pick(world.nodes.filter(\.isBalanced)), node.isRunning,
                node.isBalanced,
                let summary = world.console.status(on: node)
            else { continue }
            for (check, error) in errors(in: summary, of: node) {
                suspect = node
                if streaks.extend("\(node.name) \(error)", to: world.now) {
                    world.report(check, "\(node.name) \(error)")
                }
            }
        }
    }

    private func errors(in summary: ClusterSummary, of node: SimulatedNode) -> [(Check, String)] {
        var errors: [(Check, String)] = []
        let entries = summary.nodes ?? []
        func isDown(_ entry: ClusterSummary.Node) -> Bool {
            world.node(named: entry.node).map { $0.process == nil || $0.isFrozen } ?? true
        }
        for entry in entries where entry.alive && isDown(entry) {
            errors.append((.statusAlive, "shows \(entry.node) as \(entry.state), which is down"))
        }
        let voters = entries.filter { $0.part == "voter" }
        if summary.quorum == true, !voters.isEmpty, 2 * voters.count(where: isDown) >= voters.count {
            errors.append((.statusQuorum, "shows a quorum, while half of the voters are down"))
        }
        if summary.advice?.contains("cluster recover") == true, let leader = servingLeader,
            world.network.isReachable(from: node.host, to: leader.host),
            world.network.isReachable(from: leader.host, to: node.host)
        {
            errors.append((.statusAdvice, "advises cluster recover, while it can reach the leader"))
        }
        return errors
    }

    /// The leader of the session log, while messages are acknowledged.
    private var servingLeader: SimulatedNode? {
        guard world.readiness.hasServed(since: world.now) else { return nil }
        return world.nodes.first { node in
            answers[node.name].map { $0.status.leader == node.name && world.now - $0.time <= 2000 } == true
        }
    }

    // MARK: The session log

    private func ask(_ node: SimulatedNode) {
        node.inspect { [self] broker, _ in
            guard let status = broker.sessionLog?.status() else { return }
            answers[node.name] = (status, world.now)
            guard let leader = status.leader else { return checkAlarm(of: broker, on: node) }
            checkMembers(status, leader: leader, on: node)
            checkLag(status, on: node)
            world.voters.check(status, of: node)
        }
    }

    private func checkAlarm(of broker: EmbeddedBroker, on node: SimulatedNode) {
        guard broker.state.isReady,
            !broker.alarms.activated.contains(where: { $0.id == Alarms.cluster.sessionsUnavailable.id }),
            streaks.extend("alarm \(node.name)", to: world.now)
        else { return }
        world.report(.alarmMissing, "\(node.name) is ready, has no leader, and does not raise sessions_unavailable")
    }

    private func checkMembers(_ status: SessionLogStatus, leader: String, on node: SimulatedNode) {
        for other in world.nodes where !other.isRunning {
            if other.name == leader, streaks.extend("leader \(node.name) \(leader)", to: world.now) {
                world.report(.statusLeader, "\(node.name) names \(leader) as the leader, which is down")
            }
            if status.voters.contains(other.name), !status.outdatedVoters.contains(other.name),
                streaks.extend("voter \(node.name) \(other.name)", to: world.now)
            {
                world.report(.statusVoters, "\(node.name) shows \(other.name) as a current voter, which is down")
            }
        }
    }

    /// A store that stands still while the leader's is ahead has a lag.
    private func checkLag(_ status: SessionLogStatus, on node: SimulatedNode) {
        guard status.lag == 0, let applied = status.applied, let leader = status.leader, let answer = answers[leader],
            world.now - answer.time <= 2000, let ahead = answer.status.applied, ahead > applied,
            streaks.extend("lag \(node.name) \(applied)", to: world.now)
        else { return }
        world.report(.statusLag, "\(node.name) shows no lag at entry \(applied), while \(leader) is at \(ahead)")
    }
}
