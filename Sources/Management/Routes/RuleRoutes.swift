import ConfigSchema
import Control
import JSONTree
import RuleFiles

enum RuleRoutes {
    /// For the OpenAPI document. A rule may have all keys of the rule files.
    struct Definition: ControlMessage {
        var id: String?
        var name: String?
        var sql: String?
        var actions: [JSONValue]?
        var enable: Bool?
        var description: String?
    }

    /// Members of responses that clients send back.
    private static let derived = ["id", "from", "origin", "problems", "created_at", "last_modified_at"]

    static let all = rules + trials

    private static let rules: [Route] = [
        .get(
            "/rules", "List the rules",
            query: [.init("enable", .boolean), "from", "like_id", "like_from", "match_from", "like_description"]
                + Route.Parameter.paging, handler: list),
        .send(.post, "/rules", "Create a rule", status: 201, body: JSONValue.self) { request, body -> JSONValue in
            let id = body["id"]?.string ?? String(UInt32.random(in: 0x1000_0000 ... .max), radix: 16)
            return try put(id, body.removing(derived), .create, request)
        }.with(\.duplicateStatus, 400).with(\.bodyType, Definition.self),
        .get("/rules/{id}", "Show a rule") { request -> JSONValue in
            let rule = try request.run(RuleOperations.show, Target(id: request["id"]))
            return info(
                rule, try request.run(RuleObjectOperations.list, .init(kinds: [.rule])).first { $0.id == rule.id })
        },
        .send(.put, "/rules/{id}", "Change the given members of a rule, or create it", body: JSONValue.self) {
            try put($0["id"], $1.removing(derived), .merge, $0)
        }
        .with(\.bodyType, Definition.self),
        .change(.delete, "/rules/{id}", "Delete a rule") {
            try $0.run(RuleObjectOperations.delete, .init(key: key($0["id"])))
        },
        .get("/rules/{id}/metrics", "Show a rule's counters") { request -> NodeMetrics in
            let answers = try request.gather(RuleOperations.show, Target(id: request["id"]))
            let names = ["matched.rate", "matched.rate.max", "matched.rate.last5m"]
            return NodeMetrics(
                id: answers[0].value.id,
                answers.map { .init($0.node, $0.value.emqxMetrics, $0.value.rates, rateNames: names) }, request)
        },
    ]

    private static let trials: [Route] = [
        .raw(.post, "/rule_test", "Evaluate a statement for one event; 412 if it selects nothing", .administer) {
            request in
            let result = try request.run(SQLOperations.test, request.decode(SQLOperations.Statement.self))
            guard let first = result.rows.first else {
                throw APIError(412, "NOT_MATCH", "SQL Not Match" + (result.message.map { ": \($0)" } ?? ""))
            }
            return HTTPReply(body: Array((result.isForeach ? "[\(result.rows.joined(separator: ","))]" : first).utf8))
        }.with(\.bodyType, SQLOperations.Statement.self),
        .send(
            .post, "/rules_check", "List a statement's errors and warnings", .read, body: SQLOperations.Statement.self
        ) { try $0.run(SQLOperations.check, $1) }
        .with(\.isStrict, true),
    ]

    private static func key(_ id: String) -> ObjectKey { ObjectKey(kind: .rule, name: id) }

    private static func list(_ request: APIRequest) throws -> Listing<JSONValue> {
        let isEnabled = try request.boolean("enable")
        let conditions: [String: (RuleRecord, String) -> Bool] = [
            "from": { $0.from.contains($1) }, "like_id": { $0.id.contains($1) },
            "like_description": { $0.description.contains($1) },
            "like_from": { rule, part in rule.from.contains { $0.contains(part) } },
            "match_from": { rule, topic in rule.from.contains { $0.matches(topic: topic) } },
        ]
        let rules = try request.run(RuleOperations.list, Empty()).rules.filter { rule in
            (isEnabled ?? rule.enable) == rule.enable
                && conditions.allSatisfy { name, holds in request.string(name).map { holds(rule, $0) } ?? true }
        }
        let objects = Dictionary(try request.run(RuleObjectOperations.list, .init(kinds: [.rule])).map { ($0.id, $0) })
        { $1 }
        return try request.page(of: rules.map { info($0, objects[$0.id]) })
    }

    private static func put(
        _ id: String, _ definition: JSONValue, _ mode: RuleObjectOperations.Mode, _ request: APIRequest
    ) throws -> JSONValue {
        let object = try request.run(RuleObjectOperations.put, .init(key: key(id), definition: definition, mode: mode))
        return info(try request.run(RuleOperations.show, Target(id: object.id)), object)
    }

    /// What is written, over what runs. The rule of a short form has no definition of its own.
    private static func info(_ rule: RuleRecord, _ object: ObjectRecord?) -> JSONValue {
        let definition = object?.kind == .rule ? object?.definition.members ?? [:] : [:]
        let running: JSONValue = [
            "name": .string(rule.name), "sql": .string(rule.sql), "description": .string(rule.description),
            "actions": .array(rule.actions.map { .string($0.name) }),
        ]
        var info = running.adding(definition).adding([
            "id": .string(rule.id), "enable": .boolean(rule.enable), "from": .array(rule.from.map(JSONValue.string)),
            "origin": .string(rule.origin), "problems": .array(rule.problems.map(JSONValue.string)),
        ])
        for name in ["created_at", "last_modified_at"] {
            let time = definition["metadata"]?[name]?.integer.flatMap { (0..<1 << 45).contains($0) ? Int64($0) : nil }
            info[name] = time.map { .string(Timestamp.rfc3339(milliseconds: $0)) }
        }
        return info
    }
}

extension RuleRecord {
    /// With EMQX's further names. No row fails because its sink is out of service: it waits.
    var emqxMetrics: [String: Int] {
        metrics.merging([
            "actions.discarded": metrics["actions.dropped"] ?? 0,
            "actions.failed.unknown": metrics["actions.failed"] ?? 0, "actions.failed.out_of_service": 0,
        ]) { $1 }
    }
}
