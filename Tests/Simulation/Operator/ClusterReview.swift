import Control

/// What an operator checks when the faults and the commands have ended. Each method blocks.
struct ClusterReview {
    let world: World

    private var console: Console { world.console }
    private var members: [SimulatedNode] { world.nodes.filter(\.isMember) }

    /// Waits until each member is ready, and its status shows exactly the members, with all cores voting.
    func awaitSettled() throws(Violation) {
        try console.retry("the cluster settles", else: .clusterUnsettled) { () throws(ControlError) in
            for node in members { try review(node) }
        }
    }

    private func review(_ node: SimulatedNode) throws(ControlError) {
        func failure(_ problem: String) -> ControlError { ControlError(.unavailable, "on \(node.name): \(problem)") }
        guard let status = console.status(on: node) else { throw failure(node.startFailure ?? "no answer") }
        guard status.quorum == true else { throw failure("no quorum: \(status.advice ?? "")") }
        if let problem = members.lazy.compactMap(status.problem).first { throw failure(problem) }
        for former in world.nodes where !former.isMember && status.entry(of: former) != nil {
            throw failure("\(former.name) is still listed")
        }
        guard node.isReady else { throw failure("not ready: \(node.process?.readiness?.problems ?? [])") }
    }

    /// `cluster check`, and the list of alarms.
    func check() throws(Violation) {
        guard let first = members.first else { return }
        try console.retry("the nodes have the same data", else: .storesDiffer) { () throws(ControlError) in
            _ = try first.run(ClusterOperations.check, Empty())
        }
        try console.retry("the alarms end", else: .alarmStays) { () throws(ControlError) in
            for node in members {
                // It stays until the operator has acknowledged it.
                if node.disk.hasDamage { _ = try? node.run(AlarmOperations.deactivate, Target(id: "storage_damaged")) }
                guard let alarm = try node.run(AlarmOperations.list, .init(activated: true)).first else { continue }
                throw ControlError(.failed, "\(node.name) has \(alarm.name): \(alarm.message)")
            }
        }
    }
}
