import ConfigSchema
import RuleEngine
import Topics

/// The schemas and the payload declarations that rules are compiled with.
struct RulePayloads: Sendable {
    let schemas: RuleSchemas
    let catalog: PayloadCatalog
    private(set) var problems: [ConfigProblem] = []
    private var brokenDeclarations: [(name: String, filters: [String], errors: [ConfigProblem])] = []

    /// Those of one set of files.
    /// - Parameter elsewhere: the topics of other sets' declarations.
    init(_ documents: RuleDocuments, elsewhere: TopicClaims = TopicClaims()) {
        let schemas = RuleSchemas(documents)
        let variables = SharedVariables(documents)
        var readers = documents[.payload].map { DeclarationReader($0, variables, schemas) }
        var filterCount = 0
        for index in readers.indices {
            filterCount += readers[index].filters.count
            guard filterCount > TopicClaims.maxFilters, let last = readers[index].filters.last else { continue }
            readers[index].refuse(
                last.node.problem(
                    .outOfRange, "payloads has more than \(TopicClaims.maxFilters) topic filters",
                    hint: "use wildcards"))
        }
        self.init(schemas, readers, elsewhere.without(Set(readers.map(\.name))))
    }

    /// The active ones of several sets. The result depends on nothing but their text, so it is the same on every node.
    ///
    /// Each set is checked against the others when it is submitted. Declarations can overlap all the same, as while one is
    /// renamed node by node; one that refuses messages wins then, and otherwise the first by name.
    init(_ sets: [RuleFileSet]) {
        let sets = sets.filter { $0.accepts(anyOf: .schema) || $0.accepts(anyOf: .payload) }.map { set in
            let documents = RuleDocuments(set.sources)
            return (accepted: set.accepted, documents: documents, schemas: RuleSchemas(documents))
        }
        var active = RuleSchemas()
        for set in sets {
            for entry in set.documents[.schema] where set.accepted.contains(ResourceKind.schema.id(entry.name)) {
                active.definitions[entry.name] = set.schemas.definitions[entry.name]
                active.broken[entry.name] = set.schemas.broken[entry.name]
            }
        }
        var readers: [DeclarationReader] = []
        for set in sets {
            let variables = SharedVariables(set.documents)
            for entry in set.documents[.payload] where set.accepted.contains(ResourceKind.payload.id(entry.name)) {
                // Another owner's version of its schema must not take a declaration away.
                let reader = DeclarationReader(entry, variables, active)
                readers.append(reader.declaration == nil ? DeclarationReader(entry, variables, set.schemas) : reader)
            }
        }
        func rank(_ reader: DeclarationReader) -> (Int, String) {
            (reader.declaration?.onInvalid == .pass ? 1 : 0, reader.name)
        }
        self.init(active, readers.sorted { rank($0) < rank($1) }, TopicClaims())
    }

    /// Those that a loaded rule set has.
    init(of definition: RuleSetDefinition) {
        var schemas = RuleSchemas()
        schemas.definitions = definition.schemas
        self.schemas = schemas
        catalog = definition.payloads
    }

    /// Of two declarations that overlap, the later one is broken.
    private init(_ schemas: RuleSchemas, _ readers: [DeclarationReader], _ elsewhere: TopicClaims) {
        self.schemas = schemas
        problems = schemas.problems
        var claims = TopicClaims()
        var declarations: [PayloadDeclaration] = []
        for var reader in readers {
            if reader.declaration != nil,
                let conflict = elsewhere.conflict(with: reader) ?? claims.conflict(with: reader)
            {
                reader.refuse(conflict)
            }
            problems += reader.problems
            if let declaration = reader.declaration {
                claims.add(reader.name, reader.filters)
                declarations.append(declaration)
            } else {
                brokenDeclarations.append(
                    (reader.name, reader.filters.map(\.text), reader.problems.filter { $0.severity == .error }))
            }
        }
        catalog =
            readers.isEmpty && schemas.definitions.isEmpty
            ? .empty
            : PayloadCatalog(
                schemas: schemas.definitions.mapValues(\.schema),
                declarations: declarations.sorted { $0.name < $1.name },
                brokenFilters: brokenDeclarations.flatMap(\.filters).sorted()
            )
    }

    /// By id.
    var broken: [String: [ConfigProblem]] {
        var broken: [String: [ConfigProblem]] = [:]
        for (name, errors) in schemas.broken { broken[ResourceKind.schema.id(name)] = errors }
        for declaration in brokenDeclarations { broken[ResourceKind.payload.id(declaration.name)] = declaration.errors }
        return broken
    }

    /// Without them, the rule would read its payloads as JSON. A rule that only passes payloads on needs none.
    func errors(ofDeclarationsReadBy rule: CompiledRule) -> [ConfigProblem] {
        guard !brokenDeclarations.isEmpty, !rule.paths.isEmpty else { return [] }
        let declared = rule.declarations.flatMap(\.topics)
        var undeclared: [String] = []
        for case .filter(let filter) in rule.topics
        where !declared.contains(where: { FilterRelation.isSubset(filter, of: $0) }) {
            undeclared.append(filter)
        }
        return brokenDeclarations.filter { declaration in
            declaration.filters.contains { own in undeclared.contains { FilterRelation.overlap(own, $0) } }
        }.flatMap(\.errors)
    }
}
