import Control
import JSONTree
import RuleFiles

/// EMQX's `/message_transformations`. A body has the keys that a transformation has in a rule file, and may have a `version`.
enum TransformationRoutes {
    private typealias Objects = RuleObjectOperations
    private typealias Operations = TransformationOperations

    private static let collection = "/message_transformations"
    private static let item = collection + "/transformation/{name}"

    static let all: [Route] = [
        .get(collection, "List the transformations, in the order in which they run") {
            try $0.run(Operations.list, Empty()).map(described)
        },
        Route.send(.post, collection, "Create a transformation, after the others", status: 201, body: JSONValue.self) {
            try put($1, .create, $0)
        }.with(\.duplicateStatus, 400).with(\.bodyType, ObjectRoutes.Identity.self),
        Route.send(.put, collection, "Replace the transformation that the body names", body: JSONValue.self) {
            try put($1, .update, $0)
        }.with(\.bodyType, ObjectRoutes.Identity.self),
        .change(.post, collection + "/reorder", "Set the order of all transformations", body: Operations.Order.self) {
            try $0.run(Operations.reorder, $1)
        },
        .send(.post, collection + "/dryrun", "Run a draft on a message", body: Operations.DryRun.self) {
            try $0.run(Operations.dryRun, $1)
        },
        .get(item, "Show a transformation") { described(try $0.run(Objects.show, key($0["name"]))) },
        .change(.delete, item, "Delete a transformation") { try $0.run(Objects.delete, .init(key: key($0["name"]))) },
        .change(.post, item + "/enable/{enable}", "Enable or disable a transformation") {
            try $0.run(Objects.enable, .init(key: key($0["name"]), enable: $0.boolean("enable") == true))
        },
        .get(item + "/metrics", "Show a transformation's counters") { request -> JSONValue in
            let target = Target(id: try request.run(Objects.show, key(request["name"])).name)
            let nodes = try request.gather(Operations.metrics, target)
            return [
                "metrics": sum(nodes.map(\.value)),
                "node_metrics": .array(nodes.map { ["node": .string($0.node), "metrics": sum([$0.value])] }),
            ]
        },
        .change(.post, item + "/metrics/reset", "Reset the counters of that route") {
            try $0.broadcast(Operations.resetMetrics, Target(id: $0["name"]))
        },
    ]

    private static func key(_ name: String) -> ObjectKey { ObjectKey(kind: .transformation, name: name) }

    private static func put(_ body: JSONValue, _ mode: Objects.Mode, _ request: APIRequest) throws -> JSONValue {
        let name = try request.decode(ObjectRoutes.Identity.self).name
        let definition = body.removing(["name", "origin"])
        return described(try request.run(Objects.put, .init(key: key(name), definition: definition, mode: mode)))
    }

    /// With EMQX's defaults. The codecs stay absent where the operations may make them `auto`.
    private static func described(_ object: ObjectRecord) -> JSONValue {
        var result: JSONValue = ["enable": true, "description": "", "operations": [], "log_failure": ["level": "info"]]
        let mayBeAuto = object.definition["operations"]?.text.contains(/payload\.|maps\./) == true
        if !mayBeAuto || object.definition["payload_decoder"] ?? object.definition["payload_encoder"] != nil {
            result = result.adding(["payload_decoder": ["type": "none"], "payload_encoder": ["type": "none"]])
        }
        result = result.adding(object.definition.members ?? [:])
        if let topic = result["topics"], topic.items == nil { result["topics"] = [topic] }
        result["version"] = object.version.map(JSONValue.integer)
        return result.adding(["name": .string(object.name), "origin": .string(object.origin ?? "API")])
    }

    private static func sum(_ nodes: [Operations.Metrics]) -> JSONValue {
        let counters = nodes.reduce([String: Int]()) { $0.merging($1.counters, uniquingKeysWith: +) }
        let rates = nodes.map(\.rates).reduce(.zero, +)
        return JSONValue.object(counters.mapValues(JSONValue.integer)).adding([
            "rate": .number(rates.current), "rate_last5m": .number(rates.average), "rate_max": .number(rates.max),
        ])
    }
}
