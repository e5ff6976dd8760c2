import Access
import Control

/// One method on one path. The router and the OpenAPI document both read these.
struct Route: Sendable {
    struct Parameter: Sendable, ExpressibleByStringLiteral {
        enum Kind: String { case string, integer, boolean, array }

        let name: String
        let kind: Kind

        init(_ name: String, _ kind: Kind) { (self.name, self.kind) = (name, kind) }
        init(stringLiteral name: String) { self.init(name, .string) }

        static let paging = [Parameter("page", .integer), Parameter("limit", .integer)]
    }

    enum Method: String { case get = "GET", post = "POST", put = "PUT", delete = "DELETE" }

    let method: Method
    /// With `{name}` for a segment; a final `{topic}` or `{who}` takes the rest of the path, because proxies decode `%2F`.
    var path: String
    let summary: String
    let permission: Permission
    var parameters: [Parameter] = []
    var bodyType: (any ControlMessage.Type)?
    /// Nil for a response that is empty or not JSON.
    var replyType: (any ControlMessage.Type)?
    /// The statuses that are not errors.
    var statuses = [200]
    var contentType = "application/json"
    var maxBodyBytes = 1 << 20
    /// Sluice's own routes reject unknown query parameters; EMQX's ignore them.
    var isStrict = false
    /// EMQX's query parameters that the route cannot obey. They are rejected, so that no filter is ignored.
    var unsupportedParameters: [String] = []
    /// Where EMQX departs from the usual code or status.
    var notFoundCode = ControlError.Kind.notFound.rawValue
    var duplicateStatus = 409
    var handler: @Sendable (APIRequest) throws -> HTTPReply

    func with<Value>(_ property: WritableKeyPath<Route, Value>, _ value: Value) -> Route {
        var route = self
        route[keyPath: property] = value
        return route
    }

    /// Adds a header with the number of queued rows that the request's change of the rules affects.
    var countingAffectedRows: Route {
        guard method != .get else { return self }
        return with(\.handler) { [handler] request in
            var (reply, rows) = try request.plane.countingAffectedRows { try handler(request) }
            if rows > 0 { reply.headers["sluice-affected-rows"] = "\(rows)" }
            return reply
        }
    }

    /// Adds the request's warnings as a header, since its response has no body.
    var reportingWarnings: Route {
        reportingWarning { request in
            let parts: [String] = [request.note, request.warnings.first.map { "a rule \($0.advice)" }].compactMap { $0 }
            return parts.isEmpty ? nil : parts.joined(separator: "; ")
        }
    }

    /// - Parameter warning: called after a request has succeeded.
    func reportingWarning(_ warning: @escaping @Sendable (APIRequest) throws -> String?) -> Route {
        with(\.handler) { [handler] request in
            var reply = try handler(request)
            reply.headers["sluice-warning"] = try warning(request)?.escaped
            return reply
        }
    }
}

extension Route {
    static let base = "/api/v5"

    /// A route that writes its own response.
    static func raw(
        _ method: Method, _ path: String, _ summary: String, _ permission: Permission, query: [Parameter] = [],
        handler: @escaping @Sendable (APIRequest) throws -> HTTPReply
    ) -> Route {
        Route(
            method: method, path: base + path, summary: summary, permission: permission, parameters: query,
            handler: handler)
    }

    static func get<Reply: ControlMessage>(
        _ path: String, _ summary: String, _ permission: Permission = .read, query: [Parameter] = [],
        handler: @escaping @Sendable (APIRequest) throws -> Reply
    ) -> Route {
        raw(.get, path, summary, permission, query: query) { HTTPReply(body: try ControlJSON.encode(handler($0))) }
            .with(\.replyType, Reply.self)
    }

    /// A route with a JSON body and a JSON response.
    static func send<Body: ControlMessage, Reply: ControlMessage>(
        _ method: Method, _ path: String, _ summary: String, _ permission: Permission = .administer, status: Int = 200,
        body: Body.Type, handler: @escaping @Sendable (APIRequest, Body) throws -> Reply
    ) -> Route {
        raw(method, path, summary, permission) {
            HTTPReply(status: status, body: try ControlJSON.encode(handler($0, $0.decode(Body.self))))
        }
        .with(\.bodyType, Body.self).with(\.replyType, Reply.self).with(\.statuses, [status])
    }

    /// A change that answers 204.
    static func change(
        _ method: Method, _ path: String, _ summary: String, _ permission: Permission = .administer,
        query: [Parameter] = [],
        handler: @escaping @Sendable (APIRequest) throws -> Void
    ) -> Route {
        raw(method, path, summary, permission, query: query) {
            try handler($0)
            return HTTPReply(status: 204)
        }.with(\.statuses, [204])
    }

    static func change<Body: ControlMessage>(
        _ method: Method, _ path: String, _ summary: String, _ permission: Permission = .administer, body: Body.Type,
        handler: @escaping @Sendable (APIRequest, Body) throws -> Void
    ) -> Route {
        change(method, path, summary, permission) { try handler($0, $0.decode(Body.self)) }.with(\.bodyType, Body.self)
    }
}

/// All routes, by the heading that they have in the reference.
enum RouteTable {
    static let groups: [(name: String, routes: [Route])] = [
        ("Accounts", AccountRoutes.all), ("Nodes", NodeRoutes.all), ("Cluster", ClusterRoutes.all),
        ("Metrics", MetricRoutes.all + TopicMetricRoutes.all),
        ("Clients", ClientRoutes.all), ("Messages", MessageRoutes.all),
        ("Authentication", ChainRoutes.authenticators + UserRoutes.all),
        ("Authorization", (ChainRoutes.sources + AccessRuleRoutes.all).map(\.reportingWarnings)),
        ("Bans", BanRoutes.all),
        ("Rules", RuleRoutes.all), ("Transformations", TransformationRoutes.all), ("Secrets", SecretRoutes.all),
        ("Connectors, actions, sources and webhooks", ObjectRoutes.all + BridgeRoutes.all),
        ("Deliveries", DeliveryRoutes.all),
        ("Archive", ArchiveRoutes.all), ("Operations", OperationRoutes.all),
    ]
}
