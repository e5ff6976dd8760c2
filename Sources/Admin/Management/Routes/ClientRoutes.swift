import ConfigSchema
import Control
import JSONTree

/// Clients and their subscriptions, on whichever node they are.
enum ClientRoutes {
    struct Topic: ControlMessage {
        var topic: String
    }

    private typealias Clients = ClientOperations

    static let all = (clients + subscriptions).map { $0.with(\.notFoundCode, "CLIENTID_NOT_FOUND") }

    private static let filters: [Route.Parameter] = [
        "node", .init("clientid", .array), .init("username", .array), "ip_address", "conn_state",
        .init("clean_start", .boolean),
        .init("proto_ver", .integer), "like_clientid", "like_username", "gte_created_at", "lte_created_at",
        "gte_connected_at",
        "lte_connected_at", "fields", "health",
    ]

    private static let clients: [Route] = [
        .get("/clients", "List clients", query: filters + Route.Parameter.paging) { request -> Listing<JSONValue> in
            var window = try request.window()
            let filter = try filter(request)
            if filter.likeClientid != nil || filter.likeUsername != nil { window.countLimit = 0 }
            let page = try request.run(Clients.list, .init(filter: filter, window: window))
            request.noteMissing(page.missingNodes)
            return request.listing(try page.data.map { try json($0, request) }, count: page.count, window)
        },
        .get("/clients_v2", "List clients by cursor", query: filters + ["cursor", .init("limit", .integer)]) {
            request -> Listing<JSONValue> in
            let window = try Window(
                limit: request.window().limit, node: request.node, after: request.cursor([String].self), countLimit: 0)
            let page = try request.run(Clients.list, .init(filter: filter(request), window: window))
            request.noteMissing(page.missingNodes)
            return try request.listing(
                page.data.map { try json($0, request) }, next: page.count > window.limit ? page.data.last?.cursor : nil)
        },
        .get("/clients/{clientid}", "Show a client") {
            try json($0.runAtClient(Clients.show, Target(id: $0["clientid"])), $0)
        },
        .change(.delete, "/clients/{clientid}", "End a client's connection and session") {
            try $0.run(Clients.kick, Target(id: $0["clientid"]))
        },
        .change(.delete, "/clients/{clientid}/authorization/cache", "Drop a client's cached authorization decisions") {
            _ = try $0.runAtClient(ChainOperations.clearClientCache, Target(id: $0["clientid"]))
        },
        .change(
            .post, "/clients/kickout/bulk", "End the sessions of several clients; unknown ones are skipped",
            body: [String].self
        ) { request, ids in
            guard ids.count <= Clients.maxBulk else {
                throw ControlError(.tooLarge, "one request can name at most \(Clients.maxBulk) clients")
            }
            for id in ids {
                do throws(ControlError) { try request.run(Clients.kick, Target(id: id)) } catch {
                    if error.kind != .notFound { throw error }
                }
            }
        },
    ]

    private static let subscriptions: [Route] = [
        .get(
            "/subscriptions", "List subscriptions",
            query: ["node", "clientid", "topic", "match_topic", "share_group", .init("qos", .integer)]
                + Route.Parameter.paging
        ) { request -> Listing<SubscriptionRecord> in
            var window = try request.window()
            let filter = SubscriptionFilter(
                clientid: request.string("clientid"), topic: request.string("topic"),
                matchTopic: request.string("match_topic"),
                shareGroup: request.string("share_group"), qos: try request.integer("qos", in: 0...2))
            if filter.matchTopic != nil { window.countLimit = 0 }
            let page = try request.run(Clients.subscriptions, .init(filter: filter, window: window))
            request.noteMissing(page.missingNodes)
            return request.listing(page.data, count: page.count, window)
        }.with(\.unsupportedParameters, ["durable"]),
        .get("/clients/{clientid}/subscriptions", "List a client's subscriptions") {
            try $0.runAtClient(Clients.subscriptionsOfClient, Target(id: $0["clientid"]))
        },
        .send(
            .post, "/clients/{clientid}/subscribe", "Subscribe a client, which may be offline",
            body: Clients.Subscription.self
        ) {
            try $0.runAtClient(Clients.subscribe, .init(id: $0["clientid"], subscriptions: [$1]))[0]
        },
        .send(
            .post, "/clients/{clientid}/subscribe/bulk", "Subscribe a client to several filters",
            body: [Clients.Subscription].self
        ) {
            try $0.runAtClient(Clients.subscribe, .init(id: $0["clientid"], subscriptions: $1))
        },
        .change(.post, "/clients/{clientid}/unsubscribe", "Unsubscribe a client", body: Topic.self) {
            _ = try $0.runAtClient(Clients.unsubscribe, .init(id: $0["clientid"], topics: [$1.topic]))
        },
        .change(
            .post, "/clients/{clientid}/unsubscribe/bulk", "Unsubscribe a client from several filters",
            body: [Topic].self
        ) {
            _ = try $0.runAtClient(Clients.unsubscribe, .init(id: $0["clientid"], topics: $1.map(\.topic)))
        },
    ]

