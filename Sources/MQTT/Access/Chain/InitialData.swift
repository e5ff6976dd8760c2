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
    private var accounts: AccountTable?
    private var bans: BanTable?
    private var chains = ChainDefinitions()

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
        let seed = settings.seed
        seededUsers =
            try Self.plant(seed.users, as: UserStore.fileName, in: dataDirectory) { path, bytes throws(AccessFailure) in
                do throws(AccessFailure) {
                    guard JSONValue(bytes)?["users"] != nil else {
                        throw AccessFailure("it is not the output of sluice ctl users export")
                    }
                    return Set(try UserFile.parse(bytes, content: .hash(.standard)).map(\.id.bytes))
                } catch { throw AccessFailure("seed.users \(path): \(error)") }
            } ?? []
        userNames.formUnion(seededUsers)
        let rules = try Self.plant(seed.accessRules, as: BuiltInRules.fileName, in: dataDirectory) {
            path, _ throws(AccessFailure) in try BuiltInRules(path: path)
        }
        ruleSubjects = Set(rules?.list.map(\.subject) ?? [])
        accounts = try Self.plant(seed.accounts, as: AccountTable.fileName, in: dataDirectory) {
            path, _ throws(AccessFailure) in try AccountTable(path: path)
        }
        bans = try Self.plant(seed.bans, as: BanTable.fileName, in: dataDirectory) {
            path, _ throws(AccessFailure) in try BanTable(path: path)
        }
        let chains = try Self.plant(seed.chains, as: ChainTable.fileName, in: dataDirectory) {
            path, _ throws(AccessFailure) in try ChainTable(path: path)
        }
        if let chains { self.chains = chains.definitions }
    }

    /// Nil if there is nothing to add.
    package func addingAdministrator(to table: AccountTable) -> AccountTable.Change? {
        guard let administrator, !table.hasAdministrator, table.find(.user, administrator.name) == nil else {
            return nil
        }
        return .addFirstAdministrator(administrator)
    }

    /// Whether the table has an entry that does not come from the configuration.
    package func isExtended(_ table: UserStore) -> Bool { table.list.contains { !userNames.contains($0.id.bytes) } }
    package func isExtended(_ table: BuiltInRules) -> Bool {
        table.list.contains { !ruleSubjects.contains($0.subject) }
    }

    package func isExtended(_ table: AccountTable) -> Bool {
        (table.list(.apiKey) + table.list(.user).filter { $0.name != administrator?.name }).contains {
            accounts?.find($0.kind, $0.name) == nil
        }
    }

    package func isExtended(_ table: BanTable, now: Int64) -> Bool { !table.isEmpty(now: now, apartFrom: bans) }
    package func isExtended(_ table: ChainTable) -> Bool { !table.isEmpty && table.definitions != chains }

    /// How many names of the seed files the tables have.
    package func seededCount(_ users: UserStore, _ rules: BuiltInRules) -> Int {
        users.list.count { seededUsers.contains($0.id.bytes) } + rules.list.count { ruleSubjects.contains($0.subject) }
    }

    /// Checks a seed file, and copies it unless the data directory has that table.
    /// - Returns: what `read` makes of it; nil without a seed, or if it has been removed after it filled the table.
    private static func plant<Content>(
        _ seed: String?, as name: String, in dataDirectory: String?,
        read: (_ path: String, _ bytes: [UInt8]) throws(AccessFailure) -> Content
    ) throws(AccessFailure) -> Content? {
        guard let seed else { return nil }
        let table = dataDirectory.map { "\($0)/\(name)" }
        var isFilled = false
        if let table { isFilled = try SecretFile.read(table) != nil }
        guard let bytes = try SecretFile.read(seed) else {
            guard isFilled else { throw AccessFailure("seed: \(seed) does not exist") }
            return nil
        }
        let content = try read(seed, bytes)
        if let table, !isFilled { try SecretFile.replace(table, with: bytes) }
        return content
    }
}
