import ConfigSchema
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
        let definition = try Self.normalized(definition).restoringSecrets(of: nil, shown: nil)
        let id = try validate(definition, mayReadFiles: mayReadFiles)
        let change: ChainTable.Change = { definitions throws(AccessFailure) in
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
        let definitions = table.definitions
        let stored = definitions.entries[kind, default: []][try index(of: id, in: definitions)].definition
        let shown = Self.shown(stored)
        let isMoved = EntryKeys.destinations.contains { ![shown[$0], stored[$0]].contains(definition[$0]) }
        let definition = try Self.normalized(definition).restoringSecrets(of: isMoved ? nil : stored, shown: shown)
        let newID = try validate(definition, mayReadFiles: mayReadFiles)
        guard newID == id else {
            throw AccessFailure("the \(noun) \(id) cannot be changed to \(newID); create that one instead")
        }
        return { definitions throws(AccessFailure) in
            let index = try index(of: id, in: definitions)
            definitions.entries[kind]?[index].definition = definition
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

    private func entries(of definitions: ChainDefinitions) -> [Entry] {
        definitions.merged(kind, with: configured) {
            Entry(id: $0.id, definition: Self.shown($0.definition), isFromFile: false)
        }
    }

    private func index(of id: String, in definitions: ChainDefinitions) throws(AccessFailure) -> Int {
        if let index = definitions.entries[kind]?.firstIndex(where: { $0.id == id }) { return index }
        throw configured.contains { $0.id == id } ? readOnly(id) : notFound(id)
    }

    /// Starts the entry once, so that what it cannot do here is refused before it is stored.
    /// - Returns: its id.
    private func validate(_ definition: JSONValue, mayReadFiles: Bool) throws(AccessFailure) -> String {
        func checkFiles(_ settings: (some EntrySettings)?) throws(AccessFailure) {
            guard let path = settings?.files.first, !mayReadFiles else { return }
            throw AccessFailure(
                "it uses the node's file \(path)\nNext: send the file's content, or set dashboard.allow_host_access",
                .forbidden)
        }
        guard kind == .authentication else {
            let (id, settings) = try SourceSettings.read(definition)
            try checkFiles(settings)
            if let settings { _ = SourceLink(id: id, try settings.options.make(resources)) }
            return id
        }
        let (id, settings) = try AuthenticatorSettings.read(definition)
        guard settings?.builtInUsers?.bootstrap == nil else {
            throw AccessFailure(
                "bootstrap_file belongs in the configuration\nNext: POST /authentication/\(id)/import_users")
        }
        try checkFiles(settings)
        if let settings { _ = AuthenticatorLink(id: id, try settings.options.make(resources)) }
        return id
    }

    /// Without what responses add, and without the file that EMQX names by default.
    private static func normalized(_ definition: JSONValue) -> JSONValue {
        guard var members = definition.members else { return definition }
        members["id"] = nil
        members["origin"] = nil
        if members["bootstrap_file"]?.string?.hasPrefix("${EMQX_ETC_DIR}") == true { members["bootstrap_file"] = nil }
        return .object(members)
    }

    private static func shown(_ definition: JSONValue) -> JSONValue {
        // It was parsed before it was stored.
        (try? YAMLNode(definition: definition)).map(JSONValue.init(showing:)) ?? [:]
    }

    private func notFound(_ id: String) -> AccessFailure { AccessFailure("there is no \(noun) \(id)", .notFound) }

    private func readOnly(_ id: String) -> AccessFailure {
        AccessFailure(
            "the \(noun) \(id) is in the node's configuration\nNext: change it there and restart the node", .readOnly)
    }
}
