import JSONTree

/// The chains that a node asks. Immutable; a change makes new ones.
struct ActiveChains: Sendable {
    let authentication: AuthenticationChain
    /// By listener id, for those that have their own.
    let listeners: [String: AuthenticationChain]
    let authorization: AuthorizationChain
    /// Of all authenticators: the global chain's in their order, then the listeners'.
    let authenticators: [AuthenticatorSettings]
    /// Of the sources that run, with the rules of those that are files.
    let sources: [(settings: SourceSettings, rules: AccessRules?)]
    let logins: [ListenerLogin]
    let compared: ComparedChains

    func authentication(on listenerID: String) -> AuthenticationChain { listeners[listenerID] ?? authentication }

    /// Whether anything can be denied.
    var authorizes: Bool {
        authorization.settings.isConfigured || !authorization.links.isEmpty
            || authenticators.contains(where: \.grantsRules)
    }

    var statuses: [ChainEntryStatus] {
        func statuses(_ links: [ChainLink<some Any>], _ kind: ChainKind, on listener: String? = nil)
            -> [ChainEntryStatus]
        {
            links.enumerated().map { index, link in
                ChainEntryStatus(
                    kind: kind, listener: listener, id: link.id, number: index + 1, counts: link.counts,
                    problem: link.member?.problem, rowProblem: link.member?.rowProblem,
                    clientCertificateFile: link.member?.clientCertificateFile)
            }
        }
        return statuses(authentication.links, .authentication)
            + listeners.sorted { $0.key < $1.key }.flatMap { statuses($1.links, .authentication, on: $0) }
            + statuses(authorization.links, .authorization)
    }

    var authenticatorLinks: [AuthenticatorLink] { authentication.links + listeners.values.flatMap(\.links) }
}

/// Makes ``ActiveChains`` of the configuration and the API's entries. An unchanged entry keeps running, with its
/// connections and counts.
struct ChainBuilder: Sendable {
    private typealias RunningAuthenticator = (settings: AuthenticatorSettings?, link: AuthenticatorLink)
    private typealias RunningSource = (settings: SourceSettings?, link: SourceLink)

    private let settings: AccessSettings
    private let resources: AccessResources
    private let authenticators: [RunningAuthenticator]
    private let listeners: [String: AuthenticationChain]
    private var sources: [SourceLink] = []
    /// The API's entries, by the JSON of their definitions.
    private var apiAuthenticators: [String: RunningAuthenticator] = [:]
    private var apiSources: [String: SourceLink] = [:]

    private var catalogue: AccessCatalogue { settings.catalogue }

    /// - Throws: if an entry of the configuration cannot start.
    init(_ settings: AccessSettings, _ resources: AccessResources) throws(AccessFailure) {
        func start(_ settings: AuthenticatorSettings) throws(AccessFailure) -> AuthenticatorLink {
            AuthenticatorLink(id: settings.id, try settings.options.make(resources))
        }
        self.settings = settings
        self.resources = resources
        authenticators = Array(zip(settings.authenticators, try settings.authenticators.map(start)))
        var listeners: [String: AuthenticationChain] = [:]
        for (id, own) in settings.listenerAuthenticators where !own.isEmpty {
            listeners[id] = AuthenticationChain(try own.map(start), pool: resources.hashing, names: settings.names)
        }
        self.listeners = listeners
        for source in settings.authorization.sources {
            sources.append(SourceLink(id: source.id, try source.options.make(resources)))
        }
    }

    /// Reads the access lists again, all or none.
    /// - Parameter check: nil if the lists may gain rules that trust an unverified name.
    mutating func reloadAccessLists(_ definitions: ChainDefinitions, check: IdentityCheck?) throws(AccessFailure) {
        func reloaded(_ link: SourceLink, _ settings: SourceSettings?) throws(AccessFailure) -> SourceLink {
            guard let settings, let options = settings.options as? FileSourceOptions else { return link }
            let source = try options.make(resources)
            if let check {
                try IdentityWarning.refuse(
                    check.warnings(settings, rules: source.rules),
                    beyond: check.warnings(settings, rules: link.instance.rules))
            }
            return SourceLink(id: link.id, source, counts: link.counts)
        }
        var changed = self
        for (index, source) in settings.authorization.sources.enumerated() {
            changed.sources[index] = try reloaded(sources[index], source)
        }
        for entry in definitions.entries[.authorization] ?? [] {
            guard let link = apiSources[entry.definition.text] else { continue }
            changed.apiSources[entry.definition.text] = try reloaded(
                link, catalogue.sources.read(entry.definition).settings)
        }
        self = changed
    }

