import ConfigSchema
import EMQXSyntax
import RuleFiles

/// Builds the rule files: one for each rule, with the actions and connectors that only it uses, one for schemas,
/// validations and transformations, and one for the rest. It loads them as a node would, and leaves objects out until they load.
final class RuleSetConverter {
    private let context: ImportContext
    private var objects: [RuleObject] = []

    /// No rule's name begins with an underscore.
    private static let sharedFile = "_shared"
    private static let schemaFile = "_schemas"

    init(_ context: ImportContext) { self.context = context }

    func convert() throws -> [OutputFile] {
        let sinks = SinkConverter(context)
        sinks.convert()
        objects = sinks.objects + RuleConverter(context: context).convert(adding: sinks.implicitRules)
        objects += SchemaConverter(context: context).convert()
        for kind in [RuleObject.Kind.validations, .transformations] {
            objects += ValidationConverter(context: context, kind: kind).convert()
        }
        while true {
            removeBlocked()
            let files = render(inliningSchemas: true)
            let options = RuleFileLoader.LoadOptions(
                environment: context.environment(adding: objects.flatMap(\.draft.files)),
                dataDirectory: context.folder + "/data")
            let loaded = RuleFileLoader.load(files.map { SourceFile(name: $0.path, bytes: $0.bytes) }, options)
            guard loaded.isValid else {
                try block(by: loaded)
                continue
            }
            noteDifferences(in: loaded.definition)
            acceptAll()
            context.report.report.warnings = loaded.problems.filter { $0.severity == .warning }.truncated().map(
                \.headline)
            if context.isEditable { objects = EditableRules(context: context).move(objects) }
            return render(inliningSchemas: false)
        }
    }

    /// Removes objects with blockers, the users of removed connectors and schemas, and references to removed actions.
    private func removeBlocked() {
        let remaining = Set(objects.filter { $0.draft.blockers.isEmpty }.map(\.id))
        for object in objects where object.draft.blockers.isEmpty {
            for name in Set(object.schemaNames).sorted() where !remaining.contains(ResourceKind.schema.id(name)) {
                object.draft.blockers.append("Its schema \(name) is left out, or is not in the input.")
            }
            guard let id = object.connectorID, !remaining.contains(id) else { continue }
            object.draft.blockers.append("Its connector \(id.dropFirst(10)) is left out, or is not in the input.")
        }
        for object in objects where !object.draft.blockers.isEmpty {
            switch object.kind {
            case .validations, .transformations: ValidationConverter.reject(object)
            case .connectors, .actions, .sources: object.draft.rejectUnlessDisabled()
            case .schemas, .rules: object.draft.reject()
            }
        }
        objects.removeAll { !$0.draft.blockers.isEmpty }
        let actions = Set(objects.filter { $0.kind == .actions }.map(\.id))
        for index in objects.indices {
            let draft = objects[index].draft
            objects[index].targets.removeAll { target in
                guard case .action(let id) = target, !actions.contains(id) else { return false }
                draft.omit("actions.\(id)", "The action is left out, or is not in the input.", at: nil)
                return true
            }
            let object = objects[index]
            let isIdle = object.hadTargets && object.targets.isEmpty
            guard object.value.isEnabled, isIdle || !draft.missingSecrets.isEmpty else { continue }
            objects[index].value = .map(["enable": .flag(false)])
            objects[index].value.merge(object.value)
            if isIdle { draft.changes.append("It has enable: false, since none of its actions is imported.") }
        }
    }

    /// Blocks the first kind of object that has errors; the errors of later kinds may only follow from those.
    private func block(by loaded: LoadedRules) throws {
        for kind in RuleObject.Kind.allCases {
            let broken = objects.filter { $0.kind == kind && loaded.broken[$0.id]?.isEmpty == false }
            for object in broken {
                object.draft.blockers += loaded.broken[object.id, default: []].prefix(3).map(\.sentence)
            }
            if !broken.isEmpty { return }
        }
        // Errors that belong to no object, such as a file's limits, block the objects of their file.
        let errors = Dictionary(loaded.problems.filter { $0.severity == .error }.map { ($0.file, $0) }) { first, _ in
            first
        }
        let paths = filePaths()
        for object in objects {
            if let problem = paths[object.id].flatMap({ errors[$0] }) { object.draft.blockers.append(problem.sentence) }
        }
        guard objects.allSatisfy(\.draft.blockers.isEmpty), let problem = errors.values.first else { return }
        throw ImportFailure(
            .unwritableOutput, "the converted rules do not load: \(problem.message)", hint: nil, file: problem.file)
    }

    private func noteDifferences(in definition: RuleSetDefinition) {
        for object in objects where object.kind == .schemas {
            SchemaConverter.noteDifferences(of: object, in: definition.payloads)
        }
    }

    private func acceptAll() {
        // A bridge's connector and action share a draft.
        var accepted: Set<ObjectIdentifier> = []
        for draft in objects.map(\.draft) where accepted.insert(ObjectIdentifier(draft)).inserted {
            let missing = draft.missingSecrets.joined(separator: " and ")
            draft.accept(
                disabling: missing.isEmpty
                    ? nil
                    : "The REST API masks its secret, so it has enable: false. Write the secret to \(missing) and enable it."
            )
        }
    }

    /// By object id.
    private func filePaths() -> [String: String] {
        var names = UniqueNames()
        var files: [String: String] = [:]
        func place(_ id: String, in file: String) { files[id] = files[id] ?? file == file ? file : Self.sharedFile }
        for rule in objects where rule.kind == .rules {
            let file = names.make(from: rule.name)
            for id in [rule.id] + rule.actionIDs + rule.sourceIDs { place(id, in: file) }
        }
        for object in objects where [.schemas, .validations, .transformations].contains(object.kind) {
            files[object.id] = Self.schemaFile
        }
        for action in objects where action.kind == .actions {
            for id in action.actionIDs { files[id] = Self.sharedFile }
        }
        for action in objects {
            if let connector = action.connectorID { place(connector, in: files[action.id] ?? Self.sharedFile) }
        }
        return Dictionary(objects.map { ($0.id, "rules/\(files[$0.id] ?? Self.sharedFile).yaml") }) { first, _ in first
        }
    }

    /// The files do not say `version: 1`, so that templates mean exactly what they mean in EMQX.
    private func render(inliningSchemas: Bool) -> [OutputFile] {
        let paths = filePaths()
        var documents: [String: Setting] = [:]
        for object in objects {
            object.add(to: &documents[paths[object.id] ?? "", default: .map()], inliningSchema: inliningSchemas)
        }
        return documents.sorted { $0.key < $1.key }.map { path, document in
            OutputFile(path: path, bytes: Array(YAMLWriter.document(document).utf8), isSecret: false)
        }
    }
}
