import Buffers
import ConfigSchema
import JSONTree
import Membership
import Mesh
import RuleEngine
import RuleFiles
import Sinks

/// The objects that were made through the API. They are stored as rule files of their own owner, so the variables and
/// defaults of other files never reach them. [ADR-0025]
struct APIRuleSet {
    /// Objects are spread over this many files for each version, so that one change stores a small file again.
    private static let fileCount: UInt64 = 16
    private static let transformationFile: UInt64 = 1000

    /// By id.
    private(set) var documents: [String: RuleObjectDocument]
    /// The names of the transformations, in their order. A new one comes after them.
    var order: [String]
    let catalog: RuleCatalog

    init(_ catalog: RuleCatalog) {
        self.catalog = catalog
        documents = catalog.entries.filter { $0.value.owned.owner == RuleOwner.api }.mapValues(\.document)
        order = catalog.transformations.filter { $0.origin == nil }.map(\.document.name)
    }

    // MARK: Changes

    /// - Throws: if the object is defined in a file.
    func editable(_ id: String) throws(ControlError) -> RuleObjectDocument? {
        if let entry = catalog.entries[id], let origin = entry.origin {
            let restore = "write it back with sluice rules export --to FOLDER"
            let next =
                switch entry.owned.owner {
                case RuleOwner.applied: "change that file and run sluice rules apply"
                case let owner where OrphanedRules.isOwner(owner): "no node has that file; \(restore), and change it"
                case let owner: "change that file on \(owner); if it is lost, \(restore)"
                }
            throw ControlError(
                .readOnly, "\(entry.document.label) is defined in \(origin), so it is read-only\nNext: \(next)",
                details: entry.place)
        }
        return documents[id]
    }

    static func checkName(of document: RuleObjectDocument) throws(ControlError) {
        guard document.hasValidName, !document.name.hasPrefix("x-") else {
            let message =
                "a name must be at most 255 letters, digits, - and _, and start with a letter or digit, but not x-"
            throw ControlError(
                .rejected, message, problems: [FieldProblem("INVALID_NAME", message, in: document, at: ["name"])])
        }
    }

    mutating func put(_ document: RuleObjectDocument) throws(ControlError) {
        try Self.checkName(of: document)
        let types = document.kind.typeNames
        guard types.isEmpty ? document.type.isEmpty : types.contains(document.type) else {
            let names = types.isEmpty ? SinkRegistry.names : types
            throw ControlError(
                .rejected,
                "only actions, connectors and sources have a type, one of: \(names.joined(separator: ", "))")
        }
        let previous = try editable(document.id)
        var document = document
        document.value = try RuleSecrets.restored(document, from: previous)
        store(document)
    }

    /// For a document that stems from stored ones, and so has its secrets.
    mutating func store(_ document: RuleObjectDocument) {
        if document.kind == .transformation, !order.contains(document.name) { order.append(document.name) }
        documents[document.id] = document
    }

    mutating func remove(_ id: String) { documents[id] = nil }

    // MARK: Files

    /// Whether a definition's `file:line` is in one of these files.
    static func isOrigin(_ origin: String) -> Bool { origin.hasPrefix("<api ") }

    var files: [RuleFileContent] {
        Self.files(ordered) { metaHash($0.id.utf8) % Self.fileCount }
    }

    private var ordered: [RuleObjectDocument] {
        documents.values.filter { $0.kind != .transformation }
            + order.compactMap { documents[RuleObjectDocument(.transformation, name: $0).id] }
    }

    /// All transformations are in one file, which keeps their order.
    /// - Parameter number: of another document's file among those of its version.
    private static func files(_ documents: [RuleObjectDocument], number: (RuleObjectDocument) -> UInt64)
        -> [RuleFileContent]
    {
        Dictionary(grouping: documents) { document -> UInt64 in
            document.kind == .transformation
                ? transformationFile : number(document) + fileCount * UInt64(document.version.number - 1)
        }
        .sorted { $0.key < $1.key }.map { file("<api \($0.key)>", $0.value) }
    }

    /// Nil if there are no objects.
    var exported: RuleFileContent? {
        let masked = ordered.map { document in
            var document = document
            document.value = document.maskedValue
            return document
        }
        return masked.isEmpty ? nil : Self.file("api.yaml", masked)
    }

