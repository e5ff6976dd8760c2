import Control

/// The authenticators, which are read-only, and the built-in users.
enum AuthenticationRoutes {
    struct Authenticator: ControlMessage {
        var id: String
        var mechanism: String
        var backend: String?
        var enable = true
    }
    struct NewUser: ControlMessage {
        var userId: String
        var password: String
        var isSuperuser: Bool?
    }
    struct UserChange: ControlMessage {
        var password: String?
        var isSuperuser: Bool?
    }

    private typealias User = AccessOperations.User

    static let all: [Route] = [
        .get("/authentication", "List the authenticators", handler: authenticators),
        .get("/authentication/{id}", "Show an authenticator") { request -> Authenticator in
            guard let found = try authenticators(request).first(where: { $0.id == request["id"] }) else {
                throw notFound(request["id"])
            }
            return found
        },
        .get("/authentication/{id}/status", "Show an authenticator's counters") {
            try status($0, id: $0["id"], of: \.authentication, names: ("success", "failed"))
        },
        .get(
            "/authentication/{id}/users", "List the built-in users",
            query: ["like_user_id", .init("is_superuser", .boolean)] + Route.Parameter.paging
        ) { request -> Listing<User> in
            let (part, isSuperuser) = (request.string("like_user_id"), try request.boolean("is_superuser"))
            return try request.page(
                of: users(request).filter {
                    part.map($0.userId.contains) ?? true && (isSuperuser ?? $0.isSuperuser) == $0.isSuperuser
                })
        },
        .send(.post, "/authentication/{id}/users", "Create a built-in user", status: 201, body: NewUser.self) {
            request, new -> User in
            try request.run(
                AccessOperations.addUser,
                .init(userId: new.userId, password: new.password, isSuperuser: new.isSuperuser, scram: isScram(request))
            )
            return try user(new.userId, request)
        },
        .get("/authentication/{id}/users/{user_id}", "Show a built-in user") { try user($0["user_id"], $0) },
        .send(.put, "/authentication/{id}/users/{user_id}", "Change a built-in user", body: UserChange.self) {
            request, change -> User in
            try request.run(
                AccessOperations.updateUser,
                .init(
                    userId: request["user_id"], password: change.password, isSuperuser: change.isSuperuser,
                    scram: isScram(request)))
            return try user(request["user_id"], request)
        },
        .change(.delete, "/authentication/{id}/users/{user_id}", "Delete a built-in user and end their sessions") {
            request in
            _ = try isScram(request)
            try request.run(AccessOperations.removeUser, Target(id: request["user_id"]))
        },
    ]

    /// The counters of an authenticator or an authorization source.
    static func status(
        _ request: APIRequest, id: String, of chain: KeyPath<MetricOperations.Deciders, [DeciderRecord]>,
        names: (allowed: String, denied: String)
    ) throws -> NodeMetrics {
        let found = try request.gather(MetricOperations.deciders, Empty()).compactMap { answer in
            answer.value[keyPath: chain].first { $0.id == id }.map { (node: answer.node, record: $0) }
        }
        guard !found.isEmpty else { throw notFound(id) }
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

    static func notFound(_ id: String) -> ControlError {
        ControlError(.notFound, "the node's configuration has no \"\(id)\"")
    }

    private static func authenticators(_ request: APIRequest) throws -> [Authenticator] {
        try request.run(MetricOperations.deciders, Empty()).authentication.map { record in
            let parts = record.id.split(separator: ":").map(String.init)
            return Authenticator(id: record.id, mechanism: parts.first ?? "", backend: parts.dropFirst().first)
        }
    }

    /// Both authenticators have the same users.
    private static func isScram(_ request: APIRequest) throws(ControlError) -> Bool {
        guard let isScram = ["password_based:built_in_database": false, "scram:built_in_database": true][request["id"]]
        else {
            throw ControlError(
                .notFound, "only password_based:built_in_database and scram:built_in_database have users")
        }
        return isScram
    }

    private static func users(_ request: APIRequest) throws -> [User] {
        _ = try isScram(request)
        return try request.run(AccessOperations.users, Empty())
    }

    private static func user(_ id: String, _ request: APIRequest) throws -> User {
        _ = try isScram(request)
        return try request.run(AccessOperations.user, Target(id: id))
    }
}
