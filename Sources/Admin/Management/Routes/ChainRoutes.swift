import Access
import Control
import JSONTree

/// The authenticators and the authorization sources. A body has the keys of an entry in `sluice.yaml`.
enum ChainRoutes {
    struct Sources: ControlMessage {
        var sources: [JSONValue]
    }
    struct Position: ControlMessage {
        var position: String
    }
    struct AuthenticatorName: ControlMessage {
        var id: String
    }
    struct SourceName: ControlMessage {
        var type: String
    }

    private typealias Chains = ChainOperations

    static let authenticators: [Route] = [
        .get("/authentication", "List the authenticators") { try $0.run(Chains.list, .init(.authentication)) },
        .send(.post, "/authentication", "Create an authenticator at the end of the chain", body: JSONValue.self) {
            try $0.run(Chains.put, .init(.init(.authentication), definition: $1))
        },
        .get("/authentication/{id}", "Show an authenticator") { try $0.run(Chains.list, authenticator($0))[0] },
        .change(.put, "/authentication/{id}", "Replace an authenticator", body: JSONValue.self) {
            try $0.run(Chains.put, .init(authenticator($0), definition: $1))
        },
        .change(
            .delete, "/authentication/{id}",
            "Delete an authenticator; built-in users are kept without dashboard.delete_built_in_data"
        ) {
            try $0.run(Chains.delete, authenticator($0))
        },
        .change(
            .put, "/authentication/{id}/position/{position}",
            "Move an authenticator: front, rear, before:ID or after:ID"
        ) {
            try $0.run(Chains.move, .init(authenticator($0), position: $0["position"]))
        },
        .change(.put, "/authentication/order", "Order the authenticators", body: [AuthenticatorName].self) {
            try $0.run(Chains.move, .init(.init(.authentication), order: $1.map(\.id)))
        },
        .get("/authentication/{id}/status", "Show an authenticator's counters") {
            try status($0, id: $0["id"], of: \.authentication, names: ("success", "failed"))
        },
        .send(
            .post, "/authentication/check", "Show whether this node accepts a login, and which authenticator decides",
            body: LoginCheck.Request.self
        ) { request, login -> LoginCheck.Result in
            try request.rejectMembers(except: ["clientid", "username", "password", "peerhost", "listener", "draft"])
            return try request.run(LoginCheck.check, login)
        }.with(\.isStrict, true),
        .get("/access_forms", "Describe the keys of each type of authenticator and authorization source") { _ in
            ChainForms.all
        },
    ]

    static let sources: [Route] = [
        .get("/authorization/sources", "List the authorization sources") {
            Sources(sources: try $0.run(Chains.list, .init(.authorization)))
        },
        .change(.post, "/authorization/sources", "Create a source at the front of the chain", body: JSONValue.self) {
            try putSource(.init(.authorization), $1, $0)
        }.with(\.duplicateStatus, 400),
        .get("/authorization/sources/{type}", "Show a source") { try $0.run(Chains.list, source($0))[0] },
        .change(.put, "/authorization/sources/{type}", "Replace a source", body: JSONValue.self) {
            try putSource(source($0), $1, $0)
        },
        .change(
            .delete, "/authorization/sources/{type}",
            "Delete a source; built-in rules are kept without dashboard.delete_built_in_data"
        ) {
            try $0.run(Chains.delete, source($0))
        },
        .change(
            .post, "/authorization/sources/{type}/move", "Move a source: front, rear, before:TYPE or after:TYPE",
            body: Position.self
        ) {
            try $0.run(Chains.move, .init(source($0), position: $1.position))
        },
        .change(.put, "/authorization/sources/order", "Order the sources", body: [SourceName].self) {
            try $0.run(Chains.move, .init(.init(.authorization), order: $1.map(\.type)))
        },
        .get("/authorization/sources/{type}/status", "Show a source's counters") {
            try status($0, id: $0["type"], of: \.authorization, names: ("allow", "deny"))
        },
        .get(
            "/authorization/warnings", "List the rules that trust a name that no login binds",
            query: Route.Parameter.paging
        ) { request -> Listing<IdentityWarning> in
            try request.page(of: request.run(AccessOperations.warnings, Empty()))
        }.with(\.isStrict, true),
        .get("/authorization/settings", "Show no_match, deny_action and cache") {
            try $0.run(Chains.settings, Empty())
        },
        .send(
            .put, "/authorization/settings", "Change no_match, deny_action and cache for all nodes",
            body: JSONValue.self
        ) {
            try $0.run(Chains.changeSettings, $1)
        },
        .send(
            .post, "/authorization/check", "Show whether a client may publish or subscribe, and which rule decides",
            body: AccessCheck.Request.self
        ) { request, check -> AccessCheck.Result in
            try request.rejectMembers(except: ["clientid", "username", "peerhost", "action", "topic", "qos", "retain"])
            return try request.run(AccessCheck.check, check)
        }.with(\.isStrict, true),
        .change(.delete, "/authorization/cache", "Drop all cached decisions") {
            try $0.broadcast(Chains.clearCache, Empty())
        },
    ]

    private static func authenticator(_ request: APIRequest) -> Chains.Selection {
        .init(.authentication, id: request["id"])
    }
    private static func source(_ request: APIRequest) -> Chains.Selection { .init(.authorization, id: request["type"]) }

    private static func putSource(_ source: Chains.Selection, _ definition: JSONValue, _ request: APIRequest) throws {
        let type = try request.run(Chains.put, .init(source, definition: definition))["type"]?.string
        request.warnings = try request.run(AccessOperations.warnings, Empty()).filter { $0.source == type }
    }

    /// The counters of an authenticator or an authorization source.
    private static func status(
        _ request: APIRequest, id: String, of chain: KeyPath<MetricOperations.Deciders, [DeciderRecord]>,
        names: (allowed: String, denied: String)
    ) throws -> NodeMetrics {
        let found = try request.gather(MetricOperations.deciders, Empty()).compactMap { answer in
            answer.value[keyPath: chain].first { $0.id == id }.map { (node: answer.node, record: $0) }
        }
        guard !found.isEmpty else { throw ControlError(.notFound, "no node has \"\(id)\" enabled") }
        let nodes = found.map { node, record in
            let total = record.allowed + record.denied + record.unmatched
            return NodeMetrics.Node(
                node,
                [
                    "total": total, names.allowed: record.allowed, names.denied: record.denied,
                    "nomatch": record.unmatched,
                ], record.rates)
        }
        var metrics = NodeMetrics(id: id, nodes, request)
        metrics.status = ObjectRoutes.status(found.map { $0.record.problem == nil ? "connected" : "disconnected" })
        return metrics
    }
}