    /// It has a YAML document for each version, and one for each transformation.
    private static func file(_ path: String, _ documents: [RuleObjectDocument]) -> RuleFileContent {
        var texts = Dictionary(grouping: documents.filter { $0.kind != .transformation }, by: \.version.number)
            .sorted { $0.key < $1.key }.map { "version: \($0.key)\n" + roots($0.value).yaml }
        for document in documents where document.kind == .transformation {
            let item = document.value.overlaid(by: ["name": .string(document.name)])
            let root: JSONValue = ["message_transformation": ["transformations": [item]]]
            texts.append("version: \(document.version.number)\n" + root.yaml)
        }
        return RuleFileContent(path: path, bytes: Array(texts.joined(separator: "---\n").utf8))
    }

    private static func roots(_ documents: [RuleObjectDocument]) -> JSONValue {
        var roots: JSONValue = [:]
        for document in documents {
            var root = roots[document.kind.root] ?? [:]
            if document.type.isEmpty {
                root[document.name] = document.value
            } else {
                var typed = root[document.type] ?? [:]
                typed[document.name] = document.value
                root[document.type] = typed
            }
            roots[document.kind.root] = root
        }
        return roots
    }

    // MARK: Checks

    /// Only new errors count: an object whose action has left another owner's files must not block other changes.
    /// - Returns: the index of the files.
    func check(against before: APIRuleSet, _ options: RuleFileLoader.LoadOptions) throws(ControlError) -> [RuleObject] {
        var errors = errors(options)
        if !errors.isEmpty {
            let known = Dictionary(before.errors(options).map { (Self.line($0), 1) }, uniquingKeysWith: +)
            let counts = Dictionary(errors.map { (Self.line($0), 1) }, uniquingKeysWith: +)
            errors.removeAll { counts[Self.line($0), default: 0] <= known[Self.line($0), default: 0] }
        }
        guard errors.isEmpty else { throw Self.invalid(errors) }
        return SubmittedRuleFiles.index(files.map(\.source))
    }

    static func compile(_ drafts: [RuleObjectDocument], _ options: RuleFileLoader.LoadOptions) throws(ControlError)
        -> RuleSetDefinition
    {
        let loaded = load(drafts, options)
        guard loaded.isValid else { throw invalid(errors(in: loaded)) }
        return loaded.definition
    }

    static func load(_ drafts: [RuleObjectDocument], _ options: RuleFileLoader.LoadOptions) -> LoadedRules {
        RuleFileLoader.load(files(drafts) { _ in 0 }.map(\.source), restricted(options))
    }

    private func errors(_ options: RuleFileLoader.LoadOptions) -> [ConfigProblem] {
        var options = Self.restricted(options)
        for entry in catalog.entries.values where entry.origin != nil && entry.document.kind == .action {
            options.externalActions.insert("\(entry.document.type):\(entry.document.name)")
        }
        for entry in catalog.entries.values where entry.origin != nil && entry.document.kind == .source {
            options.externalActions.insert(entry.document.id)
        }
        return Self.errors(in: RuleFileLoader.load(files.map(\.source), options))
    }

    static func errors(in loaded: LoadedRules) -> [ConfigProblem] { loaded.problems.filter { $0.severity == .error } }

    /// Without positions, which are in files that the caller has never seen, and with webhooks by their own names.
    static func line(_ problem: ConfigProblem) -> String {
        let hint = problem.hint.flatMap { FieldProblem.hasPosition($0) ? nil : "; \($0)" }
        return namingWebhooks("\(problem.code): \(problem.message)" + (hint ?? ""))
    }

    /// Replaces the rule, action and connector that a webhook is made of with the webhook.
    static func namingWebhooks(_ text: String) -> String {
        guard text.contains(ShortForm.webhook.suffix) else { return text }
        let path = #/(?:connectors|actions|rules)\.(?:http\.)?([\w-]+)_WH_D(?:~1|\.actions\.1)?/#
        return ShortForm.naming(text.replacing(path) { "webhooks.\($0.1)" })
    }

    static func restricted(_ options: RuleFileLoader.LoadOptions) -> RuleFileLoader.LoadOptions {
        var options = options
        options.isRestricted = true
        options.acceptsLiteralSecrets = true
        options.actionsElsewhere = [:]
        return options
    }

    private static func invalid(_ errors: [ConfigProblem]) -> ControlError {
        ControlError(
            .rejected, errors.prefix(20).map(line).joined(separator: "\n"), problems: FieldProblem.all(in: errors))
    }
}
