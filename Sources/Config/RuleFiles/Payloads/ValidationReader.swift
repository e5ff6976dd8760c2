import ConfigSchema
import RuleEngine

/// Reads one entry of `schema_validation.validations`.
struct ValidationReader: StageReader {
    /// Nil if it is disabled or has errors.
    private(set) var validation: PayloadValidation?
    private var context: ReadContext
    private let name: String
    private let version: RuleVersion
    private let dependencies: RuleDependencies
    /// Of the schemas, tables and declarations that its checks use.
    private var fingerprint = ""

    init(
        _ entry: YAMLEntry, _ version: RuleVersion, _ variables: SharedVariables, _ dependencies: RuleDependencies,
        isRestricted: Bool
    ) {
        name = entry.name
        self.version = version
        self.dependencies = dependencies
        context = ReadContext(path: ResourceKind.validation.path + [entry.name])
        guard let node = variables.resolve(entry.value, &context) else { return }
        for problem in isRestricted ? HostAccess.problems(in: node) : [] { context.report(problem) }
        guard let values = ValidationFields.all.read(node, &context) else { return }
        validation = read(values)
    }

    var problems: [ConfigProblem] { context.problems }

    private mutating func read(_ values: ConfigValues) -> PayloadValidation? {
        let topics = values[PayloadFields.topics].map(\.text)
        let checks = values[ValidationFields.checks].compactMap { check($0, topics) }
        guard context.errorCount == 0, values[ValidationFields.enable] else { return nil }
        assert(checks.count == values[ValidationFields.checks].count, "A check that is left out has an error.")
        let written = values.node.removing(PayloadFields.description.name).rest.canonicalJSON
        return PayloadValidation(
            name: name, topics: topics, strategy: values[ValidationFields.strategy],
            onInvalid: values[ValidationFields.failureAction].action,
            checks: checks, contentHash: DefinitionContent(written, fingerprint + version.hashSuffix).hash)
    }

    /// Nil after a report.
    private mutating func check(_ values: ConfigValues, _ topics: [String]) -> PayloadValidation.Check? {
        if let sql = values.node(CheckFields.sql) { return statement(sql, topics).map { .sql($0) } }
        guard let node = values.node(CheckFields.schema),
            let definition = dependencies.payloads.schemas.definition(namedBy: node, &context)
        else { return nil }
        fingerprint += " \(definition.content.hash)"
        switch (values[CheckFields.type], definition.schema) {
        case (.json, .json(let validator)): return .json(validator)
        case (.protobuf, .protobuf(let schema)):
            return schema.codec(namedBy: CheckFields.messageType, in: values, &context).map { .protobuf($0) }
        case (let kind, _):
            context.report(node.problem(.conflict, "a \(kind) check needs a schema of type \(kind)"))
            return nil
        }
    }

    private mutating func statement(_ written: YAMLNode, _ topics: [String]) -> CompiledRule? {
        var resources = dependencies.resources
        // A check of a field that is gone would refuse every message.
        resources.toleratesSchemaChanges = false
        let check = CheckStatement(name: name, topics: topics, options: .init(resources: resources, version: version))
        let node = FoldedComments.ended(in: written, &context) { check.compile($0).diagnostics }
        let sql = node.text ?? ""
        let (compiled, diagnostics) = check.compile(sql)
        for diagnostic in diagnostics { context.report(diagnostic.problem(in: node)) }
        let user = RuleDependencies.User(texts: [sql], compiled: compiled)
        for error in dependencies.errors(of: user) { context.report(error) }
        fingerprint += dependencies.fingerprint(of: user)
        return compiled
    }
}
