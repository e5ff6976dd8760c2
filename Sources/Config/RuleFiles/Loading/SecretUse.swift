import Buffers
package import ConfigSchema

/// An object or a variable of rule files that refers to secrets: directly, through its defaults or through variables.
package struct SecretUse: Sendable, Equatable {
    /// As ``RuleIndexEntry/id``; nil for a variable.
    package let id: String?
    /// Such as `rule:alert`, `webhook:crm`, `connector:http:hooks` or `var:token`.
    package let user: String
    package let secrets: Set<String>

    package static func all(in sources: [SourceFile]) -> [SecretUse] {
        guard sources.contains(where: { $0.bytes.firstRange(of: "secret:".utf8) != nil }) else { return [] }
        let documents = RuleDocuments(sources)
        var variables: [String: Set<String>] = [:]
        func secrets(in node: YAMLNode) -> Set<String> {
            let text = node.canonicalJSON
            let used = variables.filter {
                text.hasSubstring("${var:\($0.key)}") || text.hasSubstring("${var:\($0.key):-")
            }
            return used.values.reduce(SecretSource.names(in: text)) { $0.union($1) }
        }
        for entry in documents.variables {
            if case let names = secrets(in: entry.value), !names.isEmpty { variables[entry.name] = names }
        }
        let objects = documents.objects.map { object in
            SecretUse(
                id: RuleObjectDocument(object.kind, type: object.type, name: object.name).id,
                user: [object.kind.rawValue, object.type, object.name].filter { !$0.isEmpty }.joined(separator: ":"),
                secrets: secrets(
                    in: object.node.merged(over: documents.defaults[object.defaultsKey]).removing("tests").0))
        }
        return objects.filter { !$0.secrets.isEmpty }
            + variables.sorted { $0.key < $1.key }.map { SecretUse(id: nil, user: "var:\($0.key)", secrets: $0.value) }
    }
}
