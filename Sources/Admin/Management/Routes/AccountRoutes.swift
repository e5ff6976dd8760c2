import Access
import Control

/// Logins, the API's users and its keys.
enum AccountRoutes {
    struct Login: ControlMessage {
        var username: String
        var password: String
    }
    struct Session: ControlMessage {
        var token: String
        var version: String
        var role: Role
        var license = ["edition": "opensource"]
    }
    struct SetupState: ControlMessage {
        var needed: Bool
    }
    struct Setup: ControlMessage {
        var token: String
        var username: String
        var password: String
    }
    struct NewUser: ControlMessage {
        var username: String
        var password: String
        var role: Role?
        var description: String?
    }
    struct UserChange: ControlMessage {
        var role: Role?
        var description: String?
    }
    struct PasswordChange: ControlMessage {
        var oldPwd: String
        var newPwd: String
    }
    struct KeyChange: ControlMessage {
        var role: Role?
        var enable: Bool?
        var desc: String?
        var expiredAt: String?
    }

    private typealias Accounts = AccountOperations

    static let all = logins + setup + users + keys

    private static let logins: [Route] = [
        .send(.post, "/login", "Get a token for a user", .anyone, body: Login.self) { request, login in
            let (token, role) = try request.plane.authenticator.logIn(
                login.username, password: login.password, from: request.head.peer)
            return Session(token: token, version: request.plane.version, role: role)
        }.with(\.maxBodyBytes, 4096),
        .change(.post, "/logout", "Revoke the request's token on all nodes", .signedIn) { request in
            guard let token = request.credential.token else {
                throw APIError(401, "API_KEY_NOT_ALLOW", "only a login token can be revoked")
            }
            try Accounts.logOut(token, request.plane, as: request.caller)
        },
    ]

    private static let setup: [Route] = [
        .get("/setup", "Whether the first administrator has yet to be created", .anyone) {
            SetupState(needed: $0.plane.authenticator.needsSetup)
        },
        .send(
            .post, "/setup", "Create the first administrator with the token that the node printed at startup",
            .anyone,
            body: Setup.self
        ) { request, setup in
            let (token, role) = try Accounts.setUp(
                setup.username, password: setup.password, token: setup.token, request.plane, as: request.caller)
            return Session(token: token, version: request.plane.version, role: role)
        }.with(\.maxBodyBytes, 4096),
    ].map { (route: Route) in route.with(\.isStrict, true) }

    private static let users: [Route] = [
        .get("/users", "List the API's users", .accounts) { try $0.run(Accounts.administrators, Empty()) },
        .send(.post, "/users", "Create a user", .accounts, body: NewUser.self) { request, user in
            try request.run(
                Accounts.addAdministrator,
                .init(username: user.username, password: user.password, role: user.role, description: user.description))
        }.with(\.duplicateStatus, 400),
        .send(.put, "/users/{username}", "Change a user's role or description", .accounts, body: UserChange.self) {
            request, change in
            try request.run(
                Accounts.updateAdministrator,
                .init(username: request["username"], role: change.role, description: change.description))
        }.with(\.notFoundCode, "USER_NOT_FOUND"),
        .change(.delete, "/users/{username}", "Delete a user", .accounts) {
            try $0.run(Accounts.removeAdministrator, Target(id: $0["username"]))
        }.with(\.notFoundCode, "USER_NOT_FOUND"),
        .change(
            .post, "/users/{username}/change_pwd", "Change your own password or, as an administrator, any user's",
            .signedIn, body: PasswordChange.self, handler: changePassword),
    ]

    private static let keys: [Route] = [
        .get("/api_key", "List API keys", .accounts) { try $0.run(Accounts.keys, Empty()) },
        .send(
            .post, "/api_key", "Create an API key; its secret is shown once", .accounts, body: Accounts.KeyRequest.self
        ) {
            try $0.run(Accounts.addKey, $1)
        }.with(\.duplicateStatus, 400),
        .get("/api_key/{name}", "Show an API key", .accounts) { request -> Accounts.Key in
            guard let key = try request.run(Accounts.keys, Empty()).first(where: { $0.name == request["name"] }) else {
                throw ControlError(.notFound, "there is no API key \"\(request["name"])\"")
            }
            return key
        },
        .send(.put, "/api_key/{name}", "Change an API key", .accounts, body: KeyChange.self) { request, change in
            try request.run(
                Accounts.updateKey,
                .init(
                    name: request["name"], role: change.role, enable: change.enable, desc: change.desc,
                    expiredAt: change.expiredAt))
        },
        .change(.delete, "/api_key/{name}", "Delete an API key", .accounts) {
            try $0.run(Accounts.removeKey, Target(id: $0["name"]))
        },
    ]

    private static func changePassword(_ request: APIRequest, _ change: PasswordChange) throws {
        let name = request["username"]
        if request.caller.kind != .user || request.caller.name != name { try Permission.accounts.check(request.caller) }
        do { _ = try request.plane.authenticator.verify(name, password: change.oldPwd, from: request.head.peer) } catch
        {
            throw error == .badPassword
                ? APIError(400, "ERROR_PWD_NOT_MATCH", "the user name or old_pwd is wrong") : APIError(error)
        }
        try request.run(Accounts.changeOwnPassword, .init(username: name, password: change.newPwd))
    }
}
