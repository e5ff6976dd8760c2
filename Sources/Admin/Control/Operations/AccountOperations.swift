package import Access
import ConfigSchema
import Glibc

/// The users and keys of the API. All nodes of a cluster have the same, except for the keys in a node's file.
package enum AccountOperations {
    package struct Administrator: ControlMessage {
        package var username: String
        package var role: Role
        package var description: String
    }

    package struct AdministratorRequest: ControlMessage {
        package var username: String
        package var password: String?
        package var role: Role?
        package var description: String?

        package init(username: String, password: String? = nil, role: Role? = nil, description: String? = nil) {
            self.username = username
            self.password = password
            self.role = role
            self.description = description
        }
    }

    /// Times are RFC 3339. [EMQX: api_key]
    package struct Key: ControlMessage {
        package var name: String
        package var apiKey: String
        /// Only when the key is created.
        package var apiSecret: String?
        package var role: Role
        package var enable: Bool
        package var desc: String
        package var createdAt: String
        /// Or `infinity`.
        package var expiredAt: String
        package var expired: Bool
    }

    package struct KeyRequest: ControlMessage {
        package var name: String
        package var role: Role?
        package var enable: Bool?
        package var desc: String?
        package var expiredAt: String?

        package init(
            name: String, role: Role? = nil, enable: Bool? = nil, desc: String? = nil, expiredAt: String? = nil
        ) {
            self.name = name
            self.role = role
            self.enable = enable
            self.desc = desc
            self.expiredAt = expiredAt
        }
    }

    static let all: [any AnyControlOperation] = [
        administrators, addAdministrator, updateAdministrator, removeAdministrator, keys, addKey, updateKey, removeKey,
    ]

    package static let administrators = ControlOperation<Empty, [Administrator]>.query("admins.list", .accounts) {
        plane, _, _ in
        plane.access.access.accounts.list(.user).map(administrator)
    }

    package static let addAdministrator = ControlOperation<AdministratorRequest, Administrator>.change(
        "admins.add", .accounts, audit: \.username
    ) { plane, _, request in
        try check(name: request.username, description: request.description)
        let account = try Account.user(
            request.username, password: request.password ?? "", role: request.role ?? .administrator,
            description: request.description ?? "", now: now)
        try plane.access.change(account: .add(account))
        return administrator(account)
    }

    /// A new password ends the user's login tokens.
    package static let updateAdministrator = ControlOperation<AdministratorRequest, Administrator>.change(
        "admins.update", .accounts, audit: \.username
    ) { plane, _, request in try update(request, plane) }

    /// For a user who has shown their current password.
    package static let changeOwnPassword = ControlOperation<AdministratorRequest, Administrator>.change(
        "admins.passwd", .signedIn, audit: \.username
    ) { plane, _, request in
        try update(AdministratorRequest(username: request.username, password: request.password), plane)
    }

    package static let removeAdministrator = ControlOperation<Target, Done>.change("admins.del", .accounts, audit: \.id)
    { plane, caller, user in
        guard caller.kind != .user || caller.name != user.id else {
            throw ControlError(.rejected, "a user cannot delete their own account")
        }
        try plane.access.change(account: .remove(.user, name: user.id))
        return Done()
    }

    /// Ends one login token, on all nodes.
    package static func logOut(_ token: LoginToken, _ plane: ControlPlane, as caller: Caller) throws(ControlError) {
        let operation = ControlOperation<Empty, Done>.change("logout", .signedIn, audit: { _ in token.user }) {
            plane, _, _ in
            try plane.access.change(account: .update(.user, name: token.user) { $0.revoke(token, now: now) })
            return Done()
        }
        _ = try plane.run(operation, Empty(), as: caller)
    }

    /// Creates the first administrator for the holder of this node's setup token, and logs that user in.
    package static func setUp(
        _ name: String, password: String, token: String, _ plane: ControlPlane, as caller: Caller
    ) throws -> (token: String, role: Role) {
        try plane.authenticator.verify(setupToken: token, from: caller.address)
        let operation = ControlOperation<Empty, Account>.change("setup", .anyone, audit: { _ in name }) { plane, _, _ in
            try check(name: name, description: nil)
            try requireClusterAccounts(plane)
            let account = try Account.user(name, password: password, role: .administrator, description: "", now: now)
            try plane.access.change(account: .addFirstAdministrator(account))
            return account
        }
        let account: Account
        do throws(ControlError) { account = try plane.run(operation, Empty(), as: caller) } catch {
            // A concurrent request has won, here or on another node.
            if error.kind == .alreadyExists, !plane.authenticator.needsSetup {
                throw APIAuthenticator.Failure.badSetupToken
            }
            throw error
        }
        return try plane.authenticator.logIn(account, from: caller.address)
    }

    /// A node that is about to join cannot tell whether its cluster has an administrator.
    private static func requireClusterAccounts(_ plane: ControlPlane) throws(ControlError) {
        guard let cluster = plane.cluster,
            cluster.isPending || plane.discovery?.failure != nil || !cluster.identity.joining.isEmpty
                || cluster.hasOthers && cluster.store.state.clusterID == 0
        else { return }
        throw ControlError(
            .unavailable, "the node has not received its cluster's accounts yet\nNext: sluice ctl cluster status")
    }

    private static func update(_ request: AdministratorRequest, _ plane: ControlPlane) throws -> Administrator {
        try check(description: request.description)
        let hash = try request.password.map(Account.hash)
        return administrator(
            try update(.user, request.username, plane) { account in
                if let hash { account.setPassword(hash) }
                account.role = request.role ?? account.role
                account.description = request.description ?? account.description
            })
    }

    // MARK: API keys

    package static let keys = ControlOperation<Empty, [Key]>.query("api-keys.list", .accounts) { plane, _, _ in
        (plane.access.access.accounts.list(.apiKey) + plane.authenticator.fileKeys.map(\.account)).map { key($0) }
    }

    package static let addKey = ControlOperation<KeyRequest, Key>.change("api-keys.add", .accounts, audit: \.name) {
        plane, _, request in
        try check(name: request.name, description: request.desc)
        try requireStored(request.name, plane)
        var (account, secret) = Account.apiKey(
            request.name, role: request.role ?? .administrator, description: request.desc ?? "", now: now)
        account.isEnabled = request.enable ?? true
        account.expiresAt = try expiry(request.expiredAt ?? "infinity")
        try plane.access.change(account: .add(account))
        return key(account, secret: secret)
    }

    package static let updateKey = ControlOperation<KeyRequest, Key>.change("api-keys.update", .accounts, audit: \.name)
    { plane, _, request in
        try check(description: request.desc)
        try requireStored(request.name, plane)
        let expiry = try request.expiredAt.map(expiry)
        return key(
            try update(.apiKey, request.name, plane) { account in
                account.role = request.role ?? account.role
                account.isEnabled = request.enable ?? account.isEnabled
                account.description = request.desc ?? account.description
                account.expiresAt = expiry ?? account.expiresAt
            })
    }

    package static let removeKey = ControlOperation<Target, Done>.change("api-keys.del", .accounts, audit: \.id) {
        plane, _, key in
        try requireStored(key.id, plane)
        try plane.access.change(account: .remove(.apiKey, name: key.id))
        return Done()
    }

    // MARK: Helpers

    private static var now: Int64 { Int64(time(nil)) }

    private static func update(
        _ kind: Account.Kind, _ name: String, _ plane: ControlPlane,
        _ change: @escaping @Sendable (inout Account) -> Void
    ) throws -> Account {
        try plane.access.change(account: .update(kind, name: name, change))
        guard let account = plane.access.access.accounts.find(kind, name) else {
            throw ControlError(.notFound, "the \(kind.noun) \"\(name)\" has just been deleted")
        }
        return account
    }

    private static func check(name: String = "a", description: String?) throws(ControlError) {
        guard (1...128).contains(name.utf8.count),
            name.allSatisfy({ $0.isLetter || $0.isNumber || "-_.@".contains($0) })
        else {
            throw ControlError(.rejected, "a name must be at most 128 bytes of letters, digits, and - _ . @")
        }
        guard description?.utf8.count ?? 0 <= 1024 else {
            throw ControlError(.rejected, "a description must be at most 1024 bytes")
        }
    }

    private static func requireStored(_ name: String, _ plane: ControlPlane) throws(ControlError) {
        guard let key = plane.authenticator.fileKeys.first(where: { $0.account.name == name }) else { return }
        throw ControlError(
            .readOnly, "the key is defined in \(key.origin)\nNext: change that file, then run sluice ctl access reload")
    }

    private static func expiry(_ text: String) throws(ControlError) -> Int64? {
        guard text != "infinity" else { return nil }
        guard let nanoseconds = Timestamp.nanoseconds(text) else {
            throw ControlError(.rejected, "the expiry must be a time such as 2030-01-01T00:00:00Z, or infinity")
        }
        return nanoseconds / 1_000_000_000
    }

    private static func administrator(_ account: Account) -> Administrator {
        Administrator(username: account.name, role: account.role, description: account.description)
    }

    private static func key(_ account: Account, secret: String? = nil) -> Key {
        Key(
            name: account.name, apiKey: account.key ?? "", apiSecret: secret, role: account.role,
            enable: account.isEnabled,
            desc: account.description, createdAt: Timestamp.rfc3339(milliseconds: account.createdAt * 1000),
            expiredAt: account.expiresAt.map { Timestamp.rfc3339(milliseconds: $0 * 1000) } ?? "infinity",
            expired: account.isExpired(now: now))
    }
}
