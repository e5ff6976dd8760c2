import Buffers
package import ConfigSchema

/// What an object of rule files is called and hashes to, before references to variables and secrets are looked up: the same on
/// every node that has the same files.
package struct RuleIndexEntry: Sendable, Equatable {
    /// `rule:alert`, `action:http:alerts`, `connector:http:hooks`, `table:devices`, `schema:order`, `payload:orders`.
    package var id: String
    /// Over what it says with its defaults, without its tests. [FNV-1a]
    package var hash: UInt64
    package var file: String
    package var line: Int
}

package enum RuleIndex {
    /// The objects of files that are right, in their order.
    package static func entries(_ sources: [SourceFile]) -> [RuleIndexEntry] {
        let documents = RuleDocuments(sources)
        let variables = documents.variables.map { "\($0.name)=\($0.value.canonicalJSON)" }.sorted().joined(
            separator: "\n")
        let resources = ResourceKind.allCases.flatMap { kind in
            documents[kind].enumerated().map { index, entry in
                // A transformation changes with its place in the order.
                let written =
                    kind == .transformation
                    ? entry.value.removing("tests").rest.canonicalJSON + (documents[kind][..<index].last?.name ?? "")
                    : entry.value.canonicalJSON
                let says = written + documents.version(of: kind, entry.name).hashSuffix
                let uses =
                    kind.actsOnMessages && says.contains("${var:")
                    ? variables : AttachedData.fingerprint(documents.parts(of: kind, entry.name))
                return RuleIndexEntry(
                    id: kind.id(entry.name), hash: DefinitionContent(says, uses).number, file: entry.key.source.name,
                    line: entry.key.start.line)
            }
        }
        return resources
            + documents.objects.map { object in
                let (rest, _) = object.node.merged(over: documents.defaults[object.defaultsKey]).removing("tests")
                let says = rest.canonicalJSON
                var text = "\(object.kind.rawValue)\n\(object.version.fingerprint)\n\(says)"
                if says.contains("${var:") { text += "\n\(variables)" }
                return RuleIndexEntry(
                    id: RuleObjectDocument(object.kind, type: object.type, name: object.name).id, hash: text.fnv1a,
                    file: object.key.source.name, line: object.key.start.line)
            }
    }

    /// What files define and no other file may define again: objects, variables, defaults.
    package static func definitions(_ sources: [SourceFile]) -> Set<String> { RuleDocuments(sources).definitions }

    /// Whether the id is that of a schema, a payload declaration, a validation or a transformation.
    package static func isAboutPayloads(id: String) -> Bool { ResourceKind(id: id).map { $0 != .table } ?? false }

    /// Whether the object has an effect even if no other object uses it.
    package static func actsAlone(id: String) -> Bool {
        id.hasPrefix("rule:") || ResourceKind(id: id)?.actsOnMessages == true
    }
}

/// Files that stand on their own, of which some objects count.
package struct RuleFileSet: Sendable {
    package var sources: [SourceFile]
    /// Ids as in ``RuleIndexEntry/id``.
    package var accepted: Set<String>

    /// Whether they were made through the API: see `LoadOptions.isRestricted`. They may use the actions of earlier sets.
    package var isFromAPI: Bool

    package init(sources: [SourceFile], accepted: Set<String>, isFromAPI: Bool = false) {
        self.isFromAPI = isFromAPI
        self.sources = sources
        self.accepted = accepted
    }

    func accepts(anyOf kind: ResourceKind) -> Bool {
        let prefix = kind.id("")
        return accepted.contains { $0.hasPrefix(prefix) }
    }

    fileprivate func accepts(action: ActionDefinition) -> Bool {
        accepted.contains(action.owner.map { "rule:\($0)" } ?? "action:\(action.id)")
    }

    fileprivate func accepts(connector: ConnectorDefinition) -> Bool {
        accepts(name: connector.name, otherwise: "connector:\(connector.id)")
    }

    /// What stands inside a rule bears its name, `<rule>~<n>`.
    private func accepts(name: String, otherwise id: String) -> Bool {
        guard let tilde = name.firstIndex(of: "~") else { return accepted.contains(id) }
        return accepted.contains("rule:\(name[..<tilde])")
    }

    fileprivate func accepts(broken id: String) -> Bool {
        if ["rule:", "source:"].contains(where: id.hasPrefix) || ResourceKind(id: id) != nil {
            return accepted.contains(id)
        }
        let name = String(id.split(separator: ":").last ?? "")
        return accepts(name: name, otherwise: id.hasPrefix("connector:") ? id : "action:\(id)")
    }
}

