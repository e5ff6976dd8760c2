import Access
import Control
import JSONTree

/// The MQTT listeners of all nodes.
enum ListenerRoutes {
    struct ListenerState: ControlMessage {
        var running: Bool
        var currentConnections: Int
        var maxConnections: JSONValue
    }
    struct NodeListener: ControlMessage {
        var node: String
        var status: ListenerState
        /// Nil in a summary by type.
        var bind: String?
        /// The login, the details and the refusals are nil in a summary by type.
        var login: LoginRecord?
        var details: ListenerDetails?
        var refusals: [RefusalRecord]?
    }
    /// Of the nodes that are not unknown.
    struct Refusals: ControlMessage {
        /// By kind.
        var counts: [String: Int]
        var causes: [RefusalRecord]
        /// These nodes did not answer.
        var unknownNodes: [String]

        init(_ nodes: [NodeListener], missing: [String]) {
            causes = nodes.flatMap { $0.refusals ?? [] }.merged
            counts = causes.counts
            unknownNodes = missing.sorted()
        }
    }
    /// Of all nodes.
    struct Login: ControlMessage {
        /// `open` if it is on any node; else `unknown`, `closed` or `required`, in that order.
        var state: String
        /// Null while a node is unknown.
        @Nullable var clientsWithoutLogin: Int?
        /// These nodes did not report whether they require a login.
        var unknownNodes: [String]
    }
    struct Listener: ControlMessage {
        var id: String
        var type: String
        var name: String
        var enable = true
        var bind: String
        var running: Bool
        var status: ListenerState
        var login: Login
        var refusals: Refusals
        var health: Health
        var nodeStatus: [NodeListener]
    }
    struct ListenerType: ControlMessage {
        var type: String
        var enable = true
        var ids: [String]
        var status: ListenerState
        var nodeStatus: [NodeListener]
    }

    static let all: [Route] =
        [
            .get("/listeners", "List the MQTT listeners", query: ["type"]) { request -> [Listener] in
                try listeners(request).filter { (request.string("type") ?? $0.type) == $0.type }
            },
            .get("/listeners_status", "Summarize the listeners by type", handler: types),
            .get("/listeners/{id}", "Show a listener") { request -> Listener in
                guard let listener = try listeners(request).first(where: { $0.id == request["id"] }) else {
                    throw APIError(404, "BAD_LISTENER_ID", "there is no listener \"\(request["id"])\"")
                }
                return listener
            },
        ]
        + NodeOperations.ListenerAction.allCases.map { action in
            Route.raw(
                .post, "/listeners/{id}/\(action)", "\(action.rawValue.capitalized) a listener on all nodes, or on one",
                .administer, query: ["node"]
            ) {
                try $0.broadcast(NodeOperations.changeListener, .init(id: $0["id"], action: action))
                return HTTPReply(body: Array("{}".utf8))
            }.with(\.notFoundCode, "BAD_LISTENER_ID")
        }

    private static func types(_ request: APIRequest) throws -> [ListenerType] {
        try Dictionary(grouping: listeners(request), by: \.type).sorted { $0.key < $1.key }.map { type, listeners in
            let nodes = Dictionary(grouping: listeners.flatMap(\.nodeStatus), by: \.node).sorted { $0.key < $1.key }
            return ListenerType(
                type: type, ids: listeners.map(\.id), status: ListenerState(sum: listeners.map(\.status)),
                nodeStatus: nodes.map { NodeListener(node: $0, status: ListenerState(sum: $1.map(\.status))) })
        }
    }

    private static func listeners(_ request: APIRequest) throws -> [Listener] {
        let found = try request.gather(NodeOperations.listeners, Empty()).flatMap { answer in
            answer.value.map { (node: answer.node, listener: $0) }
        }
        let health = try request.health(of: .listener)
        return Dictionary(grouping: found, by: \.listener.id).sorted { $0.key < $1.key }.map { id, entries in
            let nodes = entries.map {
                NodeListener(
                    node: $0.node,
                    status: .init(
                        running: $0.listener.running, currentConnections: $0.listener.currentConn,
                        maxConnections: $0.listener.maxConns), bind: $0.listener.listenOn, login: $0.listener.login,
                    details: $0.listener.details, refusals: $0.listener.refusals)
            }
            let total = ListenerState(sum: nodes.map(\.status))
            return Listener(
                id: id, type: String(id.prefix { $0 != ":" }), name: String(id.drop { $0 != ":" }.dropFirst()),
                bind: entries[0].listener.listenOn,
                running: total.running, status: total, login: Login(nodes, missing: request.missingNodes ?? []),
                refusals: Refusals(nodes, missing: request.missingNodes ?? []), health: health(id), nodeStatus: nodes)
        }
    }
}

extension ListenerRoutes.Login {
    fileprivate init(_ nodes: [ListenerRoutes.NodeListener], missing: [String]) {
        let known = nodes.compactMap(\.login)
        let unknown = (missing + nodes.filter { $0.login == nil }.map(\.node)).sorted()
        let worst = [ListenerLogin.State.open, .closed].first(where: known.map(\.state).contains) ?? .required
        self.init(
            state: worst == .open || unknown.isEmpty ? worst.rawValue : "unknown",
            clientsWithoutLogin: unknown.isEmpty ? known.reduce(0) { $0 + $1.clientsWithoutLogin } : nil,
            unknownNodes: unknown)
    }
}

extension ListenerRoutes.ListenerState {
    fileprivate init(sum parts: [Self]) {
        let limits = parts.compactMap(\.maxConnections.integer)
        self.init(
            running: parts.allSatisfy(\.running), currentConnections: parts.reduce(0) { $0 + $1.currentConnections },
            maxConnections: limits.count == parts.count ? .integer(limits.reduce(0, &+)) : "infinity")
    }
}
