import Control
import JSONTree

/// The webhook bridges of EMQX 5.0 to 5.3, which scripts still create. A bridge is an `http` action with its own connector.
enum BridgeRoutes {
    private typealias Objects = RuleObjectOperations

    private static let parameterKeys = ["method", "path", "body", "max_retries"]
    private static let actionKeys = ["enable", "resource_opts", "description"]

    static let all: [Route] = [
        Route.send(.post, "/bridges", "Create an http action and its connector", status: 201, body: JSONValue.self) {
            request, body -> JSONValue in
            let identity = try request.decode(ObjectRoutes.Identity.self)
            return try create(key(type: identity.type ?? "", name: identity.name), body, request)
        }.with(\.duplicateStatus, 400).with(\.bodyType, ObjectRoutes.Identity.self),
        .get("/bridges/{id}", "Show an http action as a bridge") {
            try bridge(key($0), $0)
        },
        Route.change(
            .delete, "/bridges/{id}", "Delete an http action, and the connector that was created for it",
            query: [.init("also_delete_dep_actions", .boolean)]
        ) { request in
            let action = try request.run(Objects.show, key(request))
            try request.run(
                Objects.delete, .init(key: key(request), detach: request.boolean("also_delete_dep_actions")))
            let connector = connectorKey(of: action.name)
            if action.definition["connector"]?.string == connector.name {
                try request.run(Objects.delete, .init(key: connector))
            }
        }.countingAffectedRows,
        Route.change(.put, "/bridges/{id}/enable/{enable}", "Enable or disable an http action") {
            try $0.run(Objects.enable, .init(key: key($0), enable: $0.boolean("enable") == true))
        }.countingAffectedRows,
    ]

    private static func key(_ request: APIRequest) throws(ControlError) -> ObjectKey {
        let parts = request["id"].split(separator: ":", maxSplits: 1).map(String.init)
        guard parts.count == 2 else {
            throw ControlError(.notFound, "an id must have the form type:name, such as webhook:alerts")
        }
        return try key(type: parts[0], name: parts[1])
    }

    private static func key(type: String, name: String) throws(ControlError) -> ObjectKey {
        guard type == "webhook" || type == "http" else {
            throw ControlError(
                .rejected, "a bridge must have the type webhook or http\nNext: use /connectors and /actions")
        }
        return ObjectKey(kind: .action, type: "http", name: name)
    }

    private static func connectorKey(of name: String) -> ObjectKey {
        ObjectKey(kind: .connector, type: "http", name: "connector_\(name)")
    }

    private static func create(_ key: ObjectKey, _ body: JSONValue, _ request: APIRequest) throws -> JSONValue {
        guard (body["local_topic"]?.string ?? "").isEmpty else {
            throw ControlError(
                .rejected, "local_topic is not supported\nNext: create a rule on that topic with this action")
        }
        let connector = connectorKey(of: key.name)
        var action: JSONValue = ["connector": .string(connector.name), "parameters": [:]]
        for name in parameterKeys { action["parameters"]?[name] = body[name] }
        for name in actionKeys { action[name] = body[name] }
        action["timeout"] = body["request_timeout"].map { ["total": $0] }
        let others =
            ObjectRoutes.derived + parameterKeys + actionKeys + ["request_timeout", "local_topic", "direction"]
        try request.run(Objects.put, .init(key: connector, definition: body.removing(others), mode: .create))
        do throws(ControlError) {
            try request.run(Objects.put, .init(key: key, definition: action, mode: .create))
        } catch {
            try request.run(Objects.delete, .init(key: connector))
            throw error
        }
        return try bridge(key, request)
    }

    /// The action with its parameters and its connector's keys in one object.
    private static func bridge(_ key: ObjectKey, _ request: APIRequest) throws -> JSONValue {
        let action = try ObjectRoutes.described([request.run(Objects.show, key)], request)[0]
        let connector = try action["connector"]?.string.map {
            try request.run(Objects.show, ObjectKey(kind: .connector, type: key.type, name: $0)).definition
        }
        return (connector ?? [:]).overlaid(by: action["parameters"] ?? [:])
            .overlaid(by: action.removing(["parameters", "connector", "id"]))
    }
}
