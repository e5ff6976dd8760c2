import ConfigSchema

/// The ids (`type:name`) of the actions or the connectors that a set of files declares, valid or not.
struct DeclaredNames {
    private let ids: Set<String>
    /// By type, the names that a file may refer to: not those of inline objects.
    private let names: [String: [String]]
    private let suggestions = SuggestionBudget()

    init(_ objects: [RawObject]) {
        ids = Set(objects.map(\.id))
        names = Dictionary(grouping: objects.filter { $0.owner == nil }, by: \.type).mapValues { $0.map(\.name) }
    }

    func contains(_ id: String) -> Bool { ids.contains(id) }

    /// The id that a misspelt one may mean.
    func nearest(toID id: String) -> String? {
        suggestions.nearest(to: id, among: names.flatMap { type, names in names.map { "\(type):\($0)" } })
    }

    /// The name of that type that a misspelt one may mean.
    func nearest(toName name: String, type: String) -> String? {
        suggestions.nearest(to: name, among: names[type] ?? [])
    }
}
