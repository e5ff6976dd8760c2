import JSONTree

/// The settings that come with the first authorizer or built-in rule.
extension ChainDefinitions {
    var hasSource: Bool {
        entries[.authorization, default: []].contains {
            ChainEditor.Entry(id: $0.id, definition: $0.definition, isFromFile: false).isEnabled
        }
    }

    /// A disabled source counts as present.
    func lacksBuiltInSource(_ configured: AuthorizationSettings) -> Bool {
        !configured.listsBuiltInSource
            && !entries[.authorization, default: []].contains { $0.id == BuiltInSourceOptions.name }
    }

    /// Whether a source is enabled although nothing has set `no_match`.
    func lacksNoMatch(_ configured: AuthorizationSettings) -> Bool {
        !configured.isConfigured && hasSource && settings?["no_match"] == nil
    }

    mutating func addBuiltInSource(_ configured: AuthorizationSettings) {
        guard lacksBuiltInSource(configured) else { return }
        let id = BuiltInSourceOptions.name
        entries[.authorization, default: []].insert(
            Entry(id: id, definition: ["type": .string(id)], position: 0), at: 0)
        implied.insert(.builtInSource)
    }

    mutating func denyByDefault(_ configured: AuthorizationSettings) {
        guard lacksNoMatch(configured) else { return }
        let deny: JSONValue = ["no_match": "deny"]
        settings = settings?.overlaid(by: deny) ?? deny
        implied.insert(.noMatch)
    }

    /// Returns what a new data directory gets from this seed.
    /// - Parameter withRules: whether it also gets built-in rules.
    func planted(_ configured: AuthorizationSettings, withRules: Bool) -> Self {
        var planted = self
        if withRules { planted.addBuiltInSource(configured) }
        planted.denyByDefault(configured)
        return planted
    }
}
