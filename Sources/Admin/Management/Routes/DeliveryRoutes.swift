import Control
import JSONTree

/// What the sinks do: counters, requests and dead letters. `{id}` is a sink's `type:name`, or a webhook's name.
enum DeliveryRoutes {
    struct Bridge: ControlMessage {
        var type: String
        var name: String
        var enable = true
        var status: String
    }
    struct Skip: ControlMessage {
        /// Nil for all stuck rows.
        var webhookId: String?
    }
    struct Resend: ControlMessage {
        var webhookId: String
    }
    struct Discard: ControlMessage {
        /// Unless this is true, nothing changes and the reply is a preview.
        var confirm: Bool?
    }
    struct DeadLetterChange: ControlMessage {
        var node: String?
        var id: String?
        var sink: String?
        var cause: String?
        var exactCause: String?
        var since: String?
        var until: String?
        /// Only for a replay: per node, the oldest first.
        var limit: Int?
        /// Only for a replay: the action that gets them instead of their own.
        var to: String?
        var dryRun: Bool?
    }

    static let all = metrics + (sinks + requests + discards + deadLetters).map { $0.with(\.isStrict, true) }

    private static let metrics: [Route] =
        [
            .get("/actions/{id}/metrics", "Show a sink's counters", handler: counters),
            .get("/bridges", "List all sinks, in the format of EMQX before 5.4") { request -> [Bridge] in
                let sinks = try request.gather(SinkOperations.list, .init(probes: true)).flatMap(\.value).filter {
                    !$0.draining
                }
                return Dictionary(grouping: sinks, by: \.id).sorted { $0.key < $1.key }.map {
                    Bridge(type: $1[0].type, name: $1[0].name, status: ObjectRoutes.status($1.map(\.status)))
                }
            },
            .get("/bridges/{id}/metrics", "Show a sink's counters", handler: counters),
        ]
        + ["actions", "bridges"].map { root in
            .change(.put, "/\(root)/{id}/metrics/reset", "Reset a sink's counters, except those for Prometheus") {
                try $0.broadcast(SinkOperations.resetCounters, sink($0))
            }
        }

    private static let sinks: [Route] = [
        .get(
            "/sinks", "List the sinks with their state across all nodes, by name",
            query: ["search", "type", "health"] + Route.Parameter.paging
        ) { request -> Listing<SinkSummary> in
            let state = try request.healthFilter()
            let sinks = try summaries(.init(type: request.string("type"), search: request.string("search")), request)
            return try request.page(of: sinks.filter { state == nil || $0.health?.state == state })
        },
        .get("/sinks/{id}", "Show a sink with its state across all nodes") {
            try summaries(.init(id: $0["id"]), $0)[0]
        },
    ]

    private static let requests: [Route] = [
        .get("/actions/{id}/deliveries", "List a webhook's latest requests, newest first", query: ["node"]) {
            request -> Listing<JSONValue> in
            let attempts = try deliveries(request)
            let unknown: JSONValue = ["topic": .null, "clientid": .null, "request": .null]
            return try request.listing(
                attempts.map { unknown.adding(try JSONValue(record: $0).members ?? [:]) }, next: Int?.none)
        },
        .change(.post, "/actions/{id}/pause", "Pause delivery; rows are buffered", query: ["node"]) {
            try $0.broadcast(SinkOperations.pause, .init(id: $0["id"], paused: true))
        },
        .change(.post, "/actions/{id}/resume", "Resume delivery", query: ["node"]) {
            try $0.broadcast(SinkOperations.pause, .init(id: $0["id"], paused: false))
        },
        .change(.post, "/actions/{id}/retry", "Retry at once, ending every back-off", query: ["node"]) {
            try $0.broadcast(SinkOperations.retry, .init(id: $0["id"], isLocal: true))
        },
        .send(
            .post, "/actions/{id}/resend", "Send a logged request's row once more, from the node that logged it",
            body: Resend.self
        ) {
            request, resend -> SinkOperations.TestResult in
            try request.rejectMembers(except: ["webhook_id"])
            return try request.plane.run(
                SinkOperations.resend, .init(id: request["id"], webhookId: resend.webhookId), as: request.caller,
                on: request.node ?? sender(of: resend.webhookId, request))
        }.with(\.parameters, ["node"]),
        .send(.post, "/actions/{id}/skip", "Turn rows that keep failing into dead letters", body: Skip.self) {
            request, skip in
            try request.rejectMembers(except: ["webhook_id"])
            let answers = try request.gather(
                SinkOperations.skip, .init(id: request["id"], webhookId: skip.webhookId, isLocal: true))
            return try request.listing(
                answers.map { try JSONValue(record: $0.value).adding(["node": .string($0.node)]) }, next: Int?.none)
        },
    ]

    private static let discards: [Route] = [
        ("/actions/{id}/discard", "id", "an action's queued rows", DiscardOperations.action),
        ("/clients/{clientid}/discard", "clientid", "a session's queued messages", DiscardOperations.session),
    ].map { path, parameter, backlog, operation in
        .send(.post, path, "Count \(backlog), or with confirm discard them", body: Discard.self) { request, discard in
            try request.rejectMembers(except: ["confirm"])
            return try request.run(operation, .init(id: request[parameter], confirm: discard.confirm == true))
        }
    }

