import Archive
import Control
import JSONTree

/// The archive, traces and replays.
enum ArchiveRoutes {
    /// For the OpenAPI document: the rows are copied into the response as they are.
    struct Rows: ControlMessage {
        var data: [JSONValue]
        var meta: Meta
    }
    struct Meta: ControlMessage {
        var hasnext: Bool
        var cursor: String?
        var statistics: ArchivePage.Statistics
        var damage: [String]
        var warnings: [String]
        var missingNodes: [String]
    }

    private static let filters = [
        "archive", "since", "until", "client", "topic", "events", "id", "where", "select", "limit", "cursor", "follow",
        "text", "order",
    ]

    static let all: [Route] = [
        .raw(.post, "/archive/query", "Search the archives of all nodes, the oldest or the newest row first", .read) {
            request in
            try request.rejectMembers(except: filters)
            return try rows(request.decode(ArchiveQuery.self), request)
        }.with(\.bodyType, ArchiveQuery.self).with(\.replyType, Rows.self),
        .get("/archive/files", "List the archives' files", query: ["archive", "node"] + Route.Parameter.paging) {
            try $0.page(of: $0.gather(ArchiveOperations.files, .init(archive: $0.string("archive"))).flatMap(\.value))
        },
        .change(.post, "/archive/rotate", "Finish the open files", query: ["archive", "node"]) {
            try $0.broadcast(ArchiveOperations.rotate, .init(archive: $0.string("archive")))
        },
        .send(
            .post, "/archive/replay", "Start a replay to a topic, an action or a rule", status: 202,
            body: ReplayRequest.self
        ) { request, replay -> JobRecord in
            try request.rejectMembers(except: [
                "query", "to_topic", "to_action", "to_rule", "speed", "rate", "limit", "keep_retain", "through_rules",
                "allow_partial", "dry_run",
            ])
            try request.rejectMembers(of: "query", except: filters.filter { $0 != "limit" })
            return try request.run(ReplayOperations.start, replay)
        },
        .get("/jobs/{id}", "Show a replay's progress") {
            try $0.gather(ReplayOperations.show, Target(id: $0["id"]))[0].value
        },
        .change(.delete, "/jobs/{id}", "Cancel a replay") {
            _ = try $0.gather(ReplayOperations.cancel, Target(id: $0["id"]))
        },
        .get("/messages/{id}", "Tell what happened to a message") {
            try $0.run(TraceOperations.message, Target(id: $0["id"]))
        },
        .raw(
            .get, "/clients/{clientid}/timeline", "List a client's archived events, also after it has gone", .read,
            query: ["since", "until", "cursor", "order", .init("event", .array), .init("limit", .integer)]
        ) { request in
            var query = ArchiveQuery()
            (query.client, query.since, query.until) = (
                request["clientid"], request.string("since"), request.string("until")
            )
            (query.cursor, query.events, query.limit) = (
                request.string("cursor"), request.strings("event"),
                try request.integer("limit", in: 1...Window.maxLimit)
            )
            query.order = try request.value("order", "oldest or newest", ArchiveOrder.init)
            return try rows(query, request)
        }.with(\.replyType, Rows.self),
    ].map { (route: Route) in route.with(\.isStrict, true) }

    private static func rows(_ query: ArchiveQuery, _ request: APIRequest) throws -> HTTPReply {
        let result = try request.run(ArchiveOperations.query, query)
        request.noteMissing(result.missingNodes)
        let meta = Meta(
            hasnext: result.cursor != nil, cursor: result.cursor, statistics: result.statistics, damage: result.damage,
            warnings: result.warnings,
            missingNodes: result.missingNodes)
        var body = Array("{\"data\":[\(result.rows.joined(separator: ","))],\"meta\":".utf8)
        body += try ControlJSON.encode(meta)
        return HTTPReply(body: body + [UInt8(ascii: "}")])
    }
}
