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
    /// The seed as version 0.5.0 planted it, and as this version does.
    private var chains: [ChainDefinitions] = []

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
        try plantAuthorization(settings, in: dataDirectory)
        accounts = try Self.plant(seed.accounts, as: AccountTable.fileName, in: dataDirectory) {
            path, _ throws(AccessFailure) in try AccountTable(path: path)
        }
        bans = try Self.plant(seed.bans, as: BanTable.fileName, in: dataDirectory) {
            path, _ throws(AccessFailure) in try BanTable(path: path)
        }
    }

    /// The chains are written first, so that an interrupted start leaves no rules without their authorizer.
    private mutating func plantAuthorization(_ settings: AccessSettings, in directory: String?) throws(AccessFailure) {
        let seed = settings.seed
        let rules = try Self.load(seed.accessRules, as: BuiltInRules.fileName, in: directory) {
            path, _ throws(AccessFailure) in try BuiltInRules(path: path)
        }
        ruleSubjects = Set(rules?.content.subjects ?? [])
        let file = try Self.load(seed.chains, as: ChainTable.fileName, in: directory) {
            path, _ throws(AccessFailure) in try ChainTable(path: path)
        }
        let given = ChainDefinitions(file.flatMap { JSONValue($0.bytes) }, isSeed: true) ?? ChainDefinitions()
        let hasRules = (rules?.content.count ?? 0) > 0
        chains = [file?.content.definitions ?? given, given.planted(settings.authorization, withRules: hasRules)]
        let rulesPath = try Self.missingFile(BuiltInRules.fileName, in: directory)
        let planted = given.planted(settings.authorization, withRules: hasRules && rulesPath != nil)
        if file != nil || !planted.isEmpty, let path = try Self.missingFile(ChainTable.fileName, in: directory) {
            try SecretFile.replace(path, with: planted.json.encoded(pretty: true))
        }
        if let rules, let rulesPath { try SecretFile.replace(rulesPath, with: rules.bytes) }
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
    package func isExtended(_ table: ChainTable) -> Bool { !table.isEmpty && !chains.contains(table.definitions) }

    /// How many names of the seed files the tables have.
    package func seededCount(_ users: UserStore, _ rules: BuiltInRules) -> Int {
        users.list.count { seededUsers.contains($0.id.bytes) } + rules.list.count { ruleSubjects.contains($0.subject) }
    }

    /// Checks a seed file, and copies it unless the data directory has that table.
    private static func plant<Content>(
        _ seed: String?, as name: String, in dataDirectory: String?,
        read: (_ path: String, _ bytes: [UInt8]) throws(AccessFailure) -> Content
    ) throws(AccessFailure) -> Content? {
        guard let file = try load(seed, as: name, in: dataDirectory, read: read) else { return nil }
        if let path = try missingFile(name, in: dataDirectory) { try SecretFile.replace(path, with: file.bytes) }
        return file.content
    }

    /// - Returns: nil without a seed, or if it has been removed after it filled the table.
    private static func load<Content>(
        _ seed: String?, as name: String, in dataDirectory: String?,
        read: (_ path: String, _ bytes: [UInt8]) throws(AccessFailure) -> Content
    ) throws(AccessFailure) -> (content: Content, bytes: [UInt8])? {
        guard let seed else { return nil }
        if let bytes = try SecretFile.read(seed) { return (try read(seed, bytes), bytes) }
        guard dataDirectory != nil, try missingFile(name, in: dataDirectory) == nil else {
            throw AccessFailure("seed: \(seed) does not exist")
        }
        return nil
    }

    /// Returns the path of a table that the data directory lacks.
    private static func missingFile(_ name: String, in dataDirectory: String?) throws(AccessFailure) -> String? {
        guard let path = dataDirectory.map({ "\($0)/\(name)" }), try SecretFile.read(path) == nil else { return nil }
        return path
    }
}
