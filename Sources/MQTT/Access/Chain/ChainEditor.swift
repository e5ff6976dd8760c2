package import ConfigSchema
package import JSONTree

/// Lists the entries of one chain, and turns the API's requests into changes of the ``ChainTable``. The configuration's
/// entries are read-only.
package struct ChainEditor: Sendable {
    package struct Entry: Sendable {
        package let id: String
        /// Without secrets.
        package let definition: JSONValue
        package let isFromFile: Bool

        package var isEnabled: Bool { definition["enable"].map { $0.text.lowercased().contains("true") } ?? true }
    }

    /// [EMQX: position]
    package enum Position: Sendable {
        case front, rear
        case before(String)
        case after(String)
    }

    let kind: ChainKind
    let configured: [Entry]
    let table: ChainTable
    let catalogue: AccessCatalogue
    let resources: AccessResources

    private var noun: String { kind == .authentication ? "authenticator" : "source" }

    /// In the order in which they are asked.
    package var entries: [Entry] { entries(of: table.definitions) }

    package func entry(_ id: String) throws(AccessFailure) -> Entry {
        let matching = entries.filter { $0.id == id }
        guard let entry = matching.first(where: { !$0.isFromFile }) ?? matching.first else { throw notFound(id) }
        return entry
    }

    /// As in EMQX, a new authenticator is asked last and a new source first.
    /// - Parameter mayReadFiles: whether the entry may name files of the node.
    package func create(_ definition: JSONValue, mayReadFiles: Bool) throws(AccessFailure) -> (
        id: String, change: ChainTable.Change
    ) {
        let definition = try withSecrets(definition, of: nil)
        let id = try validate(definition, mayReadFiles: mayReadFiles)
        let change: ChainTable.Change = { definitions throws(AccessFailure) in
            if id == BuiltInSourceOptions.name, definitions.implied.remove(.builtInSource) != nil {
                definitions.entries[kind]?.removeAll { $0.id == id }
            }
            guard !entries(of: definitions).contains(where: { $0.id == id }) else {
                throw AccessFailure("the \(noun) \(id) already exists", .alreadyExists)
            }
            let isLast = kind == .authentication
            var list = definitions.entries[kind] ?? []
            list.insert(.init(id: id, definition: definition, position: isLast ? nil : 0), at: isLast ? list.count : 0)
            definitions.entries[kind] = list
        }
        return (id, change)
    }

    /// A masked secret keeps its stored value, unless it would go to another address.
    package func replace(_ id: String, with definition: JSONValue, mayReadFiles: Bool) throws(AccessFailure)
        -> ChainTable.Change
    {
        let definition = try withSecrets(definition, of: id)
        let newID = try validate(definition, mayReadFiles: mayReadFiles)
        guard newID == id else {
            throw AccessFailure("the \(noun) \(id) cannot be changed to \(newID); create that one instead")
        }
        return { definitions throws(AccessFailure) in
            let index = try index(of: id, in: definitions)
            definitions.entries[kind]?[index].definition = definition
            if id == BuiltInSourceOptions.name { definitions.implied.remove(.builtInSource) }
        }
    }

    package func delete(_ id: String) -> ChainTable.Change {
        { definitions throws(AccessFailure) in
            let index = try index(of: id, in: definitions)
            definitions.entries[kind]?.remove(at: index)
        }
    }

    package func move(_ id: String, to position: Position) -> ChainTable.Change {
        { definitions throws(AccessFailure) in
            var ids = entries(of: definitions).map(\.id)
            guard let current = ids.firstIndex(of: id) else { throw notFound(id) }
            ids.remove(at: current)
            switch position {
            case .front: ids.insert(id, at: 0)
            case .rear: ids.append(id)
            case .before(let other), .after(let other):
                guard let index = ids.firstIndex(of: other) else { throw notFound(other) }
                if case .before = position { ids.insert(id, at: index) } else { ids.insert(id, at: index + 1) }
            }
            try reorder(ids)(&definitions)
        }
    }

    /// - Parameter ids: of all entries.
    package func reorder(_ ids: [String]) -> ChainTable.Change {
        { definitions throws(AccessFailure) in
            let current = entries(of: definitions).map(\.id)
            guard ids.sorted() == current.sorted() else {
                throw AccessFailure("the order must name each of \(current.joined(separator: ", ")) once")
            }
            var remaining = definitions.entries[kind] ?? []
            var ordered: [ChainDefinitions.Entry] = []
            var passed = 0
            for id in ids {
                if let index = remaining.firstIndex(where: { $0.id == id }) {
                    ordered.append(remaining.remove(at: index))
                    ordered[ordered.count - 1].position = passed
                } else {
                    guard configured[passed].id == id else { throw readOnly(id) }
                    passed += 1
                }
            }
            definitions.entries[kind] = ordered
        }
    }

    /// The errors in a draft's keys. It is not started, so a change may find more.
    package func problems(in draft: JSONValue) throws(AccessFailure) -> [ConfigProblem] {
        let definition = Self.normalized(draft)
        guard kind == .authentication else { return try catalogue.sources.problems(in: definition) }
        return try catalogue.authenticators.problems(in: definition)
    }

    /// A chain that consists of an entry that is not stored. It stops when it is released.
    /// - Parameter id: of the stored entry whose secrets the masks stand for.
    package func authenticationChain(of draft: JSONValue, replacing id: String?, mayReadFiles: Bool)
        throws(AccessFailure) -> AuthenticationChain
    {
        assert(kind == .authentication, "The editor has the stored authenticators.")
        var definition = try withSecrets(draft, of: id)
        definition["enable"] = nil
        let link = try startAuthenticator(definition, mayReadFiles: mayReadFiles).link
        return AuthenticationChain(link.map { [$0] } ?? [], pool: resources.hashing)
    }

    /// Like ``authenticationChain(of:replacing:mayReadFiles:)``.
    package func authorizationChain(
        of draft: JSONValue, replacing id: String?, mayReadFiles: Bool, settings: AuthorizationSettings
    ) throws(AccessFailure) -> AuthorizationChain {
        assert(kind == .authorization, "The editor has the stored sources.")
        var definition = try withSecrets(draft, of: id)
        definition["enable"] = nil
        let link = try startSource(definition, mayReadFiles: mayReadFiles).link
        return AuthorizationChain(link.map { [$0] } ?? [], settings)
    }

    /// - Parameter id: of the stored entry whose secrets the masks stand for.
    private func withSecrets(_ definition: JSONValue, of id: String?) throws(AccessFailure) -> JSONValue {
        guard let id else { return try Self.normalized(definition).restoringSecrets(of: nil, shown: nil) }
        let definitions = table.definitions
        let stored = definitions.entries[kind, default: []][try index(of: id, in: definitions)].definition
        let shown = self.shown(stored)
        let destinations = catalogue.authenticators.destinations.union(catalogue.sources.destinations)
        let isMoved = destinations.contains { ![shown[$0], stored[$0]].contains(definition[$0]) }
        return try Self.normalized(definition).restoringSecrets(of: isMoved ? nil : stored, shown: shown)
    }

    private func entries(of definitions: ChainDefinitions) -> [Entry] {
        definitions.merged(kind, with: configured) {
            Entry(id: $0.id, definition: shown($0.definition), isFromFile: false)
        }
    }

    private func index(of id: String, in definitions: ChainDefinitions) throws(AccessFailure) -> Int {
        if let index = definitions.entries[kind]?.firstIndex(where: { $0.id == id }) { return index }
        throw configured.contains { $0.id == id } ? readOnly(id) : notFound(id)
    }

    /// Starts the entry once, so that what it cannot do here is refused before it is stored.
    /// - Returns: its id.
    private func validate(_ definition: JSONValue, mayReadFiles: Bool) throws(AccessFailure) -> String {
        guard kind == .authentication else { return try startSource(definition, mayReadFiles: mayReadFiles).id }
        return try startAuthenticator(definition, mayReadFiles: mayReadFiles).id
    }

    /// - Returns: no link for a disabled entry, like the next.
    private func startSource(_ definition: JSONValue, mayReadFiles: Bool) throws(AccessFailure) -> (
        id: String, link: SourceLink?
    ) {
        let (id, settings) = try catalogue.sources.read(definition)
        guard let settings else { return (id, nil) }
        if !mayReadFiles { try Self.requireNoFiles(settings) }
        return (id, SourceLink(id: id, try settings.options.make(resources)))
    }

    private func startAuthenticator(_ definition: JSONValue, mayReadFiles: Bool) throws(AccessFailure) -> (
        id: String, link: AuthenticatorLink?
    ) {
        let (id, settings) = try catalogue.authenticators.read(definition)
        guard let settings else { return (id, nil) }
        guard settings.builtInUsers?.bootstrap == nil else {
            throw AccessFailure(
                "bootstrap_file belongs in the configuration\nNext: POST /authentication/\(id)/import_users")
        }
        if !mayReadFiles { try Self.requireNoFiles(settings) }
        return (id, AuthenticatorLink(id: id, try settings.options.make(resources)))
    }

    private static func requireNoFiles(_ settings: some EntrySettings) throws(AccessFailure) {
        guard let path = settings.files.first else { return }
        throw AccessFailure(
            "it uses the node's file \(path)\nNext: send the file's content, or set dashboard.allow_host_access",
            .forbidden)
    }

    /// Without what responses add, and without the file that EMQX names by default.
    private static func normalized(_ definition: JSONValue) -> JSONValue {
        guard var members = definition.members else { return definition }
        members["id"] = nil
        members["origin"] = nil
        if members["bootstrap_file"]?.string?.hasPrefix("${EMQX_ETC_DIR}") == true { members["bootstrap_file"] = nil }
        return .object(members)
    }

    private func shown(_ definition: JSONValue) -> JSONValue {
        let secrets = catalogue.authenticators.secrets.union(catalogue.sources.secrets)
        // It was parsed before it was stored.
        return (try? YAMLNode(definition: definition)).map { JSONValue(showing: $0, secrets: secrets) } ?? [:]
    }

    private func notFound(_ id: String) -> AccessFailure { AccessFailure("there is no \(noun) \(id)", .notFound) }

    private func readOnly(_ id: String) -> AccessFailure {
        AccessFailure(
            "the \(noun) \(id) is in the node's configuration\nNext: change it there and restart the node", .readOnly)
    }
}
