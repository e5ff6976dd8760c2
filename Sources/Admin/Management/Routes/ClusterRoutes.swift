import Control

enum ClusterRoutes {
    struct Members: ControlMessage {
        var name: String
        var nodes: [String]
        var answering: String

        private enum CodingKeys: String, CodingKey { case name, nodes, answering = "self" }
    }

    struct Replicant: ControlMessage {
        var node: String
    }
    struct Core: ControlMessage {
        var coreNode: String
        var replicantNodes: [Replicant]
    }

    static let all: [Route] = [
        .get("/cluster", "List the members") { request -> Members in
            let status = try request.run(ClusterOperations.status, Empty())
            return Members(
                name: status.name ?? "", nodes: (status.runningNodes + status.stoppedNodes).sorted(),
                answering: request.plane.nodeName)
        },
        .get("/cluster/topology", "List the running core nodes, each with all running replicants") {
            request -> [Core] in
            let status = try request.run(ClusterOperations.status, Empty())
            let replicants = (status.nodes ?? []).filter { $0.alive && $0.role == "replicant" }.map(\.node)
            return status.runningNodes.filter { !replicants.contains($0) }.map {
                Core(coreNode: $0, replicantNodes: replicants.map(Replicant.init))
            }
        },
        .get("/cluster/status", "Show roles, quorum and lag") { try $0.run(ClusterOperations.status, Empty()) }.with(
            \.isStrict, true),
        .change(
            .delete, "/cluster/{node}/force_leave",
            "Remove a node that is down or, with live=true, one that is running",
            query: [.init("live", .boolean)]
        ) {
            try $0.run(ClusterOperations.forceLeave, .init(node: $0["node"], live: $0.boolean("live")))
        },
    ]
}
