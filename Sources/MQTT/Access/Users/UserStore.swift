import Buffers
package import JSONTree
import Synchronization

/// The built-in users: in memory, and in one file of the data directory that is replaced whole at each change.
package final class UserStore: AccessTable {
    private struct State: Sendable {
        var users: [[UInt8]: UserRecord] = [:]
        /// Salts of users that there are not are made from it: they stay the same for as long as the file is there, and are the
        /// same on all nodes of a cluster.
        var decoyKey: [UInt8]
    }

    static let fileName = "users.json"

    private let path: String?
    private let state: Mutex<State>
    /// Far more than a file that is written whole should hold.
    package static let maximumUsers = 1_000_000

    /// - Parameter path: nil keeps them in memory alone.
    /// - Throws: when the file is there and can't be read or understood.
    package init(path: String?) throws(AccessFailure) {
        self.path = path
        var known: [[UInt8]: UserRecord] = [:]
        var key: [UInt8]?
        if let path, let bytes = try SecretFile.read(path) {
            let file = JSONValue(bytes)
            guard let list = file?["users"]?.items else {
                throw AccessFailure("the file \(path) is damaged: it is not a list of users")
            }
            key = file?["decoy_key"]?.string.flatMap { Base64.decodeCanonical($0) }
            for (index, item) in list.enumerated() {
                guard let (id, user) = Self.user(item) else {
                    throw AccessFailure("the file \(path) is damaged at user \(index + 1)")
                }
                known[id] = user
            }
        }
        let state = State(users: known, decoyKey: key ?? (0..<32).map { _ in UInt8.random(in: .min ... .max) })
        self.state = Mutex(state)
        if key == nil, !known.isEmpty { try write(state) }
    }

    package func find(_ id: String) -> UserRecord? { state.withLock { $0.users[id.bytes] } }

    var decoyKey: [UInt8] { state.withLock { $0.decoyKey } }
    func decoy(for id: String) -> PasswordHash? { state.withLock { $0.users.decoy(for: id) } }

    package var count: Int { state.withLock { $0.users.count } }

    /// All users by name; hashes stay here.
    package var list: [(id: String, isSuperuser: Bool)] {
        state.withLock { $0.users.map { (String(decoding: $0.key, as: UTF8.self), $0.value.isSuperuser) } }
            .sorted { $0.id < $1.id }
    }

    /// All users with the hashes of their passwords, as ``UserFile`` reads them.
    package var exported: JSONValue {
        let users = state.withLock { $0.users }.sorted { $0.key.lexicographicallyPrecedes($1.key) }
        return .object(["users": .array(users.map { Self.item($0, $1.withoutPassword) })])
    }

    package enum Change: Sendable {
        /// A user that is there already is a failure.
        case add(String, UserRecord)
        /// A user that is there already is left as it is.
        case addMissing(String, UserRecord)
        /// A user that is there already is replaced.
        case put(String, UserRecord)
        /// Nil leaves a value as it is.
        case update(String, password: PasswordHash?, isSuperuser: Bool?)
        case remove(String)
    }

    @discardableResult
    package func apply(_ changes: [Change]) throws(AccessFailure) -> Int {
        let result = state.withLock { state -> Result<Int, AccessFailure> in
            Result { () throws(AccessFailure) in
                var changed = state
                let count = try Self.apply(changes, to: &changed.users).count
                guard count > 0 else { return 0 }
                try write(changed)
                state = changed
                return count
            }
        }
        return try result.get()
    }

    /// - Returns: the users that are not as before.
    private static func apply(_ changes: [Change], to users: inout [[UInt8]: UserRecord]) throws(AccessFailure)
        -> [[UInt8]]
    {
        var changed: [[UInt8]] = []
        for change in changes {
            switch change {
            case .add(let id, let user), .addMissing(let id, let user), .put(let id, let user):
                guard !id.isEmpty, id.utf8.count <= 65_535 else { throw AccessFailure("a user needs a name") }
                if users[id.bytes] != nil {
                    if case .addMissing = change { continue }
                    if case .add = change { throw AccessFailure("the user \"\(id)\" already exists", .alreadyExists) }
                }
                guard users.count < maximumUsers else { throw AccessFailure("user limit (\(maximumUsers)) reached") }
                users[id.bytes] = user
                changed.append(id.bytes)
            case .update(let id, let hash, let isSuperuser):
                guard users[id.bytes] != nil else { throw AccessFailure("there is no user \"\(id)\"", .notFound) }
                if let hash { users[id.bytes]?.hash = hash }
                if let isSuperuser { users[id.bytes]?.isSuperuser = isSuperuser }
                changed.append(id.bytes)
            case .remove(let id):
                guard users.removeValue(forKey: id.bytes) != nil else {
                    throw AccessFailure("there is no user \"\(id)\"", .notFound)
                }
                changed.append(id.bytes)
            }
        }
        return changed
    }

    // MARK: The file

    static func user(_ item: JSONValue) -> (id: [UInt8], user: UserRecord)? {
        guard let id = item["user_id"]?.string, let text = item["password"]?.string, let hash = PasswordHash(text: text)
        else { return nil }
        return (id.bytes, UserRecord(hash: hash, isSuperuser: item["is_superuser"]?.boolean ?? false))
    }

    private static func item(_ id: [UInt8], _ user: UserRecord) -> JSONValue {
        .object([
            "user_id": .string(String(decoding: id, as: UTF8.self)), "password": .string(user.hash.text),
            "is_superuser": .boolean(user.isSuperuser),
        ])
    }

    private func write(_ state: State) throws(AccessFailure) {
        guard let path else { return }
        let list = state.users.sorted { $0.key.lexicographicallyPrecedes($1.key) }.map { Self.item($0, $1) }
        let file = JSONValue.object(["users": .array(list), "decoy_key": .string(Base64.encode(state.decoyKey))])
        try SecretFile.replace(path, with: file.encoded(pretty: true))
    }

    // MARK: AccessTable

    package func rows(for changes: [Change]) throws(AccessFailure) -> [AccessRow] {
        var users = state.withLock { $0.users }
        return try Self.apply(changes, to: &users).map { id in
            AccessRow(key: id, value: users[id].map { Self.row(id, $0) })
        }
    }

    package var rows: [AccessRow] {
        let state = state.withLock { $0 }
        return state.users.map { AccessRow(key: $0, value: Self.row($0, $1)) }
            + [AccessRow(key: [], value: state.decoyKey)]
    }

    private static func row(_ id: [UInt8], _ user: UserRecord) -> [UInt8] { item(id, user.withoutPassword).encoded() }

    package func take(_ rows: [AccessRow], replacesAll: Bool) throws(AccessFailure) {
        var users = replacesAll ? [:] : state.withLock { $0.users }
        let unreadable = Self.read(rows) { row, item throws(AccessFailure) in
            guard let item else {
                users[row.key] = nil
                return
            }
            guard let (_, user) = Self.user(item) else { throw AccessFailure("it is not a user") }
            users[row.key] = user
        }
        let decoyKey = rows.first { $0.key.isEmpty }?.value
        state.withLock { $0 = State(users: users, decoyKey: decoyKey ?? $0.decoyKey) }
        try Self.check(unreadable: unreadable, "users")
    }

    package func save() throws(AccessFailure) { try write(state.withLock { $0 }) }
}
