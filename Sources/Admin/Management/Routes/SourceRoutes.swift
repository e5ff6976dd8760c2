import Control
import JSONTree
import RuleFiles

/// The state of sources, for ``ObjectRoutes``. One node subscribes for the cluster, and the others are on standby.
enum SourceRoutes {
    static let metrics = Route.get("/sources/{id}/metrics", "Show a source's counters") { request -> JSONValue in
        let source = try request.run(RuleObjectOperations.show, ObjectRoutes.key(.source, request))
        let nodes = try request.gather(SourceOperations.list, Empty()).map { answer in
            (node: answer.node, records: answer.value.filter { $0.id == source.id })
        }
        return [
            "id": .string(source.id), "metrics": sum(nodes.flatMap(\.records)),
            "node_metrics": .array(nodes.map { ["node": .string($0.node), "metrics": sum($0.records)] }),
        ]
    }

    private static func sum(_ records: [SourceRecord]) -> JSONValue {
        [
            "received": .integer(records.map(\.received).reduce(0, +)),
            "dropped": .integer(records.map(\.dropped).reduce(0, +)),
            "rate": .number(records.map(\.rate).reduce(0, +)),
            "sessions_lost": .integer(records.map(\.sessionsLost).reduce(0, +)),
        ]
    }

    /// Of all nodes. The others are asked only if this one has sources.
    static func records(_ request: APIRequest) throws -> [SourceRecord] {
        try request.run(SourceOperations.list, Empty()).isEmpty
            ? [] : request.gather(SourceOperations.list, Empty()).flatMap(\.value)
    }

    static func described(_ objects: [ObjectRecord], _ request: APIRequest) throws -> [JSONValue] {
        let nodes = try request.gather(SourceOperations.list, Empty())
        return objects.map { object in
            let records = nodes.map { $0.value.first { $0.id == object.id } }
            let active = records.compactMap { $0 }.first { $0.status != "standby" }
            var result = object.definition.adding([
                "id": .string(object.id), "type": .string(object.type), "name": .string(object.name),
                "enable": .boolean(object.definition["enable"]?.boolean ?? true),
                "origin": .string(object.origin ?? "API"),
                "status": .string(active?.status ?? "connecting"),
                "node_status": .array(
                    zip(nodes, records).map { ["node": .string($0.node), "status": .string($1?.status ?? "stopped")] }),
                "rules": .array(Set(records.flatMap { $0?.rules ?? [] }).sorted().map(JSONValue.string)),
            ])
            result["status_reason"] = active?.statusReason.map(JSONValue.string)
            return result
        }
    }
}
