import Access
import Control
import Membership

/// The operator's terminal: runs commands on the members, and repeats those that fail.
final class Console {
    /// Milliseconds for which a command is repeated. Each fault ends much sooner.
    static let patience: Int64 = 60_000

    private unowned let world: World

    init(in world: World) { self.world = world }

    /// Runs a command, and traces it with its outcome. Blocks, like the other methods.
    @discardableResult
    func run<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request, on node: SimulatedNode
    ) throws(ControlError) -> Response {
        world.trace("operator", "\(operation.name) on \(node.name)")
        do {
            let response = try node.run(operation, request)
            world.trace("operator", "\(operation.name) on \(node.name) succeeds")
            return response
        } catch {
            world.trace("operator", "\(operation.name) on \(node.name) fails: \(error.message.prefix(300))")
            throw error
        }
    }

    /// Runs a command on any member behind the load balancer.
    /// - Throws: also if that node has begun to leave meanwhile, since the change may have gone to its own cluster.
    func change<Request, Response>(_ operation: ControlOperation<Request, Response>, _ request: Request)
        throws(ControlError)
    {
        guard let node = world.pick(world.nodes.filter(\.isBalanced)) else {
            throw ControlError(.unreachable, "no node serves")
        }
        try run(operation, request, on: node)
        guard node.isBalanced else { throw ControlError(.unavailable, "\(node.name) is leaving") }
    }

    /// `cluster status`; nil without an answer.
    func status(on node: SimulatedNode) -> ClusterSummary? { try? node.run(ClusterOperations.status, Empty()) }

    /// Those that are not leaving, and that no recovery has left out.
    var currentMembers: [SimulatedNode] { world.nodes.filter { $0.isBalanced && !$0.isLeftOut } }

    /// The status of any of the ``currentMembers``, if it has a quorum.
    func clusterStatus() -> ClusterSummary? {
        guard let node = world.pick(currentMembers), let status = status(on: node) else { return nil }
        return status.quorum == true && node.isBalanced ? status : nil
    }

    /// Repeats `attempt` until it throws no error. The last error ends the history if that takes too long.
    func retry(_ goal: String, else check: Check, _ attempt: () throws(ControlError) -> Void) throws(Violation) {
        let deadline = world.now + Self.patience
        while true {
            let startedAt = world.now
            do { return try attempt() } catch {
                if startedAt >= deadline { world.fail(check, "timed out: \(goal): \(error.message)") }
            }
            try world.run(for: world.draw(300...900))
        }
    }

    /// `banned add` or `banned del`.
    /// - Returns: whether the command has succeeded. Otherwise its outcome is unknown.
    func setBanned(_ isBanned: Bool, _ clientID: String) -> Bool {
        let ban = AccessOperations.BanRecord(kind: .clientID, who: clientID)
        do throws(ControlError) {
            if isBanned {
                try change(AccessOperations.addBan, .init(ban: ban, replace: true))
            } else {
                try change(AccessOperations.removeBans, [ban])
            }
            return true
        } catch { return false }
    }
}

extension ClusterSummary {
    func entry(of node: SimulatedNode) -> Node? { nodes?.first { $0.node == node.name } }

    /// Why the manual would not yet let the operator touch another core; nil if this node is up and votes.
    func problem(of node: SimulatedNode) -> String? {
        guard let entry = entry(of: node) else { return "\(node.name) is not listed" }
        guard ["up", "draining", "drained"].contains(entry.state) else { return "\(node.name) is \(entry.state)" }
        guard let log = entry.sessionLog, log.leader != nil else { return "\(node.name) has no session log leader" }
        guard node.role == .core else { return nil }
        // With fewer voters, a standby is still copying the sessions.
        if entry.part == "standby", voters ?? 0 >= MembershipPlan.voterLimit { return nil }
        // A replicant does not know which cores vote.
        guard ["voter", "core"].contains(entry.part) else { return "\(node.name) is \(entry.part) in the Raft log" }
        let votes = log.part == "lone" ? voters == 1 : log.part != "copying" && log.voters.contains(node.name)
        return votes ? nil : "\(node.name) does not vote in the session log, where it is \(log.part)"
    }
}