    private static func filter(_ request: APIRequest) throws(ControlError) -> ClientFilter {
        func time(_ name: String) throws(ControlError) -> Int? {
            try request.value(name, "an RFC 3339 time or milliseconds since 1970") {
                Int($0) ?? Timestamp.nanoseconds($0).map { Int($0 / 1_000_000) }
            }
        }
        let state = try request.value("conn_state", "connected, idle or disconnected") {
            ["connected", "idle", "disconnected"].contains($0) ? $0 : nil
        }
        return try ClientFilter(
            // An idle connection has not sent its CONNECT, so it is not a client.
            clientids: state == "idle" ? [] : request.strings("clientid"),
            likeClientid: request.string("like_clientid"),
            usernames: request.strings("username"),
            likeUsername: request.string("like_username"), ipAddress: request.string("ip_address"),
            connected: state.map { $0 == "connected" },
            cleanStart: request.boolean("clean_start"), protoVer: request.integer("proto_ver", in: 3...5),
            createdSince: time("gte_created_at"),
            createdUntil: time("lte_created_at"), connectedSince: time("gte_connected_at"),
            connectedUntil: time("lte_connected_at"), health: request.healthFilter())
    }

    /// EMQX's members, or those that `fields` names.
    private static func json(_ client: ClientRecord, _ request: APIRequest) throws -> JSONValue {
        func time(_ milliseconds: Int?) -> JSONValue {
            JSONValue(text: milliseconds.map { Timestamp.rfc3339(milliseconds: Int64($0)) })
        }
        let numbers: [String: Int] = [
            "port": client.peername.split(separator: ":").last.flatMap { Int($0) } ?? 0, "proto_ver": client.protoVer,
            "keepalive": client.keepalive,
            "expiry_interval": client.sessionExpiryInterval, "subscriptions_cnt": client.subscriptionsCnt,
            "inflight_cnt": client.inflightCnt,
            "mqueue_len": client.mqueueLen, "mqueue_dropped": client.mqueueDropped,
            "awaiting_rel_cnt": client.awaitingRelCnt,
        ]
        var members: [String: JSONValue] = [
            "node": .string(client.node), "clientid": .string(client.clientid),
            "username": JSONValue(text: client.username),
            "ip_address": .string(client.ipAddress), "listener": JSONValue(text: client.listener),
            "connected": .boolean(client.connected),
            "proto_name": client.protoVer == 3 ? "MQIsdp" : "MQTT", "clean_start": .boolean(client.cleanStart),
            "is_persistent": .boolean(client.sessionExpiryInterval > 0), "is_expired": false,
            "created_at": time(client.createdAt),
            "connected_at": time(client.connectedAt ?? client.lastConnectedAt ?? client.createdAt),
            "client_attrs": .object((client.clientAttrs ?? [:]).mapValues(JSONValue.string)),
            "mountpoint": JSONValue(text: client.mountpoint),
        ]
        members["health"] = try JSONValue(record: client.health ?? .notReported)
        members["refusals"] = try JSONValue(record: client.refusals)
        members["disconnected_at"] = client.disconnectedAt.map(time)
        for (name, value) in [numbers, client.traffic].joined() { members[name] = .integer(value) }
        for (name, limit) in client.limits {
            members[name] = limit == 0 && name != "mqueue_max" ? "infinity" : .integer(limit)
        }
        members["peerport"] = members["port"]
        members["is_bridge"] = .boolean(client.isBridge)
        members["durable"] = .boolean(client.durable)
        guard let fields = request.strings("fields")?.flatMap({ $0.split(separator: ",") }), !fields.contains("all")
        else { return .object(members) }
        return .object(members.filter { fields.contains($0.key[...]) })
    }
}

extension APIRequest {
    fileprivate func runAtClient<Request, Response>(
        _ operation: ControlOperation<Request, Response>, _ request: Request
    ) throws(ControlError) -> Response {
        try plane.run(operation, request, as: caller, atClient: self["clientid"])
    }
}
