import ConfigSchema
import Synchronization

/// User name (or client identifier) and password against users that this node knows.
final class PasswordAuthenticator: Authenticator {
    enum Users: Sendable {
        case store(UserStore)
        case file(path: String)
    }

    enum UserID: String, Sendable, CaseIterable {
        case username, clientid

        init(_ keys: KeySection) {
            self = keys.declare(
                "user_id_type", FieldType<UserID>.choice.with(.prominent), default: .username,
                doc: "The field that identifies a user.")
        }
    }

    struct BuiltInOptions: AuthenticatorType {
        static let mechanism = "password_based"
        static let backend: String? = "built_in_database"

        let userID: UserID
        private let algorithm: PasswordAlgorithm
        let builtInUsers: BuiltInUserOptions?

        init(_ keys: KeySection) {
            userID = UserID(keys)
            let hash = PasswordHashSettings(in: keys)
            algorithm = PasswordAlgorithm(hash)
            let path: String? = keys.declare(
                "bootstrap_file", .string, doc: "A CSV or JSON file of users to add at startup.")
            let type = keys.declare(
                "bootstrap_type", .choice("plain", "hash"), default: "plain", doc: "The form of the file's passwords.")
            let content = type == "hash" ? UserFile.Content.hash(PasswordAlgorithm(hash.ofImports)) : .plain(algorithm)
            builtInUsers = BuiltInUserOptions(
                algorithm: algorithm, importedHashes: hash.ofImports,
                bootstrap: path.flatMap { $0.isEmpty ? nil : ($0, content) }, identifiesByClientID: userID == .clientid)
        }

        func check(readFile: (String) -> [UInt8]?) throws {
            guard let (path, content) = builtInUsers?.bootstrap else { return }
            guard let bytes = readFile(path) else { throw AccessFailure("bootstrap_file: \(path) does not exist") }
            // Hashing the passwords would find nothing more, and take long.
            _ = try UserFile.parse(bytes, content: content == .plain(algorithm) ? .plain(.plain) : content)
        }

        func make(_ resources: AccessResources) throws(AccessFailure) -> any Authenticator {
            try PasswordAuthenticator(users: .store(resources.users), userID: userID, algorithm: algorithm)
        }
    }

    struct FileOptions: AuthenticatorType {
        static let mechanism = "password_based"
        static let backend: String? = "file"

        let userID: UserID
        private let hash: PasswordHashSettings
        private let path: String

        init(_ keys: KeySection) {
            userID = UserID(keys)
            hash = PasswordHashSettings(in: keys)
            path = keys.declare(
                "path", .nonEmptyString, .required, emqx: .absent,
                doc: "A file in mosquitto_passwd's format, or EMQX's CSV or JSON.")
        }

        var files: [String] { [path] }

        func check(readFile: (String) -> [UInt8]?) throws {
            _ = try PasswordAuthenticator.parse(readFile(path), of: path, PasswordAlgorithm(hash))
        }

        func contentHash(readFile: (String) -> [UInt8]?) -> UInt64? {
            (try? PasswordAuthenticator.parse(readFile(path), of: path, PasswordAlgorithm(hash)))?.contentHash
        }

        func make(_ resources: AccessResources) throws(AccessFailure) -> any Authenticator {
            try PasswordAuthenticator(users: .file(path: path), userID: userID, algorithm: PasswordAlgorithm(hash))
        }
    }

    private struct LoadedFile {
        var users: [[UInt8]: UserRecord] = [:]
        var contentHash: UInt64?
    }

    private let users: Users
    private let userID: UserID
    private let algorithm: PasswordAlgorithm
    private let file: Mutex<LoadedFile>
    private let verified = VerifiedPasswords(capacity: 20_000)
    /// What a user that there is not is compared with where there are no users at all.
    private let standardDecoy: PasswordHash?

    private init(users: Users, userID: UserID, algorithm: PasswordAlgorithm)
        throws(AccessFailure)
    {
        self.users = users
        self.userID = userID
        self.algorithm = algorithm
        standardDecoy = algorithm.hash("decoy".bytes)
        file = Mutex(try Self.read(users, algorithm))
    }

    private static func read(_ users: Users, _ algorithm: PasswordAlgorithm) throws(AccessFailure) -> LoadedFile {
        guard case .file(let path) = users else { return LoadedFile() }
        return try parse(SecretFile.read(path), of: path, algorithm)
    }

    /// - Parameter bytes: nil for a missing file.
    private static func parse(_ bytes: [UInt8]?, of path: String, _ algorithm: PasswordAlgorithm)
        throws(AccessFailure) -> LoadedFile
    {
        guard let bytes else { throw AccessFailure("the password file \(path) does not exist") }
        do throws(AccessFailure) {
            let list = try UserFile.parse(bytes, content: .hash(algorithm))
            return LoadedFile(
                users: Dictionary(list.map { ($0.id.bytes, $0.user) }, uniquingKeysWith: { first, _ in first }),
                contentHash: ContentHash.ofLines(bytes))
        } catch { throw AccessFailure("the password file \(path): \(error)") }
    }

    var contentHash: UInt64? { file.withLock { $0.contentHash } }

    func reload() throws(AccessFailure) -> Set<[UInt8]> {
        let read = try Self.read(users, algorithm)
        return file.withLock { known in
            defer { known = read }
            return Set(known.users.keys.lazy.filter { read.users[$0] == nil })
        }
    }

    func authenticate(_ request: AuthenticationRequest, _ done: @escaping @Sendable (AuthenticationStep) -> Void) {
        done(step(request))
    }

    private func step(_ request: AuthenticationRequest) -> AuthenticationStep {
        let id = userID == .username ? request.username : request.clientID
        guard let id, !id.isEmpty else { return .ignore(sawCredentials: request.password != nil) }
        guard let user = find(id) else {
            if let password = request.password { _ = (decoy(for: id) ?? standardDecoy)?.matches(password) }
            return .ignore(sawCredentials: request.password != nil || request.username != nil)
        }
        // No password is none of the passwords, not even of an empty one. [CVE-2016-9877]
        guard let password = request.password, verified.matches(user.hash, password),
            // That may have taken seconds, in which the user was removed or got another password.
            find(id)?.hash == user.hash
        else { return .deny(.badCredentials) }
        var grant = Grant(isSuperuser: user.isSuperuser, owner: id)
        grant.isLocalUser = true
        return .allow(grant)
    }

    /// What a user that there is not is compared with, so that its refusal takes as long as another's: hashes are made as whoever wrote
    /// the file wanted, or the system that they were imported from.
    private func decoy(for id: String) -> PasswordHash? {
        switch users {
        case .store(let store): store.decoy(for: id)
        case .file: file.withLock { $0.users.decoy(for: id) }
        }
    }

    func find(_ id: String) -> UserRecord? {
        switch users {
        case .store(let store): store.find(id)
        case .file: file.withLock { $0.users[id.bytes] }
        }
    }
}