extension RuleFileLoader {
    /// Several sets of files at once: of each what counts. What is wrong with an object is in ``LoadedRules/broken``; the others
    /// can run.
    package static func load(_ sets: [RuleFileSet], _ options: LoadOptions) -> LoadedRules {
        var result = LoadedRules()
        // A rule reads the tables, schemas and declarations that are active, whichever set they are from.
        for set in sets where set.accepts(anyOf: .table) {
            let names = Set(set.sources.map(\.name))
            let own = RuleTables(RuleDocuments(set.sources), given: [:], storedFiles: names).definitions
            result.definition.tables.merge(own.filter { set.accepted.contains(ResourceKind.table.id($0.key)) }) { $1 }
        }
        let payloads = RulePayloads(sets)
        result.definition.use(payloads)
        for set in sets {
            var options = options
            options.tables = result.definition.tables
            options.payloads = payloads
            options.toleratesSchemaChanges = true
            options.storedFiles = Set(set.sources.map(\.name))
            if set.isFromAPI {
                options.isRestricted = true
                options.externalActions = Set(result.definition.actions.map(\.id)).union(result.broken.keys)
                    .union(result.definition.sources.map { "source:\($0.id)" })
            }
            let loaded = load(set.sources, options)
            let definition = loaded.definition
            for rule in definition.rules where set.accepted.contains("rule:\(rule.id)") {
                result.definition.add(rule)
                result.warnings.add(loaded.warnings[rule: rule.id], to: rule.id)
                for case .action(let id) in rule.actions.map(\.kind) where definition.action(id) == nil {
                    guard let action = result.definition.action(id)?.masked else { continue }
                    result.warnings.add(TemplateCheck.problems(of: action, usedBy: rule), to: rule.id)
                }
            }
            for action in definition.actions where set.accepts(action: action) { result.definition.add(action) }
            for connector in definition.connectors where set.accepts(connector: connector) {
                result.definition.add(connector)
            }
            result.definition.sources += definition.sources.filter { set.accepted.contains("source:\($0.id)") }
            result.definition.validations += definition.validations.filter {
                set.accepted.contains(ResourceKind.validation.id($0.name))
            }
            for var own in definition.transformationDefinitions
            where set.accepted.contains(ResourceKind.transformation.id(own.transformation.name)) {
                own.place.isFromAPI = set.isFromAPI
                result.definition.transformationDefinitions.append(own)
            }
            for (id, problems) in loaded.broken where set.accepts(broken: id) { result.broken[id] = problems }
            result.unavailable.actions += loaded.unavailable.actions.filter { set.accepts(broken: $0.id) }
            result.unavailable.rules += loaded.unavailable.rules.filter { set.accepts(broken: "rule:\($0.id)") }
            result.unavailable.sources.merge(
                loaded.unavailable.sources.filter { set.accepts(broken: "source:\($0.key)") }
            ) { $1 }
            result.missingColumns.merge(loaded.missingColumns.filter { set.accepted.contains($0.key) }) { $1 }
            result.problems += loaded.problems
            result.files += loaded.files
        }
        result.definition.transformationDefinitions.sort { $0.place < $1.place }
        return result
    }
}