    private static let deadLetters: [Route] = [
        .get(
            "/dead_letters",
            "List dead letters, newest first (administrators only), or count them with group=cause",
            query: [
                "group", "node", "id", "sink", "cause", "exact_cause", "since", "until", "cursor",
                .init("limit", .integer),
            ],
            handler: listDeadLetters),
        .send(.post, "/dead_letters/replay", "Requeue the matching dead letters", body: DeadLetterChange.self) {
            try change(DeadLetterOperations.replay, $1, $0)
        },
        .send(.post, "/dead_letters/purge", "Delete the matching dead letters", body: DeadLetterChange.self) {
            guard $1.limit == nil else { throw ControlError(.rejected, "only a replay takes \"limit\"") }
            guard $1.to == nil else { throw ControlError(.rejected, "only a replay takes \"to\"") }
            return try change(DeadLetterOperations.purge, $1, $0)
        },
    ]

    private static func deliveries(_ request: APIRequest) throws -> [AttemptRecord] {
        AttemptRecord.merging(try request.gather(SinkOperations.deliveries, Target(id: request["id"])))
    }

    /// The node that has logged the latest request with this id.
    private static func sender(of webhookID: String, _ request: APIRequest) throws -> String {
        if let node = try deliveries(request).first(where: { $0.id == webhookID.lowercased() })?.node { return node }
        let unknown = request.missingNodes.map { ", but \($0.joined(separator: ", ")) did not answer" } ?? ""
        throw ControlError(.rejected, "the delivery log has no request with the webhook-id \(webhookID)\(unknown)")
    }

    private static func summaries(_ query: SinkSummary.Query, _ request: APIRequest) throws -> [SinkSummary] {
        var sinks = SinkSummary.merging(try request.gather(SinkOperations.summaries, query).flatMap(\.value))
        let health = try request.health(of: .action, id: sinks.count == 1 ? sinks[0].id : nil)
        for index in sinks.indices { sinks[index].health = health(sinks[index].id) }
        return sinks
    }

    /// EMQX before 5.3 calls the type `http` `webhook`.
    private static func sink(_ request: APIRequest) -> Target {
        Target(id: request["id"].replacing(/^webhook:/, with: "http:"))
    }

    private static func counters(_ request: APIRequest) throws -> NodeMetrics {
        let answers = try request.gather(SinkOperations.show, sink(request))
        return NodeMetrics(
            id: answers[0].value.id, answers.map { .init($0.node, $0.value.emqxMetrics, $0.value.rates) }, request)
    }

    private static func withNodes<Item>(_ answers: [Gathered<[Item]>.Answer]) throws -> [JSONValue] {
        try answers.flatMap { answer in
            try answer.value.map { try JSONValue(record: $0).adding(["node": .string(answer.node)]) }
        }
    }

    private static func listDeadLetters(_ request: APIRequest) throws -> Listing<JSONValue> {
        let limit = try request.integer("limit", in: 1...1000) ?? 100
        var query = DeadLetterQuery(
            id: request.string("id"), sink: request.string("sink"), cause: request.string("cause"),
            exactCause: request.string("exact_cause"),
            since: request.string("since"),
            until: request.string("until"), limit: limit)
        if try request.value("group", "cause", { $0 == "cause" ? true : nil }) == true {
            return try request.listing(withNodes(request.gather(DeadLetterOperations.groups, query)), next: Int?.none)
        }
        try Permission.administer.check(request.caller)
        // By node, the lowest number that has been listed.
        var cursor = try request.cursor([String: UInt64].self) ?? [:]
        query.before = cursor
        var pages = try request.gather(DeadLetterOperations.show, query)
        var letters: [JSONValue] = []
        while letters.count < limit,
            let index = pages.indices.max(by: {
                pages[$0].value.data.last?.at ?? .min < pages[$1].value.data.last?.at ?? .min
            }),
            let letter = pages[index].value.data.popLast()
        {
            letters.append(try JSONValue(record: letter).adding(["node": .string(pages[index].node)]))
            cursor[pages[index].node] = letter.number
            pages[index].value.count -= 1
        }
        return try request.listing(letters, next: pages.contains { $0.value.count > 0 } ? cursor : nil)
    }

    /// One entry per node.
    private static func change<Response>(
        _ operation: ControlOperation<DeadLetterQuery, Response>, _ change: DeadLetterChange, _ request: APIRequest
    ) throws -> Listing<JSONValue> {
        try request.rejectMembers(except: [
            "node", "id", "sink", "cause", "exact_cause", "since", "until", "limit", "to", "dry_run",
        ])
        guard change.node != nil || !DeadLetterQuery(id: change.id).hasLocalNumber || request.plane.members.count == 1
        else {
            throw ControlError(.rejected, "each node numbers its own dead letters\nNext: add \"node\"")
        }
        var query = DeadLetterQuery(
            id: change.id, sink: change.sink, cause: change.cause, exactCause: change.exactCause, since: change.since,
            until: change.until, limit: change.limit,
            dryRun: change.dryRun)
        query.to = change.to
        let results = try request.gather(operation, query, on: change.node).map {
            try JSONValue(record: $0.value).adding(["node": .string($0.node)])
        }
        return try request.listing(results, next: Int?.none)
    }
}

extension SinkRecord {
    /// EMQX counts an action's rows as `matched`, too.
    var emqxMetrics: [String: Int] { metrics.merging(["matched": metrics["received"] ?? 0]) { $1 } }
}
