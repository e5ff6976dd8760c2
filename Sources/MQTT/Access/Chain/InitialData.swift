import JSONTree

/// What a node's tables get from its configuration: the seed files, the users of `bootstrap_file`, and the first
/// administrator.
package struct InitialData: Sendable {
    /// Added at each start where they are missing. [EMQX bootstrap_file]
    package private(set) var users: [UserFile.User] = []
    /// Added while there is no administrator. [EMQX dashboard.default_password]
    package let administrator: Account?
    private var userNames: Set<[UInt8]> = []
    private var seededUsers: Set<[UInt8]> = []
    private var ruleSubjects: Set<BuiltInRules.Subject> = []

    /// Copies the seed files that the data directory lacks.
    init(_ settings: AccessSettings, administrator: Account?, dataDirectory: String?) throws(AccessFailure) {
        self.administrator = administrator
        for entry in settings.authenticators + settings.listenerAuthenticators.values.joined() {
            guard let (path, content) = entry.builtInUsers?.bootstrap else { continue }
            guard let bytes = try SecretFile.read(path) else {
                throw AccessFailure("bootstrap_file: \(path) does not exist")
            }
            do throws(AccessFailure) { users += try UserFile.parse(bytes, content: content) } catch {
                throw AccessFailure("bootstrap_file \(path): \(error)")
            }
        }
        userNames = Set(users.map(\.id.bytes))
        let usersFile = dataDirectory.map { $0 + "/" + UserStore.fileName }
        if let path = settings.seed.users, let bytes = try Self.read(seed: path, of: usersFile) {
            do throws(AccessFailure) {
                guard JSONValue(bytes)?["users"] != nil else {
                    throw AccessFailure("it is not the output of sluice ctl users export")
                }
                seededUsers = Set(try UserFile.parse(bytes, content: .hash(.standard)).map(\.id.bytes))
                userNames.formUnion(seededUsers)
            } catch { throw AccessFailure("seed.users \(path): \(error)") }
            try Self.copy(bytes, to: usersFile)
        }
        let rulesFile = dataDirectory.map { $0 + "/" + BuiltInRules.fileName }
        if let path = settings.seed.rules, let bytes = try Self.read(seed: path, of: rulesFile) {
            ruleSubjects = Set(try BuiltInRules(path: path).list.map(\.subject))
            try Self.copy(bytes, to: rulesFile)
        }
    }

    /// Nil if there is nothing to add.
    package func addingAdministrator(to table: AccountTable) -> AccountTable.Change? {
        guard let administrator, !table.hasAdministrator, table.find(.user, administrator.name) == nil else {
            return nil
        }
        return .addFirstAdministrator(administrator)
    }

    /// Whether the table has an entry that does not come from the configuration, like the next two.
    package func isExtended(_ table: UserStore) -> Bool { table.list.contains { !userNames.contains($0.id.bytes) } }
    package func isExtended(_ table: BuiltInRules) -> Bool {
        table.list.contains { !ruleSubjects.contains($0.subject) }
    }

    package func isExtended(_ table: AccountTable) -> Bool {
        !table.list(.apiKey).isEmpty || table.list(.user).contains { $0.name != administrator?.name }
    }

    /// How many names of the seed files the tables have.
    package func seededCount(_ users: UserStore, _ rules: BuiltInRules) -> Int {
        users.list.count { seededUsers.contains($0.id.bytes) } + rules.list.count { ruleSubjects.contains($0.subject) }
    }

    /// - Returns: nil if the file has been removed after it filled the table.
    private static func read(seed path: String, of table: String?) throws(AccessFailure) -> [UInt8]? {
        if let bytes = try SecretFile.read(path) { return bytes }
        guard let table, try SecretFile.read(table) != nil else { throw AccessFailure("seed: \(path) does not exist") }
        return nil
    }

    private static func copy(_ bytes: [UInt8], to path: String?) throws(AccessFailure) {
        guard let path, try SecretFile.read(path) == nil else { return }
        try SecretFile.replace(path, with: bytes)
    }
}
