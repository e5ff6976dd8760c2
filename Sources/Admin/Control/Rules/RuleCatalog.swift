import JSONTree
import Membership
import Mesh
import RuleFiles

/// The active rules, actions and connectors as they are written, with their owners.
struct RuleCatalog: Sendable {
    struct Entry: Sendable {
        let document: RuleObjectDocument
        let owned: OwnedRuleObject

        /// `file:line`; nil for an object that was made through the API.
        var origin: String? { owned.owner == RuleOwner.api ? nil : owned.object.origin }

        /// For the details of an error.
        var place: [String: JSONValue] {
            ["file": .string(owned.object.file), "line": .integer(Int(owned.object.line))]
        }

        /// Changes with the definition. The hash of an API object covers its secrets, so it is not shown.
        var revision: String { origin == nil ? "g\(owned.generation)" : metaHex(owned.object.hash) }
    }

    /// By id.
    let entries: [String: Entry]
    /// In the order in which they run.
    let transformations: [Entry]
    private let parsed: [BlobID: [RuleObjectDocument]]

    /// - Parameter previous: its files are not parsed again.
    init(_ state: MetaState, reusing previous: RuleCatalog?) {
        var parsed: [BlobID: [RuleObjectDocument]] = [:]
        var entries: [String: Entry] = [:]
        var places: [(id: String, place: TransformationPlace)] = []
        for (owner, bundle) in state.rules.bundles {
            for file in bundle.files {
                let content = RuleFileContent(path: file.path, bytes: state.bytes(of: file) ?? [])
                let documents =
                    parsed[file.blob] ?? previous?.parsed[file.blob] ?? RuleObjectDocument.all(in: [content.source])
                parsed[file.blob] = documents
                for document in documents {
                    guard let owned = state.rules.objects[document.id], owned.owner == owner,
                        owned.object.file == file.path
                    else { continue }
                    entries[document.id] = Entry(document: document, owned: owned)
                }
                for (index, document) in documents.filter({ $0.kind == .transformation }).enumerated()
                where entries[document.id].map({ ($0.owned.owner, $0.owned.object.file) == (owner, file.path) }) == true
                {
                    let place = TransformationPlace(
                        name: document.name, file: file.path, index: index, isFromAPI: owner == RuleOwner.api)
                    places.append((document.id, place))
                }
            }
        }
        self.entries = entries
        self.parsed = parsed
        transformations = places.sorted { $0.place < $1.place }.compactMap { entries[$0.id] }
    }

    func entry(_ key: ObjectKey) throws(ControlError) -> Entry {
        let found = key.kind == .rule ? rule(named: key.name) : entries[key.id]
        guard let found, key.kind == .rule || found.document.kind == key.kind else { throw key.notFound }
        return found
    }

    /// A rule by its id, or by the name of the short form that made it.
    func rule(named name: String) -> Entry? {
        RuleObjectDocument.ruleIDs(forName: name).lazy.compactMap { entries["rule:\($0)"] }.first
    }
}
