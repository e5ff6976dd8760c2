import Buffers
import ConfigSchema
import Control
import History
import JSONTree
import RuleFiles

enum RuleRoutes {
    /// For the OpenAPI document. A rule may have all keys of the rule files.
    struct Definition: ControlMessage {
        var id: String?
        var name: String?
        var sql: String?
        var version: Int?
        var actions: [JSONValue]?
        var enable: Bool?
        var description: String?
    }

    /// Members of responses that clients send back.
    private static let derived = [
        "id", "from", "origin", "problems", "created_at", "last_modified_at", "kind", "object_name", "sinks",
        "revision", "metrics", "rate", "last_error", "state_kind", "health", "warnings", "last_unusable",
    ]

    static let all = rules.map(\.countingAffectedRows) + trials + editing.map { $0.with(\.isStrict, true) }

    private static let rules: [Route] = [
        .get(
            "/rules", "List the rules",
            query: [
                .init("enable", .boolean), "from", "like_id", "like_from", "match_from", "like_description",
                .init("action", .array), .init("source", .array), "search", "health",
                .init("metrics", .boolean),
            ]
                + Route.Parameter.paging, handler: list),
        .send(.post, "/rules", "Create a rule", status: 201, body: JSONValue.self) { request, body -> JSONValue in
            let id = body["id"]?.string ?? String(UInt32.random(in: 0x1000_0000 ... .max), radix: 16)
            return try put(id, body.removing(derived), .create, request)
        }.with(\.duplicateStatus, 400).with(\.bodyType, Definition.self),
        .get("/rules/{id}", "Show a rule", handler: show),
        .send(.put, "/rules/{id}", "Change the given members of a rule, or create it", body: JSONValue.self) {
            try put($0["id"], $1.removing(derived), .merge, $0, revision: $0.string("revision"))
        }
        .with(\.bodyType, Definition.self).with(\.parameters, ["revision"]),
        .change(.delete, "/rules/{id}", "Delete a rule") {
            try $0.run(RuleObjectOperations.delete, .init(key: key($0["id"])))
        },
        .change(.put, "/rules/{id}/metrics/reset", "Reset a rule's counters, except those for Prometheus") {
            try $0.broadcast(RuleOperations.resetCounters, Target(id: $0["id"]))
        },
        .get(
            "/rules/{id}/state", "Show a stateful rule's keys, windows and alarms",
            query: ["key", .init("limit", .integer)]
        ) {
            try $0.run(
                RuleStateOperations.show,
                .init(
                    id: $0["id"], key: $0.string("key"), limit: $0.integer("limit", in: 0...RuleStateOperations.maxKeys)
                ))
        },
        // The key is not a part of the path, because it may be empty or "..".
        .change(.delete, "/rules/{id}/state", "Make a stateful rule forget one key", query: ["key"]) { request in
            guard let key = request.string("key") else {
                throw ControlError(.invalid, "the parameter \"key\" is required; GET on this path lists the keys")
            }
            try request.run(ForgetKeyOperations.forget, .init(id: request["id"], key: key))
        }.with(\.isStrict, true),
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

    private static let editing: [Route] = [
        .get("/rule_action_types", "List the types of actions, for forms") { _ in RuleForms.types },
        .get("/rule_events", "List the events with their columns and an example") { _ in SQLVocabulary.events },
        .get("/rule_forms", "List the keys of actions, connectors, webhooks and archives, for forms") { _ in
            RuleForms.all
        },
        .get("/rule_functions", "List the SQL functions") { _ in SQLVocabulary.functions },
        .send(
            .post, "/preview", "Show what a draft of a rule or webhook would do with one event or a sequence",
            body: PreviewOperations.Draft.self
        ) { request, draft -> PreviewOperations.Preview in
            try request.rejectMembers(except: ["kind", "name", "definition", "context", "later"])
            var draft = draft
            draft.definition = draft.definition.removing(draft.kind == .rule ? derived : ObjectRoutes.derived)
            return try request.run(PreviewOperations.preview, draft)
        },
        .send(
            .post, "/rules_try_archive", "Evaluate a statement for the newest archived events",
            body: ArchiveTrial.Request.self
        ) { request, trial -> ArchiveTrial.Summary in
            try request.rejectMembers(except: ["sql", "version", "id", "limit"])
            let summary = try request.run(ArchiveTrial.run, trial)
            request.noteMissing(summary.missingNodes)
            return summary
        },
    ]

    private static func key(_ id: String) -> ObjectKey { ObjectKey(kind: .rule, name: id) }

    private static func list(_ request: APIRequest) throws -> Listing<JSONValue> {
        let isEnabled = try request.boolean("enable")
        let conditions: [String: (RuleRecord, String) -> Bool] = [
            "from": { $0.from.contains($1) }, "like_id": { $0.id.hasSubstring($1) },
            "like_description": { $0.description.hasSubstring($1) },
            "like_from": { rule, part in rule.from.contains { $0.hasSubstring(part) } },
            "match_from": { rule, topic in rule.from.contains { $0.matches(topic: topic) } },
            "search": { $0.matches(search: $1) },
        ]
        // EMQX's older name of the type, and the topics by which rules read a source.
        let actions = request.strings("action")?.map {
            $0.hasPrefix("webhook:") ? "http" + $0.dropFirst("webhook".count) : $0
        }
        let sources = request.strings("source")?.map { "$bridges/\($0)" }
        let (state, health) = (try request.healthFilter(), try request.health(of: .rule))
        let all = try request.run(RuleOperations.list, Empty()).rules
        let rules = all.filter { state == nil || health($0.id).state == state }.filter { rule in
            (isEnabled ?? rule.enable) == rule.enable && actions?.contains(where: rule.sinks.contains) != false
                && sources?.contains(where: rule.from.contains) != false
                && conditions.allSatisfy { name, holds in request.string(name).map { holds(rule, $0) } ?? true }
        }
        let window = try request.window()
        let page = Array(rules.dropFirst(window.offset).prefix(window.limit))
        var items = try zip(described(page, request), page).map { item, rule in
            item.adding(["health": try JSONValue(record: health(rule.id))])
        }
        if try request.boolean("metrics") == true {
            let answers = try request.gather(RuleOperations.counters, .init(ids: page.map(\.id)))
            let counters = Dictionary(grouping: answers.flatMap(\.value), by: \.id)
            items = zip(items, page).map { $0.adding(sum(counters[$1.id] ?? [])) }
        }
        return request.listing(items, count: rules.count, window)
    }

    private static func sum(_ nodes: [RuleOperations.Counters]) -> [String: JSONValue] {
        let metrics = nodes.reduce(into: [String: Int]()) { $0.merge($1.metrics, uniquingKeysWith: +) }
        return [
            "metrics": .object(metrics.mapValues(JSONValue.integer)), "rate": .number(nodes.reduce(0) { $0 + $1.rate }),
        ]
    }

    private static func show(_ request: APIRequest) throws -> JSONValue {
        let rule = try request.run(RuleOperations.show, Target(id: request["id"]))
        let parts = try request.gather(RuleOperations.show, Target(id: rule.id)).map(\.value)
        let all = rule.withCounters(of: parts, missingNodes: [])
        let health = try JSONValue(record: request.health(of: .rule, id: rule.id)(rule.id))
        return try described([rule], request)[0].adding([
            "last_error": try all.lastError.map { try JSONValue(record: $0) } ?? .null,
            "last_unusable": try all.lastUnusable.map { try JSONValue(record: $0) } ?? .null, "health": health,
        ])
    }

    private static func described(_ rules: [RuleRecord], _ request: APIRequest) throws -> [JSONValue] {
        let query = RuleObjectOperations.Query(kinds: [.rule, .webhook, .archive], rules: rules.map(\.id))
        let objects = Dictionary(try request.run(RuleObjectOperations.list, query).map { ($0.id, $0) }) { $1 }
        return rules.map { info($0, objects[$0.id]) }
    }

    private static func put(
        _ id: String, _ definition: JSONValue, _ mode: RuleObjectOperations.Mode, _ request: APIRequest,
        revision: String? = nil
    ) throws -> JSONValue {
        let object = try request.run(
            RuleObjectOperations.put, .init(key: key(id), definition: definition, mode: mode, revision: revision))
        try SourceRoutes.awaitSubscriptions(ofRule: object.id, request)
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
            "kind": .string((object?.kind ?? .rule).rawValue), "object_name": .string(object?.name ?? rule.id),
            "sinks": .array(rule.sinks.map(JSONValue.string)), "revision": .string(object?.revision ?? ""),
        ])
        info["version"] = object?.version.map(JSONValue.integer)
        info["warnings"] = rule.warnings.map { .array($0.map(JSONValue.string)) }
        info["state_kind"] = rule.stateKind.map(JSONValue.string)
        for name in ["created_at", "last_modified_at"] {
            let time = definition["metadata"]?[name]?.integer.flatMap { (0..<1 << 45).contains($0) ? Int64($0) : nil }
            info[name] = time.map { .string(Timestamp.rfc3339(milliseconds: $0)) }
        }
        return info
    }
}

extension RuleRecord {
    /// Whether the text is a part of what a list shows of the rule, in any case, or a topic that its FROM takes.
    fileprivate func matches(search text: String) -> Bool {
        let part = Array(text.lowercased().utf8)
        let texts = [id, description] + from + actions.map(\.name) + sinks
        return part.isEmpty || texts.contains { $0.lowercased().utf8.firstRange(of: part) != nil }
            || from.contains { $0.matches(topic: text) }
    }

    /// With EMQX's further names. No row fails because its sink is out of service: it waits.
    var emqxMetrics: [String: Int] {
        metrics.merging([
            "actions.discarded": metrics["actions.dropped"] ?? 0,
            "actions.failed.unknown": metrics["actions.failed"] ?? 0, "actions.failed.out_of_service": 0,
        ]) { $1 }
    }
}
