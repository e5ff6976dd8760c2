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
    /// The settings that the node added itself. A user's later setting replaces them.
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

    var json: JSONValue {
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
    /// - Parameter isSeed: whether omitted keys have today's defaults, as in the configuration.
    init?(_ json: JSONValue?, isSeed: Bool = false) {
        guard let json, json.members != nil else { return nil }
        settings = json["settings"]
        implied = Set((json["implied"]?.items ?? []).compactMap { $0.string.flatMap(Implied.init(rawValue:)) })
        for kind in ChainKind.allCases {
            guard let list = json[kind.rawValue] else { continue }
            guard let items = list.items else { return nil }
            entries[kind] = []
            for item in items {
                guard let entry = Entry(stored: item, isSeed: isSeed) else { return nil }
                entries[kind, default: []].append(entry)
            }
        }
    }
}

/// A key whose default has changed since version 0.5.0 is stored beside its definition, as null if it is not set. An entry
/// without that marker comes from such a version, and gets the old default.
extension ChainDefinitions.Entry {
    /// A new key is left out of the stored definition, since those versions refuse a key that they do not know.
    private static func changedKey(of id: String) -> (name: String, oldDefault: JSONValue, isNew: Bool)? {
        switch id {
        case "jwt": ("verify_sub", .boolean(false), true)
        case "file": ("match_dollar", .boolean(true), true)
        case "postgresql", "mysql", "redis": ("match_dollar", .boolean(true), false)
        default: nil
        }
    }

    fileprivate var json: JSONValue {
        var (json, definition): (JSONValue, JSONValue) = (["id": .string(id)], self.definition)
        if let key = Self.changedKey(of: id) {
            json[key.name] = definition[key.name] ?? JSONValue.null
            if key.isNew { definition[key.name] = nil }
        }
        json["definition"] = definition
        json["position"] = position.map(JSONValue.integer) ?? .null
        return json
    }

    fileprivate init?(stored item: JSONValue, isSeed: Bool) {
        guard let id = item["id"]?.string, var definition = item["definition"] else { return nil }
        if let key = Self.changedKey(of: id), definition[key.name] == nil {
            let value: JSONValue = item[key.name] ?? (isSeed ? JSONValue.null : key.oldDefault)
            if value != .null { definition[key.name] = value }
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
