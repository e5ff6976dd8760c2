import JSONTree
import Synchronization

/// The authenticators, authorization sources and authorization settings that were made through the API.
package struct ChainDefinitions: Sendable, Equatable {
    struct Entry: Sendable, Equatable {
        let id: String
        /// With its secrets.
        var definition: JSONValue
        /// How many of the configuration's entries are asked before it; nil for all.
        var position: Int?
    }

    /// A kind whose entries were all deleted keeps an empty list.
    var entries: [ChainKind: [Entry]] = [:]
    /// Keys of `authorization` that replace the configuration's.
    var settings: JSONValue?
    /// What the node has added by itself, and so yields to what a user writes later.
    var implied: Set<Implied> = []

    enum Implied: String, Sendable {
        /// The `no_match: deny` of ``settings``, which came with the first source.
        case noMatch = "no_match"
        /// The source `built_in_database`, which came with its first rule.
        case builtInSource = "built_in_database"
    }

    var isEmpty: Bool { settings == nil && entries.values.allSatisfy(\.isEmpty) }

    /// The configuration's entries and these, in the order in which they are asked.
    func merged<Item>(_ kind: ChainKind, with configured: [Item], _ item: (Entry) -> Item?) -> [Item] {
        (0...configured.count).flatMap { slot in
            entries[kind, default: []].filter { min($0.position ?? .max, configured.count) == slot }.compactMap(item)
                + configured[slot...].prefix(1)
        }
    }

    fileprivate var json: JSONValue {
        var json: JSONValue = [:]
        json["settings"] = settings
        if !implied.isEmpty { json["implied"] = .array(implied.map(\.rawValue).sorted().map(JSONValue.string)) }
        for (kind, entries) in entries {
            json[kind.rawValue] = .array(entries.map(\.json))
        }
        return json
    }
}

extension ChainDefinitions {
    init?(_ json: JSONValue?) {
        guard let json, json.members != nil else { return nil }
        settings = json["settings"]
        implied = Set((json["implied"]?.items ?? []).compactMap { $0.string.flatMap(Implied.init(rawValue:)) })
        for kind in ChainKind.allCases {
            guard let list = json[kind.rawValue] else { continue }
            guard let items = list.items else { return nil }
            entries[kind] = []
            for item in items {
                guard let entry = Entry(stored: item) else { return nil }
                entries[kind, default: []].append(entry)
            }
        }
    }
}

/// A token authenticator's `verify_sub` is stored beside its definition, since versions up to 0.5.0 refuse a key that they
/// do not know. An entry that they have stored lacks it, and keeps their behaviour.
extension ChainDefinitions.Entry {
    private static let verifiesSubject = "verify_sub"

    fileprivate var json: JSONValue {
        var (json, definition): (JSONValue, JSONValue) = (["id": .string(id)], self.definition)
        if id == "jwt" {
            json[Self.verifiesSubject] = definition[Self.verifiesSubject] ?? .boolean(true)
            definition[Self.verifiesSubject] = nil
        }
        json["definition"] = definition
        json["position"] = position.map(JSONValue.integer) ?? .null
        return json
    }

    fileprivate init?(stored item: JSONValue) {
        guard let id = item["id"]?.string, var definition = item["definition"] else { return nil }
        if id == "jwt", definition[Self.verifiesSubject] == nil {
            let value = item[Self.verifiesSubject] ?? .boolean(false)
            if value != .boolean(true) { definition[Self.verifiesSubject] = value }
        }
        self.init(id: id, definition: definition, position: item["position"]?.integer.map { max(0, $0) })
    }
}

/// Stores the ``ChainDefinitions``: in one file of the data directory, and as one row in a cluster.
package final class ChainTable: AccessTable {
    package typealias Change = @Sendable (inout ChainDefinitions) throws(AccessFailure) -> Void

    static let fileName = "chains.json"
    private static let key = "chains".bytes

    private let path: String?
    private let state: Mutex<ChainDefinitions>

    /// - Parameter path: nil keeps them in memory only.
    init(path: String?) throws(AccessFailure) {
        self.path = path
        var known = ChainDefinitions()
        if let path, let bytes = try SecretFile.read(path) {
            guard let read = ChainDefinitions(JSONValue(bytes)) else {
                throw AccessFailure("the file \(path) is damaged: it does not contain authenticators and sources")
            }
            known = read
        }
        state = Mutex(known)
    }

    var definitions: ChainDefinitions { state.withLock { $0 } }
    package var isEmpty: Bool { definitions.isEmpty }

    /// The ids of a chain's entries, and `settings` if keys of `authorization` are replaced.
    package func names(in kind: ChainKind) -> [String] {
        let definitions = definitions
        let hasSettings = kind == .authorization && definitions.settings != nil
        return definitions.entries[kind, default: []].map(\.id) + (hasSettings ? ["settings"] : [])
    }

    @discardableResult
    package func apply(_ changes: [Change]) throws(AccessFailure) -> Int {
        try state.withLock { state throws(AccessFailure) in
            var changed = state
            for change in changes { try change(&changed) }
            try write(changed)
            state = changed
        }
        return changes.count
    }

    package func rows(for changes: [Change]) throws(AccessFailure) -> [AccessRow] {
        var changed = definitions
        for change in changes { try change(&changed) }
        return [AccessRow(key: Self.key, value: changed.isEmpty ? nil : changed.json.encoded())]
    }

    package var rows: [AccessRow] {
        let definitions = definitions
        return (definitions.isEmpty ? [] : [AccessRow(key: Self.key, value: definitions.json.encoded())])
            + [AccessRow(key: [], value: [1])]
    }

    package func take(_ rows: [AccessRow], replacesAll: Bool) throws(AccessFailure) {
        var known = replacesAll ? ChainDefinitions() : definitions
        let unreadable = Self.read(rows) { _, item throws(AccessFailure) in
            guard let read = item == nil ? ChainDefinitions() : ChainDefinitions(item) else {
                throw AccessFailure("it does not contain authenticators and sources")
            }
            known = read
        }
        try Self.check(unreadable: unreadable, "lists of authenticators and sources")
        state.withLock { $0 = known }
    }

    package func save() throws(AccessFailure) { try write(definitions) }

    private func write(_ definitions: ChainDefinitions) throws(AccessFailure) {
        if let path { try SecretFile.replace(path, with: definitions.json.encoded(pretty: true)) }
    }
}
