import ConfigSchema
import RuleEngine

/// Reads one entry of `message_transformation.transformations`.
struct TransformationReader: StageReader {
    private typealias Fields = TransformationFields

    /// Nil if it has errors, other than a missing schema.
    private(set) var transformation: MessageTransformation?
    private(set) var isEnabled = false
    private var context: ReadContext
    private let version: RuleVersion
    private let dependencies: RuleDependencies
    private let isRestricted: Bool
    /// Of the schemas and declarations that it uses.
    private var fingerprint = ""

    init(
        _ entry: YAMLEntry, _ version: RuleVersion, _ variables: SharedVariables, _ dependencies: RuleDependencies,
        isRestricted: Bool
    ) {
        self.version = version
        self.dependencies = dependencies
        self.isRestricted = isRestricted
        context = ReadContext(path: ResourceKind.transformation.path + [entry.name])
        guard let node = variables.resolve(entry.value.removing(Fields.tests.name).rest, &context),
            let values = Fields.all.read(node, &context)
        else { return }
        isEnabled = values[ValidationFields.enable]
        transformation = read(values, name: entry.name)
    }

    var problems: [ConfigProblem] { context.problems }

    private mutating func read(_ values: ConfigValues, name: String) -> MessageTransformation? {
        let operations = values[Fields.operations].compactMap { operation($0) }
        guard context.errorCount == 0 else { return nil }
        let hasCodec = values.isSet(Fields.decoder) || values.isSet(Fields.encoder)
        let fallback: MessageTransformation.Format = !hasCodec && Self.needsMembers(operations) ? .auto : .none
        let decoder = values[Fields.decoder].map { format($0) ?? .unavailable } ?? fallback
        let encoder = values[Fields.encoder].map { format($0) ?? .unavailable } ?? fallback
        if let node = values.node(Fields.decoder), !values.isSet(Fields.encoder),
            values[Fields.decoder]?[CodecFields.type] != CodecFields.Kind.none,
            !operations.contains(where: { $0.target == .payload(keys: []) })
        {
            context.report(
                node.warning(
                    .conflict, "the payload stays decoded, so messages fail unless a later transformation encodes it",
                    hint: "add payload_encoder"))
        }
        let written = values.node.removing(PayloadFields.description.name).rest.canonicalJSON
        do throws(EvaluationError) {
            return try MessageTransformation(
                name: name, topics: values[PayloadFields.topics].map(\.text),
                onFailure: values[ValidationFields.failureAction].action,
                logLevel: values[Fields.logFailure]?[Fields.level] ?? .info, decoder: decoder, encoder: encoder,
                operations: operations, catalog: dependencies.payloads.catalog.inVersion(version),
                contentHash: DefinitionContent(written, fingerprint + version.hashSuffix).hash)
        } catch {
            context.report(values.node.problem(.limit, error.explanation))
            return nil
        }
    }

    /// Whether an operation uses a member of the payload before one has replaced the payload.
    private static func needsMembers(_ operations: [MessageTransformation.Operation]) -> Bool {
        for operation in operations {
            if (operation.value.variables + [operation.key]).contains(where: { $0.hasPrefix("payload.") }) {
                return true
            }
            guard operation.target == .payload(keys: []) else { continue }
            let calls = operation.value.functions
            return calls.contains { $0.hasPrefix("maps.") } && calls.isDisjoint(with: ["json_decode", "json_encode"])
        }
        return false
    }

    /// Nil after a report.
    private mutating func operation(_ values: ConfigValues) -> MessageTransformation.Operation? {
        let key = values[Fields.key]
        guard let target = MessageTransformation.Target(key: key) else {
            context.report(
                values.problem(
                    .badValue, "a transformation cannot set \"\(key.prefix(100))\"",
                    hint: "use topic, qos, retain, user_property.NAME, payload or payload.MEMBER", at: Fields.key))
            return nil
        }
        return values.node(Fields.value).flatMap { expression($0, of: key) }.map {
            .init(key: key, target: target, value: $0)
        }
    }

    private mutating func expression(_ node: YAMLNode, of key: String) -> VariformExpression? {
        let text = node.text ?? ""
        let expression: VariformExpression
        do { expression = try VariformExpression(text, for: .transformation(version)) } catch {
            let hint =
                text.hasSubstring("${")
                ? "write a variable without ${…}, as in concat(['a/', clientid])"
                : error.description.hasPrefix("expected the end")
                    ? "expressions have no operators, and a text needs quotes" : nil
            context.report(node.problem(.badValue, "the value of \(key) is invalid: \(error)", hint: hint))
            return nil
        }
        for name in expression.variables.map({ VariformExpression.path(of: $0)[0] })
        where !MessageTransformation.variables.contains(name) {
            let near = didYouMean(name, MessageTransformation.variables).map { "did you mean \"\($0)\"?" }
            // EMQX accepts it, and fails for each message.
            context.report(
                node.problem(
                    .unknownReference, "\"\(name)\" is not a variable", severity: version < .v2 ? .warning : .error,
                    hint: near ?? "a text needs quotes within YAML's quotes, as in \"'\(name)'\""))
        }
        if isRestricted, expression.functions.contains("getenv") {
            context.report(
                node.problem(
                    .badValue, "through the API, an expression cannot use getenv", hint: "use a rule file on the node"))
        }
        return expression
    }

    /// Nil after a report.
    private mutating func format(_ values: ConfigValues) -> MessageTransformation.Format? {
        switch values[CodecFields.type] {
        case .none: return MessageTransformation.Format.none
        case .auto: return .auto
        case .json: return .json
        case .cbor, .msgpack, .sparkplug:
            let format = PayloadDeclaration.Format(rawValue: values[CodecFields.type].rawValue)
            return format?.codec.map { .binary($0.inVersion(version)) }
        case .protobuf:
            guard let node = values.node(CodecFields.schema),
                let definition = dependencies.payloads.schemas.definition(namedBy: node, &context)
            else { return nil }
            guard case .protobuf(let schema) = definition.schema else {
                context.report(node.problem(.conflict, "protobuf needs a schema of type protobuf"))
                return nil
            }
            fingerprint += " \(definition.content.hash)"
            return schema.codec(namedBy: CheckFields.messageType, in: values, &context)
                .map { .binary($0.inVersion(version)) }
        }
    }
}
