package import JSONTree
package import Logging
import Synchronization

/// Who may connect to a node and what clients may do there: the chains, and the users, rules and bans behind them.
///
/// Made once; reloads and the API activate other chains. Used from all shards.
package final class AccessControl: Sendable {
    package let users: UserStore
    package let rules: BuiltInRules
    package let bans: BanTable
    package let accounts: AccountTable
    package let chainTable: ChainTable
    package let secretTable: SecretTable
    package let flapping = FlappingDetector()
    /// The configuration's; ``authorizationChain`` has the active settings of authorization.
    package let settings: AccessSettings
    package let initialData: InitialData

    private let resources: AccessResources
    /// Held while chains are built, which reads files. Shards never take it.
    private let builder: Mutex<ChainBuilder>
    private let chains: Mutex<ActiveChains>
    private let isAuthorizing: Atomic<Bool>
    private let isAwaitingCluster = Atomic(false)
    private let generations = Atomic<UInt64>(1)

    /// - Parameters:
    ///   - administrator: created if there is none.
    ///   - dataDirectory: nil keeps all tables in memory only.
    ///   - bans: replaces the table in the data directory.
    /// - Throws: if a file is missing or malformed, so that no client is accepted by half a configuration.
    package init(
        _ settings: AccessSettings, administrator: Account? = nil, dataDirectory: String?, bans: BanTable? = nil,
        logger: Logger
    ) throws(AccessFailure) {
        func path(_ name: String) -> String? { dataDirectory.map { "\($0)/\(name)" } }
        self.settings = settings
        initialData = try InitialData(settings, administrator: administrator, dataDirectory: dataDirectory)
        users = try UserStore(path: path(UserStore.fileName))
        rules = try BuiltInRules(path: path(BuiltInRules.fileName))
        self.bans = if let bans { bans } else { try BanTable(path: path(BanTable.fileName)) }
        accounts = try AccountTable(path: path(AccountTable.fileName))
        chainTable = try ChainTable(path: path(ChainTable.fileName))
        secretTable = try SecretTable(path: path(SecretTable.fileName))
        resources = AccessResources(
            users: users, rules: rules, lines: LogThrottle(logger), dataDirectory: dataDirectory)
        var builder = try ChainBuilder(settings, resources)
        let active = builder.build(chainTable.definitions)
        self.builder = Mutex(builder)
        chains = Mutex(active)
        isAuthorizing = Atomic(active.authorizes)
        try users.apply(initialData.users.map { .addMissing($0.id, $0.user) })
        if let change = initialData.addingAdministrator(to: accounts) { try accounts.apply([change]) }
    }

    private var active: ActiveChains { chains.withLock { $0 } }

    // MARK: For shards

    /// Grows with each change of what is allowed; decisions of an older generation are void.
    package var generation: UInt64 { generations.load(ordering: .acquiring) }
    /// Whether anything can be denied. It changes before the ``generation`` does.
    package var authorizes: Bool { isAuthorizing.load(ordering: .relaxed) }
    package var authorizationChain: AuthorizationChain { chains.withLock { $0.authorization } }

    /// The listener's own authenticators, or else the node's; nil if there are none.
    package func authenticationChain(on listenerID: String) -> AuthenticationChain? {
        let chain = active.authentication(on: listenerID)
        return chain.links.isEmpty ? nil : chain
    }

    /// Nil for a listener that this node does not have.
    package func login(on listenerID: String) -> ListenerLogin? {
        chains.withLock { $0.logins }.first { $0.listener.id == listenerID }
    }

    /// A client that logged in earlier, with the rights that its login still gives.
    /// - Parameter now: seconds since 1970.
    /// - Returns: nil if its user has been deleted, or if it had no login and its listener requires one.
    package func current(_ client: ClientAccess, now: Int64) -> ClientAccess? {
        if client.isAnonymous, let login = login(on: client.listenerID), login.state != .open { return nil }
        if let expiry = client.expiry, expiry.seconds <= now { return client.expired }
        guard client.isLocalUser, let id = client.owner else { return client }
        let listed = active.authenticatorLinks.compactMap { ($0.instance as? PasswordAuthenticator)?.find(id) }
        guard let user = listed.first ?? users.find(id) else { return nil }
        return client.isSuperuser && !user.isSuperuser ? client.with(isSuperuser: false) : client
    }

    /// Whether the node belongs to a cluster whose users and rules it has not received yet.
    package var awaitsCluster: Bool {
        get { isAwaitingCluster.load(ordering: .acquiring) }
        set { isAwaitingCluster.store(newValue, ordering: .releasing) }
    }

    // MARK: The built-in users and rules

    package var asksUsers: Bool { !userOptions.isEmpty }
    package var asksRules: Bool { authorizationChain.links.contains { $0.id == BuiltInSourceOptions.name } }

    /// Whether the built-in user that a client would log in as is a superuser.
    package func isSuperuser(clientID: String, username: String?) -> Bool {
        userOptions.lazy.compactMap { $0.identifiesByClientID ? clientID : username }.compactMap(users.find).first?
            .isSuperuser == true
    }

    private var userOptions: [BuiltInUserOptions] { active.authenticators.compactMap(\.builtInUsers) }

    /// How new passwords are hashed: as by the first authenticator that asks the built-in users. A SCRAM verifier also
    /// serves a client that sends the password.
    package var passwordAlgorithm: PasswordAlgorithm { userOptions.first?.algorithm ?? .standard }

    /// How imported hashes were made, if they do not say it themselves.
    package var importAlgorithm: PasswordAlgorithm {
        userOptions.compactMap(\.importedHashes).first.map(PasswordAlgorithm.init) ?? passwordAlgorithm
    }

    package var scramAlgorithm: PasswordAlgorithm {
        userOptions.first { $0.importedHashes == nil }?.algorithm
            ?? .scram(.sha256, iterations: ScramAuthenticator.defaultIterations)
    }

    // MARK: Changes

    package func editor(of kind: ChainKind) -> ChainEditor {
        let configured: [any EntrySettings] =
            kind == .authentication ? settings.authenticators : settings.authorization.sources
        return ChainEditor(
            kind: kind, configured: configured.map { .init(id: $0.id, definition: $0.shown, isFromFile: true) },
            table: chainTable, catalogue: settings.catalogue, resources: resources)
    }

    /// A change that replaces the given keys of `authorization`; the others keep their values.
    package func changingAuthorization(_ keys: JSONValue) throws(AccessFailure) -> ChainTable.Change {
        _ = try settings.authorization.applying(keys, types: settings.catalogue.sources)
        return {
            $0.settings = $0.settings?.overlaid(by: keys) ?? keys
            if keys["no_match"] != nil { $0.implied.remove(.noMatch) }
        }
    }

    /// A change that creates the source of the built-in rules; nil if there is one, enabled or not.
    package var addingBuiltInSource: ChainTable.Change? {
        let configured = settings.authorization
        guard chainTable.definitions.lacksBuiltInSource(configured) else { return nil }
        return { $0.addBuiltInSource(configured) }
    }

    /// The change, with `no_match: deny` if it enables the first source. That value is stored, so that nodes of all
    /// versions apply it, and so that sources which an earlier version has stored without one keep their `allow`.
    package func denyingByDefault(_ change: @escaping ChainTable.Change) -> ChainTable.Change {
        { [self] definitions throws(AccessFailure) in
            let hadSource = definitions.hasSource
            try change(&definitions)
            if !hadSource { definitions.denyByDefault(settings.authorization) }
        }
    }

    /// The change, which fails if another rule would trust an unverified name after it.
    package func verifyingNames(_ change: @escaping ChainTable.Change) -> ChainTable.Change {
        { [self] definitions throws(AccessFailure) in
            let earlier = StoredAccessControl(settings, definitions: definitions).identityErrors(with: rules)
            try change(&definitions)
            try IdentityWarning.refuse(
                StoredAccessControl(settings, definitions: definitions).identityErrors(with: rules), beyond: earlier)
        }
    }

    /// Refuses built-in rules that trust an unverified name.
    /// - Parameter replacesList: whether they replace the subject's list, whose own such rules may come back in them.
    package func verifyNames(in drafts: [JSONValue], for subject: BuiltInRules.Subject, replacesList: Bool)
        throws(AccessFailure)
    {
        guard !settings.allowsUnverifiedNames else { return }
        let check = identityCheck
        try IdentityWarning.refuse(
            check.warnings(drafts: drafts, for: subject),
            beyond: replacesList ? check.warnings(rules, for: subject) : [])
    }

    /// Activates the entries of the ``chainTable``.
    package func activateChains() { builder.withLock { activate(&$0) } }

    /// Reads the files again. What cannot be read stays as it was.
    /// - Returns: one sentence per problem, and the names in UTF-8 of the users that password files no longer have.
    package func reload() -> (problems: [String], removed: Set<[UInt8]>) {
        var problems: [String] = []
        var removed: Set<[UInt8]> = []
        for link in active.authenticatorLinks {
            do throws(AccessFailure) { removed.formUnion(try link.instance.reload()) } catch {
                problems.append("\(error)")
            }
        }
        let check = settings.allowsUnverifiedNames ? nil : identityCheck
        builder.withLock { builder in
            do throws(AccessFailure) { try builder.reloadAccessLists(chainTable.definitions, check: check) } catch {
                problems.append("\(error)")
            }
            activate(&builder)
        }
        return (problems, removed)
    }

    private func activate(_ builder: inout ChainBuilder) {
        let new = builder.build(chainTable.definitions)
        // Released outside the lock, since a link stops then.
        let old = chains.withLock { exchange(&$0, with: new) }
        isAuthorizing.store(new.authorizes, ordering: .relaxed)
        withExtendedLifetime(old, changed)
    }

    /// Voids the decisions that shards have cached.
    package func changed() { generations.wrappingAdd(1, ordering: .releasing) }

    // MARK: Reports

    /// The enabled entries, in the order of the chains.
    package var statuses: [ChainEntryStatus] { active.statuses }

    package var comparedChains: ComparedChains { active.compared }

    package var logins: [ListenerLogin] { active.logins }

    package var identityCheck: IdentityCheck { IdentityCheck(settings.names, logins: logins) }

    /// Of the mountpoints and the enabled sources; those of the built-in rules, which may be many, come last.
    package func identityWarnings() -> [IdentityWarning] {
        let check = identityCheck
        let ofSources = active.sources.flatMap { check.warnings($0.settings, rules: $0.rules) }
        return check.mountpointWarnings + ofSources + (asksRules ? check.warnings(rules) : [])
    }

    package var gaps: [AccessGap] {
        AccessGap.all(in: chainTable.definitions, settings.authorization, hasRules: rules.count > 0)
    }

    /// Logs how many lines were left out lately. To be called now and then.
    package func flushLines() { resources.lines.flush() }

    package func stop() {
        let active = active
        for link in active.authenticatorLinks { link.member?.stop() }
        for link in active.authorization.links { link.member?.stop() }
    }
}
