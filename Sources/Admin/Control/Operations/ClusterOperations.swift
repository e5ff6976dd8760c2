import Membership
import Mesh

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

    static let all: [any AnyControlOperation] = [
        status, changes, join, leave, forceLeave, check, discovery, setDiscovery, block,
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
