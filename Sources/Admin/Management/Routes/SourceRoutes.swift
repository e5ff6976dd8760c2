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

    /// Waits for up to two seconds while a rule's sources subscribe, so that the caller's next message reaches the rule.
    static func awaitSubscriptions(ofRule id: String, _ request: APIRequest) throws {
        let sources = try request.run(SourceOperations.list, Empty())
            .filter { $0.rules.contains(id) && $0.status != "stopped" }
        let deadline = ContinuousClock.now + .seconds(2)
        while !sources.isEmpty, ContinuousClock.now < deadline {
            let settled = try records(request).filter {
                $0.rules.contains(id) && !["connecting", "standby"].contains($0.status)
            }
            if sources.allSatisfy({ source in settled.contains { $0.id == source.id } }) { return }
            blockingSleep(seconds: 0.01)
        }
    }

    static func described(_ objects: [ObjectRecord], _ request: APIRequest) throws -> [JSONValue] {
        let nodes = try request.gather(SourceOperations.list, Empty())
        return objects.map { object in
            let records = nodes.map { $0.value.first { $0.id == object.id } }
            // Only one node connects a source that no rule reads, and the others show it as stopped.
            let candidates = records.compactMap { $0 }.filter { $0.status != "standby" }
            let active = candidates.first { $0.status != "stopped" } ?? candidates.first
            var result = object.definition.adding([
                "id": .string(object.id), "type": .string(object.type), "name": .string(object.name),
                "enable": .boolean(object.definition["enable"]?.boolean ?? true),
                "origin": .string(object.origin ?? "API"),
                "status": .string(active?.status ?? "connecting"),
                "node_status": .array(
                    zip(nodes, records).map { ["node": .string($0.node), "status": .string($1?.status ?? "stopped")] }),
                "rules": .array(Set(records.flatMap { $0?.rules ?? [] }).sorted().map(JSONValue.string)),
            ])
            result["status_reason"] = (active ?? records.compactMap { $0 }.first)?.statusReason.map(JSONValue.string)
            return result
        }
    }
}
