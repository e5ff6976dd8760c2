import ConfigSchema
import RuleEngine

/// Reads one entry of `payloads`.
struct DeclarationReader {
    let name: String
    /// Known even if other keys have errors.
    let filters: [TopicFilterNode]
    /// Nil if it has errors.
    private(set) var declaration: PayloadDeclaration?
    private var context: ReadContext

    init(_ entry: YAMLEntry, _ variables: SharedVariables, _ schemas: RuleSchemas) {
        name = entry.name
        filters = Self.filters(of: entry, variables)
        context = ReadContext(path: ResourceKind.payload.path + [entry.name])
        guard let node = variables.resolve(entry.value, &context), let values = PayloadFields.all.read(node, &context)
        else { return }
        declaration = read(values, schemas)
    }

    var problems: [ConfigProblem] { context.problems }

    /// None if they have an error.
    static func filters(of entry: YAMLEntry, _ variables: SharedVariables) -> [TopicFilterNode] {
        var unused = ReadContext()
        guard let written = entry.value[PayloadFields.topics.name], let node = variables.resolve(written, &unused)
        else { return [] }
        return FieldType.payloadTopics.read(node, &unused) ?? []
    }

    mutating func refuse(_ problem: ConfigProblem) {
        context.report(problem)
        declaration = nil
    }

    private mutating func read(_ values: ConfigValues, _ schemas: RuleSchemas) -> PayloadDeclaration? {
        var definition: SchemaDefinition?
        if let node = values.node(PayloadFields.schema) {
            definition = schemas.definition(namedBy: node, &context)
            guard definition != nil else { return nil }
        }
        guard let format = format(values, definition?.schema) else { return nil }
        var message: ProtobufCodec?
        var validator: JSONSchemaValidator?
        switch definition?.schema {
        case .protobuf(let schema)?:
            message = schema.codec(namedBy: PayloadFields.message, in: values, &context)
            guard message != nil else { return nil }
        case .json(let schema)?: validator = schema
        case nil: break
        }
        let written = values.node.removing(PayloadFields.description.name).rest.canonicalJSON
        return PayloadDeclaration(
            name: name, topics: values[PayloadFields.topics].map(\.text), format: format,
            schemaName: values[PayloadFields.schema], message: message, validator: validator,
            onInvalid: values[PayloadFields.onInvalid], integerKeys: values[PayloadFields.integerKeys],
            contentHash: DefinitionContent(name, written, definition?.content.hash ?? "").hash)
    }

    /// Nil after a report that the format, the schema and the message do not fit together.
    private mutating func format(_ values: ConfigValues, _ schema: PayloadSchema?) -> PayloadDeclaration.Format? {
        let isProtobuf = if case .protobuf? = schema { true } else { false }
        let implied: PayloadDeclaration.Format? = schema == nil ? nil : isProtobuf ? .protobuf : .json
        let problem: ConfigProblem
        switch values[PayloadFields.format] ?? implied {
        case nil:
            problem = values.node.problem(
                .missingKey, "\(context.pathText) needs the key \"format\"",
                hint: "it takes \(PayloadFields.format.expectation)")
        case .protobuf? where schema == nil:
            problem = values.problem(
                .missingKey, "the format protobuf needs the key \"schema\"",
                hint: "define the .proto file under schema_registry.schemas", at: PayloadFields.format)
        case .sparkplug? where schema != nil:
            problem = values.problem(
                .conflict, "the schema of sparkplug is built in", hint: "remove this key", at: PayloadFields.schema)
        case let format? where (format == .protobuf) != isProtobuf:
            problem = values.problem(
                .conflict, "the format \(format) needs a schema of type \(isProtobuf ? "json" : "protobuf")",
                hint: "this one has the type \(isProtobuf ? "protobuf" : "json")", at: PayloadFields.schema)
        case let format? where format != .protobuf && values.isSet(PayloadFields.message):
            problem = values.problem(
                .conflict, "only protobuf has a \"message\"", hint: "remove it", at: PayloadFields.message)
        case let format? where format != .cbor && values.isSet(PayloadFields.integerKeys):
            problem = values.problem(
                .conflict, "only cbor has \"integer_keys\"", hint: "remove it", at: PayloadFields.integerKeys)
        case let format?: return format
        }
        context.report(problem)
        return nil
    }
}
