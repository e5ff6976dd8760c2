import Control
import History

/// Every operation under its own name, with its request and response as they are. The command line uses these.
enum OperationRoutes {
    static let all = (ControlOperations.all + NodeHistory.operations).map { operation in
        var route = Route.raw(
            .post, "/operations/\(operation.name)", "Run \(operation.name)", operation.permission,
            query: ["nodes", "node"]
        ) { request in
            let isOnAllNodes = try request.value("nodes", "all") { $0 == "all" ? true : nil } ?? false
            let json = request.body.isEmpty ? Array("{}".utf8) : request.body
            guard !isOnAllNodes || request.node == nil else {
                throw ControlError(.invalid, "give node or nodes, not both")
            }
            return HTTPReply(
                body: try isOnAllNodes
                    ? operation.gather(json: json, on: request.plane, as: request.caller)
                    : operation.run(json: json, on: request.plane, node: request.node, as: request.caller))
        }
        (route.bodyType, route.replyType) = operation.types
        // Rule files and user imports come this way.
        if operation.permission != .read { route.maxBodyBytes = 32 << 20 }
        route.isStrict = true
        return route
    }
}
