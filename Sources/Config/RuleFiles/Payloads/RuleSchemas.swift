import ConfigSchema
import RuleEngine

struct SchemaDefinition: Sendable {
    let schema: PayloadSchema
    /// With its files'.
    let content: DefinitionContent
}

/// The schemas of a set of files.
struct RuleSchemas: Sendable {
    /// By name.
    var definitions: [String: SchemaDefinition] = [:]
    /// By name, the errors of the schemas that cannot be compiled.
    var broken: [String: [ConfigProblem]] = [:]
    private(set) var problems: [ConfigProblem] = []
}

extension RuleSchemas {
    init(_ documents: RuleDocuments) {
        self.init()
        for entry in documents[.schema] {
            var context = ReadContext(path: ResourceKind.schema.path + [entry.name])
            definitions[entry.name] = Self.read(entry, documents, &context)
            problems += context.problems
            if definitions[entry.name] == nil { broken[entry.name] = context.problems.filter { $0.severity == .error } }
        }
    }

    private static func read(_ entry: YAMLEntry, _ documents: RuleDocuments, _ context: inout ReadContext)
        -> SchemaDefinition?
    {
        guard let values = SchemaFields.all.read(entry.value, &context) else { return nil }
        var reader = SchemaReader(entry, values, in: documents)
        var definition: SchemaDefinition?
        var errors: [ConfigProblem] = []
        do throws(SchemaFailure) { definition = try reader.read() } catch { errors = error.problems }
        for var problem in errors + reader.warnings {
            problem.message = "schema \(entry.name): \(problem.message)"
            context.report(problem)
        }
        return definition
    }

    /// The schema that a key names; nil after a report. The errors of a broken schema are reported again, so that they are
    /// its user's too.
    func definition(namedBy node: YAMLNode, _ context: inout ReadContext) -> SchemaDefinition? {
        let name = node.text ?? ""
        if let definition = definitions[name] { return definition }
        if let errors = broken[name] {
            errors.forEach { context.report($0) }
            return nil
        }
        let near = didYouMean(name, (Array(definitions.keys) + broken.keys).sorted())
        context.report(
            node.problem(
                .unknownReference, "the schema \"\(name)\" is not defined",
                hint: near.map { "did you mean \"\($0)\"?" } ?? "define it under schema_registry.schemas"))
        return nil
    }
}

extension ProtobufSchema {
    /// The message that a field of `values` names, or the file's only one; nil after a report.
    func codec(namedBy field: Field<String?>, in values: ConfigValues, _ context: inout ReadContext) -> ProtobufCodec? {
        func list(_ names: [String]) -> String {
            guard !names.isEmpty else { return "the schema has no messages" }
            return "choose one of " + names.prefix(10).joined(separator: ", ") + (names.count > 10 ? ", …" : "")
        }
        guard let name = values[field] else {
            if topLevelNames.count == 1, let codec = codec(named: topLevelNames[0]) { return codec }
            let message = "\(context.pathText) needs the key \"\(field.name)\""
            context.report(values.problem(.missingKey, message, hint: list(messageNames), at: field))
            return nil
        }
        if let codec = codec(named: name) { return codec }
        func short(_ name: String) -> String { String(name.split(separator: ".").last ?? "") }
        let meant = didYouMean(short(name), messageNames.map(short))
        let namesakes = messageNames.filter { short($0) == short(name) }
        let near = namesakes.first ?? didYouMean(name, messageNames) ?? messageNames.first { short($0) == meant }
        let hint = namesakes.count > 1 ? list(namesakes) : near.map { "did you mean \"\($0)\"?" } ?? list(messageNames)
        context.report(
            values.problem(.unknownReference, "the schema has no message \"\(name)\"", hint: hint, at: field))
        return nil
    }
}
