import Control
import FoundationEssentials

/// The built-in users.
enum UserRoutes {
    struct Imported: ControlMessage {
        var total: Int
        var success: Int
        var override: Int
        var skipped = 0
        var failed = 0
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
        Route.raw(
            .post, "/authentication/{id}/import_users",
            "Add or replace users from CSV or JSON, as the body or as the form field filename; type is hash or plain",
            .administer, query: ["type"], handler: importUsers
        ).with(\.replyType, Imported.self).with(\.maxBodyBytes, 32 << 20),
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

    private static func importUsers(_ request: APIRequest) throws -> HTTPReply {
        let isScram = try isScram(request)
        let isPlain = try request.value("type", "plain or hash") { ["plain": true, "hash": false][$0] }
        let file =
            try MultipartForm.field("filename", in: request.body, contentType: request.head.contentType) ?? request.body
        let result = try request.run(
            AccessOperations.importUsers,
            .init(content: Data(file).base64EncodedString(), plain: isPlain, replace: true, scram: isScram))
        let replaced = result.replaced ?? 0
        return HTTPReply(
            body: try ControlJSON.encode(
                Imported(total: result.added + replaced, success: result.added, override: replaced)))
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