    mutating func build(_ definitions: ChainDefinitions) -> ActiveChains {
        var runningAuthenticators: [String: RunningAuthenticator] = [:]
        let authenticators = definitions.merged(.authentication, with: authenticators) { entry in
            let key = entry.definition.text
            runningAuthenticators[key] =
                apiAuthenticators[key].flatMap { $0.settings == nil ? nil : $0 } ?? authenticator(entry)
            return runningAuthenticators[key]
        }
        var runningSources: [String: SourceLink] = [:]
        let configured: [RunningSource] = zip(settings.authorization.sources, sources).map { ($0, $1) }
        let sources = definitions.merged(.authorization, with: configured) { entry in
            let key = entry.definition.text
            runningSources[key] = apiSources[key].flatMap { $0.member is BrokenEntry ? nil : $0 } ?? source(entry)
            // An entry that cannot be read has a link that reports it.
            return runningSources[key].map { (try? catalogue.sources.read(entry.definition).settings, $0) }
        }
        apiAuthenticators = runningAuthenticators
        apiSources = runningSources
        var authorization = settings.authorization
        do throws(AccessFailure) {
            if var changes = definitions.settings {
                if authorization.isConfigured, definitions.implied.contains(.noMatch) { changes["no_match"] = nil }
                authorization = try authorization.applying(changes, types: catalogue.sources)
            }
        } catch {
            authorization.isConfigured = true
            authorization.noMatch = .deny
            resources.lines.warning(
                "The API's authorization settings cannot be read, so no_match is deny.", metadata: ["error": "\(error)"]
            )
        }
        for gap in AccessGap.all(in: definitions, settings.authorization, hasRules: resources.rules.count > 0) {
            resources.lines.warning("\(gap.problem); \(gap.remedy).", metadata: [:])
        }
        // Without the API's changes, loading the configuration has reported it.
        if !definitions.isEmpty, authorization.noMatch == .allow,
            let problem = sources.last?.settings?.problemBeforeAllow
        {
            resources.lines.warning(
                "An authorization source has no effect; set no_match to deny.", metadata: ["problem": "\(problem)"])
        }
        let compared = ComparedChains(
            authentication: authenticators.map { ComparedEntry($0.link, $0.settings?.effective, $0.settings?.options) },
            listeners: Dictionary(
                uniqueKeysWithValues: listeners.map { id, chain in
                    let own = zip(chain.links, settings.listenerAuthenticators[id] ?? [])
                    return (id, own.map { ComparedEntry($0, $1.effective, $1.options) })
                }), sources: sources.map { ComparedEntry($0.link, $0.settings?.effective, $0.settings?.options) })
        return ActiveChains(
            authentication: AuthenticationChain(
                authenticators.map(\.link), pool: resources.hashing, names: settings.names),
            listeners: listeners, authorization: AuthorizationChain(sources.map(\.link), authorization),
            authenticators: authenticators.compactMap(\.settings)
                + settings.listenerAuthenticators.sorted { $0.key < $1.key }.flatMap(\.value),
            sources: sources.compactMap { source in source.settings.map { ($0, source.link.instance.rules) } },
            logins: settings.logins(chain: authenticators.map(\.settings), stored: definitions), compared: compared)
    }

    /// Nil for a disabled entry.
    private func authenticator(_ entry: ChainDefinitions.Entry) -> RunningAuthenticator? {
        do throws(AccessFailure) {
            guard let settings = try catalogue.authenticators.read(entry.definition).settings else { return nil }
            return (settings, AuthenticatorLink(id: entry.id, try settings.options.make(resources)))
        } catch { return (nil, AuthenticatorLink(id: entry.id, BrokenEntry(problem: "\(error)"))) }
    }

    private func source(_ entry: ChainDefinitions.Entry) -> SourceLink? {
        do throws(AccessFailure) {
            guard let settings = try catalogue.sources.read(entry.definition).settings else { return nil }
            return SourceLink(id: entry.id, try settings.options.make(resources))
        } catch { return SourceLink(id: entry.id, .remote(BrokenEntry(problem: "\(error)"))) }
    }
}
