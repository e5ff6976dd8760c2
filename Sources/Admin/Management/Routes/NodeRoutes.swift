import Control
import FoundationEssentials
import JSONTree

/// Status, nodes, settings, alarms and the audit log.
enum NodeRoutes {
    /// A stopped node has only its name, status and edition.
    struct Node: ControlMessage {
        var node: String
        var nodeStatus: String
        var edition = "Opensource"
        var role: String?
        var version: String?
        var uptime: Int?
        var connections: Int?
        var liveConnections: Int?
        var clusterSessions: Int?
        var load1: Double?
        var load5: Double?
        var load15: Double?
        var maxFds: Int?
        var memoryTotal: String?
        var memoryUsed: String?
    }
    struct AlarmName: ControlMessage {
        var name: String
    }

    static let all = status + nodes + ListenerRoutes.all + settings + alarms

    private static let settings: [Route] = [
        .get("/configs/global_zone", "Show the keys of mqtt and flapping_detect") {
            try $0.run(ZoneSettings.show, Empty())
        },
        Route.send(
            .put, "/configs/global_zone", "Change keys of mqtt and flapping_detect for all nodes", body: JSONValue.self
        ) { request, zone -> JSONValue in
            do throws(ControlError) { return try request.run(ZoneSettings.change, zone) } catch {
                guard error.kind == .rejected else { throw error }
                throw APIError(400, "UPDATE_FAILED", error.message)
            }
        }.reportingWarning { request in
            let keys = ZoneSettings.tuningKeys(of: try request.decode(JSONValue.self))
            return keys.isEmpty ? nil : "these keys have no effect: \(keys.joined(separator: ", ").prefix(1000))"
        },
    ]

    private static let status: [Route] = [
        statusRoute.with(\.path, "/status"), statusRoute,
        .get("/health_summary", "Count the rules, actions, listeners and subscribers in each state of health") {
            try $0.run(HealthOperations.summary, Empty())
        },
        .get("/queues", "List the large queues, with the time until each is full") {
            try $0.run(QueueOperations.list, Empty())
        },
        .raw(.get, "/load_rebalance/availability_check", "200 if the node accepts clients, otherwise 503", .anyone) {
            ProbePages.readiness($0.plane)
        }.with(\.contentType, "text/plain"),
    ]

    private static let statusRoute = Route.raw(
        .get, "/status", "Whether the node is running; format=json for JSON", .anyone, query: ["format"]
    ) { request in
        guard request.string("format") == "json" else { return ProbePages.status(request.plane) }
        let status = [
            "node_name": request.plane.nodeName, "rel_vsn": "v" + request.plane.version, "broker_status": "started",
            "app_status": "running",
        ]
        return HTTPReply(body: try ControlJSON.encode(status))
    }.with(\.contentType, "text/plain")

    private static let nodes: [Route] = [
        Route.get("/overview", "Show the cluster's state, rates, backlog, alarms and nodes at once") {
            request -> Overview in
            let overview = try OverviewOperations.overview(request.plane, as: request.caller)
            request.noteMissing(overview.missingNodes)
            return overview
        }.with(\.isStrict, true),
        .get("/nodes", "List the nodes") { request -> [Node] in
            let running = try nodes(request)
            return (running + (request.missingNodes ?? []).map { Node(node: $0, nodeStatus: "stopped") }).sorted {
                $0.node < $1.node
            }
        },
        .get("/nodes/{node}", "Show a node") { try nodes($0)[0] },
        .get(
            "/audit", "List the latest changes, newest first", .administer,
            query: ["node", .init("limit", .integer)]
        ) { request -> Listing<AuditEntry> in
            let limit = try request.integer("limit", in: 1...Window.maxLimit) ?? 100
            let entries = try request.gather(NodeOperations.audit, .init(limit: limit)).flatMap(\.value)
            return try request.listing(
                Array(entries.sorted { $0.time < $1.time }.reversed().prefix(limit)), next: Int?.none)
        }.with(\.isStrict, true),
    ]

    private static let alarms: [Route] = [
        .get(
            "/alarms", "List the active alarms, or with activated=false the deactivated ones",
            query: [.init("activated", .boolean)] + Route.Parameter.paging
        ) {
            try $0.page(
                of: $0.gather(AlarmOperations.list, .init(activated: $0.boolean("activated") ?? true)).flatMap(\.value))
        },
        .change(.delete, "/alarms", "Delete the deactivated alarms") {
            try $0.broadcast(AlarmOperations.clearHistory, Empty())
        },
        .change(.post, "/alarms/force_deactivate", "Deactivate an alarm on all nodes", body: AlarmName.self) {
            try $0.broadcast(AlarmOperations.deactivate, Target(id: $1.name))
        },
    ]

    private static func nodes(_ request: APIRequest) throws -> [Node] {
        func size(_ bytes: Int?) -> String? { bytes.map { (Double($0) / 1_048_576).fixedPoint(2) + "M" } }
        let infos = try request.gather(NodeOperations.info, Empty()).map(\.value)
        let sessions = infos.reduce(0) { $0 + $1.sessions }
        return infos.map { info in
            let load = info.host.loadAverages
            return Node(
                node: info.node, nodeStatus: "running", role: info.role, version: info.version, uptime: info.uptimeMs,
                connections: info.sessions,
                liveConnections: info.connections, clusterSessions: request.node == nil ? sessions : nil,
                load1: load.first, load5: load.dropFirst().first, load15: load.last,
                maxFds: info.host.maxFiles, memoryTotal: size(info.host.totalMemory),
                memoryUsed: size(info.host.residentMemory))
        }
    }
}
