import ConfigSchema
import RuleEngine

/// Compiles one schema from its `source` and its attached files.
struct SchemaReader {
    private static let protobufCache = ContentCache<ProtobufSchema>()
    private static let jsonCache = ContentCache<JSONSchemaValidator>()
    private static let maxProblems = 20

    private let entry: YAMLEntry
    private let values: ConfigValues
    private let documents: RuleDocuments
    /// By the names that the compiler knows them by.
    private var texts: [String: SchemaText] = [:]
    /// About the keywords of a JSON Schema that have no effect.
    private(set) var warnings: [ConfigProblem] = []

    init(_ entry: YAMLEntry, _ values: ConfigValues, in documents: RuleDocuments) {
        self.entry = entry
        self.values = values
        self.documents = documents
    }

    private var language: SchemaFields.Language { values[SchemaFields.type] }

    mutating func read() throws(SchemaFailure) -> SchemaDefinition {
        let main = try addOwnTexts()
        if language == .protobuf { try addImportedSchemas() }
        let files = texts.mapValues(\.bytes)
        let lines = files.map { "\($0.key) \(AttachedData.fingerprint(of: $0.value))" }.sorted()
        let content = DefinitionContent(language.rawValue, main, lines.joined(separator: "\n"))
        switch language {
        case .protobuf:
            do throws(ProtoCompiler.Failure) {
                let schema = try Self.protobufCache.object(for: content) { () throws(ProtoCompiler.Failure) in
                    try ProtoCompiler.compile(main: main, files: files)
                }
                return SchemaDefinition(schema: .protobuf(schema), content: content)
            } catch { throw failure(error) }
        case .json:
            do throws(JSONSchemaValidator.Problem) {
                let validator = try Self.jsonCache.object(for: content) { () throws(JSONSchemaValidator.Problem) in
                    try JSONSchemaValidator(main: main, files: files)
                }
                warnings = validator.warnings.prefix(Self.maxProblems).flatMap { failure($0).problems }
                for index in warnings.indices { warnings[index].severity = .warning }
                return SchemaDefinition(schema: .json(validator), content: content)
            } catch { throw failure(error) }
        }
    }

    // MARK: Texts

    /// - Returns: the name of the main one.
    private mutating func addOwnTexts() throws(SchemaFailure) -> String {
        let first = try addAttachedFiles(of: entry)
        if let source = values[SchemaFields.source] {
            // The source may import a file that has the schema's name.
            let name = "\(entry.name).source.\(language == .protobuf ? "proto" : "json")"
            texts[name] = SchemaText(inline: source)
            return name
        }
        guard let first else {
            throw failure(
                "its file was not sent with the rule file", hint: "use sluice rules apply, or write it as \"source\"")
        }
        return first
    }

    /// - Returns: the name of the first one.
    private mutating func addAttachedFiles(of schema: YAMLEntry) throws(SchemaFailure) -> String? {
        let parts = documents.parts(of: .schema, schema.name)
        guard !parts.isEmpty else { return nil }
        let encoded: [UInt8]
        do throws(TextFailure) { encoded = try AttachedData.contents(parts, of: .schema) } catch {
            throw failure(error.reason)
        }
        guard let bundle = SchemaBundle(encoded: encoded) else { throw failure("the copy of its files is damaged") }
        for file in bundle.files where texts[file.name] == nil {
            let path = AttachedPath.resolved(file.path, beside: schema.key.source.name)
            texts[file.name] = try SchemaText(SourceFile(name: path, bytes: file.bytes), language)
        }
        return bundle.files.first?.name
    }

    /// `import "units.proto"` means the schema `units`, if that has a `source` and there is no such file.
    private mutating func addImportedSchemas() throws(SchemaFailure) {
        var scanned: Set<String> = []
        while let (name, text) = texts.filter({ !scanned.contains($0.key) }).min(by: { $0.key < $1.key }) {
            scanned.insert(name)
            guard texts.count <= SchemaBundle.maxFiles + 1 else {
                throw failure("it needs more than \(SchemaBundle.maxFiles) files")
            }
            for imported in ProtoCompiler.imports(of: text.bytes) where texts[imported] == nil {
                guard let schema = documents[.schema].first(where: { "\($0.name).proto" == imported }),
                    let source = schema.value["source"], source.text != nil
                else { throw notFound(imported, in: text) }
                texts[imported] = SchemaText(inline: source)
                _ = try addAttachedFiles(of: schema)
            }
        }
    }

    // MARK: Problems

    private func failure(_ message: String, hint: String? = nil) -> SchemaFailure {
        let node = values.node(SchemaFields.file) ?? values.node(SchemaFields.source) ?? entry.key
        return SchemaFailure(problems: [node.problem(.badSchema, message, hint: hint)])
    }

    private func notFound(_ imported: String, in text: SchemaText) -> SchemaFailure {
        let quoted = ["\"", "'"].compactMap { text.bytes.firstRange(of: Array("\($0)\(imported)\($0)".utf8)) }
        let problem = text.problem(
            "the import \"\(imported)\" was not found",
            hint:
                "put it beside the importing file, or in the schema's folder or a parent, up to the rule file's folder",
            atByte: quoted.first?.lowerBound ?? 0)
        return SchemaFailure(problems: [problem])
    }

    private func failure(_ failure: ProtoCompiler.Failure) -> SchemaFailure {
        let problems = failure.problems.prefix(Self.maxProblems).flatMap { problem in
            let position = SourcePosition(line: max(1, problem.line), column: max(1, problem.column))
            return texts[problem.file].map { [$0.problem(problem.message, at: position)] }
                ?? self.failure("\(problem.file): \(problem.message)").problems
        }
        return problems.isEmpty ? self.failure("it cannot be compiled") : SchemaFailure(problems: problems)
    }

    private func failure(_ problem: JSONSchemaValidator.Problem) -> SchemaFailure {
        guard let text = texts[problem.file] else { return failure(problem.message, hint: problem.hint) }
        let located =
            problem.offset.map { text.problem(problem.message, hint: problem.hint, atByte: $0) }
            ?? text.problem(problem.message, hint: problem.hint, atPointer: problem.pointer)
        return SchemaFailure(problems: [located])
    }
}
