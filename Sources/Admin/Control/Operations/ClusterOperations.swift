import Broker
import Membership
import Mesh
import Replication

package enum ClusterOperations {
    package struct JoinRequest: ControlMessage {
        /// A member's name or address.
        package var node: String
        /// Whether to discard the data that only this node has.
        package var discard: Bool?

        package init(node: String, discard: Bool? = nil) {
            self.node = node
            self.discard = discard
        }
    }

    package struct LeaveRequest: ControlMessage {
        /// Whether to leave without moving the clients first.
        package var now: Bool?
        /// Whether the process ends afterwards.
        package var stop: Bool?
        /// Whether to leave even if rows, retained messages or archive files are only on this node.
        package var discard: Bool?

        package init(now: Bool? = nil, stop: Bool? = nil, discard: Bool? = nil) {
            self.now = now
            self.stop = stop
            self.discard = discard
        }
    }

    package struct RemoveRequest: ControlMessage {
        package var node: String
        /// Whether to remove it even if it is alive.
        package var live: Bool?

        package init(node: String, live: Bool? = nil) {
            self.node = node
            self.live = live
        }
    }

    package struct Comparison: ControlMessage {
        package var same: Bool
        package var nodes: [String]
        package var problems: [String: String]
        /// Of the cores that are up.
        package var sessionLog: [SessionLogDigest]
    }

    package struct DiscoveryRequest: ControlMessage {
        package var enable: Bool

        package init(enable: Bool) {
            self.enable = enable
        }
    }

    package struct Discovery: ControlMessage {
        package var strategy: String
        package var enabled: Bool
        package var lastResult: String?
    }

    package struct BlockRequest: ControlMessage {
        /// Whether to drop packets instead of closing the links.
        package var silent: Bool
        package var nodes: [String]

        package init(silent: Bool, nodes: [String]) {
            self.silent = silent
            self.nodes = nodes
        }
    }

    struct Positions: ControlMessage {
        /// The settings, access tables and rules of the cluster's commands up to this one are in effect.
        var inEffect: Int
        var submittedBatch, confirmedBatch: Int?
        var filters: [Int]?
        var links: [LinkPosition]
    }

    static let all: [any AnyControlOperation] = [
        status, changes, join, leave, forceLeave, check, discovery, setDiscovery, block, positions,
    ]

    package static let status = ControlOperation<Empty, ClusterSummary>.query("cluster.status") { plane, _, _ in
        try ClusterSummary(plane)
    }

    /// The joins and leaves under way. It asks no other node.
    package static let changes = ControlOperation<Empty, [MemberChange]>.query("cluster.changes") { plane, _, _ in
        MemberChange.all(try member(plane).plan)
    }

    package static let join = ControlOperation<JoinRequest, ClusterSummary>.change("cluster.join", audit: \.node) {
        plane, _, request in
        let cluster = try member(plane)
        let notes: [String]
        do throws(MetaFailure) {
            notes = try cluster.join(request.node, discards: request.discard == true)
        } catch {
            // The join continues in the background.
            if case .outcomeUnknown = error { try plane.evacuation.joined() }
            throw failed("Failed to join the cluster", error)
        }
        try plane.evacuation.joined()
        let unfinished = JoinProgress(node: plane.node, cluster: cluster).wait()
        plane.listenerGate.update(plane)
        return try changed(plane, notes + unfinished)
    }

    package static let leave = ControlOperation<LeaveRequest, ClusterSummary>.change("cluster.leave") {
        plane, _, request in
        let stops = request.stop == true
        let leave = ClusterLeave(
            plane: plane, cluster: try member(plane), isImmediate: request.now == true, stops: stops,
            discards: request.discard == true)
        let summary = try changed(plane, leave.run())
        // The stop waits for this answer.
        if stops { plane.terminate() }
        return summary
    }

    package static let forceLeave = ControlOperation<RemoveRequest, ClusterSummary>.change(
        "cluster.force-leave", audit: \.node
    ) {
        plane, _, request in
        let cluster = try member(plane)
        do throws(MetaFailure) { try cluster.forceLeave(request.node, mayBeAlive: request.live == true) } catch {
            throw failed("Failed to remove the node from cluster", error)
        }
        return try changed(plane, [])
    }

    package static let check = ControlOperation<Empty, Comparison>.query("cluster.check") { plane, caller, _ in
        let cluster = try member(plane)
        let (compared, stateProblems) = cluster.check()
        let (digests, sessionProblems) = try SessionLogOperations.compare(plane, cluster, as: caller)
        let problems = stateProblems.merging(sessionProblems) { "\($0); \($1)" }
        guard problems.isEmpty else {
            let lines = problems.sorted { $0.key < $1.key }.map { "\n\($0.key): \($0.value)" }
            throw ControlError(.rejected, "the state is not the same on all nodes:" + lines.joined())
        }
        return Comparison(same: true, nodes: compared, problems: problems, sessionLog: digests)
    }.slow

    package static let discovery = ControlOperation<Empty, Discovery>.query("cluster.discovery") { plane, _, _ in
        Discovery(
            strategy: plane.discovery?.strategy ?? "manual", enabled: plane.discovery?.isEnabled ?? false,
            lastResult: plane.discovery?.lastResult)
    }

    package static let setDiscovery = ControlOperation<DiscoveryRequest, Discovery>.change(
        "cluster.set-discovery", audit: { "\($0.enable)" }
    ) { plane, caller, request in
        guard let running = plane.discovery else {
            throw ControlError(
                .rejected,
                "cluster.discovery_strategy is manual\nNext: set it to static or dns, and restart the node")
        }
        running.setEnabled(request.enable)
        return try discovery.body(plane, caller, Empty())
    }

    /// Fault injection for tests: blocks the links to the named nodes, and unblocks all others.
    package static let block = ControlOperation<BlockRequest, Done>.change(
        "cluster.block", .local, audit: { $0.nodes.joined(separator: " ") }
    ) { plane, _, request in
        try member(plane).setBlocked(
            Dictionary(request.nodes.map { (NodeName($0), request.silent ? MeshBlock.silent : .cut) }) { $1 })
        return Done()
    }

    /// Tests compare these between nodes, to wait until all have applied everything so far.
    private static let positions = ControlOperation<Empty, Positions>.query("cluster.positions", .local) {
        plane, _, _ in
        let log = plane.node.sessionLog?.client
        let (sequence, filters) = (try member(plane).store.machine.observedSequence, log?.filterPosition)
        // Changed secrets make the rules load again, so the rules' queue comes last.
        for follower in [plane.settings.follower, plane.access.follower, plane.rules.follower] { follower.sync {} }
        let links = try plane.node.markLinks()
        return Positions(
            inEffect: Int(sequence), submittedBatch: log.map { Int($0.nextBatch) - 1 },
            confirmedBatch: log.map { Int($0.confirmedBatch) }, filters: filters?.map { Int($0) }, links: links)
    }

    private static func member(_ plane: ControlPlane) throws(ControlError) -> ClusterNode {
        guard let cluster = plane.cluster else { throw .noCluster }
        return cluster
    }

    private static func changed(_ plane: ControlPlane, _ notes: [String]) throws(ControlError) -> ClusterSummary {
        var summary = try ClusterSummary(plane)
        (summary.result, summary.notes) = ("ok", notes)
        return summary
    }

    /// EMQX's sentence, with the reason and the next step.
    static func failed(_ sentence: String, _ failure: MetaFailure) -> ControlError {
        failure == .isSelf
            ? ControlError(.conflict, "Ignore.") : ControlError(ControlError(failure).kind, "\(sentence): \(failure)")
    }
}
