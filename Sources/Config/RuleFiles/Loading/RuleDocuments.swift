package import ConfigSchema
package import RuleEngine
import Sinks

/// An object as the files write it, before it is read.
package struct RawObject {
    package typealias Kind = RuleObjectDocument.Kind

    package var kind: Kind
    /// Empty for rules, webhooks and archives.
    var type: String
    package var name: String
    package var key: YAMLNode
    package var node: YAMLNode
    /// The version that its file states, in this document or an earlier one.
    package var version: RuleVersion
    /// The rule an inline action stands in.
    var owner: String?
    /// The `name` of an inline action.
    var inlineName: String?
    /// What its text has wrong before it is read.
    var problems: [ConfigProblem] = []
    /// See ``RuleDefinition/isTopicArchive``.
    var isTopicArchive = false

    /// What `LoadedRules.broken` calls it.
    var id: String { kind == .rule ? "rule:\(name)" : (kind == .source ? "source:" : "") + "\(type):\(name)" }

    /// Its key in ``RuleDocuments/defaults``.
    var defaultsKey: String { type.isEmpty ? "rules" : "\(kind.root).\(type)" }

    /// The keys to it, for messages.
    var path: [String] {
        switch kind {
        case .connector, .source: [kind.root, type, name]
        case .action: owner == nil ? ["actions", type, name] : ["actions", name]
        case .rule: ["rules", name]
        case .webhook: ["webhooks", name]
        case .archive: ["archive", name]
        case .transformation: ResourceKind.transformation.path + [name]
        }
    }
}

/// The roots of all documents of all files in one name space.
package struct RuleDocuments {
    package private(set) var objects: [RawObject] = []
    /// Those whose name is taken or none: they are looked at for what else is wrong with them.
    private(set) var refused: [RawObject] = []
    private(set) var variables: [YAMLEntry] = []
    /// `connectors.<type>`, `actions.<type>` and `rules` to what is merged under each of these.
    private(set) var defaults: [String: YAMLNode] = [:]
    private var resources: [ResourceKind: [YAMLEntry]] = [:]
    /// By the id of a validation or a transformation.
    private var resourceVersions: [String: RuleVersion] = [:]
    /// By the id of a table or schema, the parts of its files; see ``AttachedData``.
    private(set) var attachedData: [String: [YAMLNode]] = [:]
    package private(set) var testDefaults: YAMLNode?
    private(set) var problems: [ConfigProblem] = []
    /// These errors apply only to the files that a user gives, and not to those that an earlier release has stored.
    private(set) var renamedKeys: [ConfigProblem] = []
    /// The keys of the ``definitions``.
    private(set) var taken: [String: YAMLNode] = [:]

    static let roots = [
        "version", "vars", "defaults", "connectors", "actions", "rules", "rule_engine", "webhooks", "archive",
        "test_defaults", "tables", "sources", "schema_registry", "payloads", "schema_validation",
        "message_transformation",
    ]

    package init(_ sources: [SourceFile]) {
        for source in sources {
            let known = problems.count
            add(source)
            guard let first = problems[known...].firstIndex(where: { $0.severity == .error }),
                EMQXFormat.isHOCON(source)
            else { continue }
            problems[first].hint = "the file looks like HOCON; \(EMQXFormat.importHint)"
        }
    }

    /// In the order of the files. The key of a validation or a transformation is its `name`.
    subscript(kind: ResourceKind) -> [YAMLEntry] { resources[kind] ?? [] }

    /// The version of a validation or a transformation. The other resources mean the same in all versions, and have version 1.
    func version(of kind: ResourceKind, _ name: String) -> RuleVersion { resourceVersions[kind.id(name)] ?? .v1 }

    /// The transformations, each with the version of its file.
    package var transformations: [RawObject] {
        self[.transformation].map {
            RawObject(
                kind: .transformation, type: "", name: $0.name, key: $0.key, node: $0.value,
                version: version(of: .transformation, $0.name))
        }
    }

    func parts(of kind: ResourceKind, _ name: String) -> [YAMLNode] { attachedData[kind.id(name)] ?? [] }

    private mutating func add(_ source: SourceFile) {
        let parsed = YAMLParser.parse(source)
        problems += parsed.problems
        var version = RuleVersion.unversioned
        for document in parsed.documents where !document.isNull {
            version = document.statedVersion ?? version
            guard let entries = document.entries else {
                problems.append(document.problem(.wrongType, "a rule file is a mapping of roots such as \"rules\""))
                continue
            }
            for entry in entries { add(entry, version) }
        }
    }

    private mutating func add(_ entry: YAMLEntry, _ version: RuleVersion) {
        switch currentName(of: entry) {
        case "version":
            if entry.value.asVersion == nil {
                problems.append(entry.value.problem(.badValue, "version must be 1 or 2"))
            }
        case "vars": addVariables(entry.value)
        case "defaults": addDefaults(entry.value)
        case "test_defaults": addTestDefaults(entry)
        case "connectors": addTyped(.connector, entry.value, version)
        case "sources": addTyped(.source, entry.value, version)
        case "actions": addTyped(.action, entry.value, version)
        case "rules": addNamed(.rule, entry.value, version)
        case "rule_engine": addRuleEngine(entry.value, version)
        case "webhooks": addNamed(.webhook, entry.value, version)
        case "archive": addNamed(.archive, entry.value, version)
        case "tables": for table in entries(entry.value, entry.name) { add(.table, table) }
        case "payloads": for declaration in entries(entry.value, entry.name) { add(.payload, declaration) }
        case "schema_registry": addSchemaRegistry(entry.value)
        case "schema_validation": addList(.validation, entry.value, version)
        case "message_transformation": addList(.transformation, entry.value, version)
        case "compat":
            problems.append(entry.key.problem(.notSupported, "compat is not supported yet", hint: "remove it"))
        case "bridges":
            problems.append(
                entry.key.problem(.unknownKey, "rule files have no \"bridges\"", hint: EMQXFormat.importHint))
        case let name where name.hasPrefix("x-"):
            if let owner = AttachedData.owner(of: entry) { attachedData[owner, default: []].append(entry.value) }
        case let name: unknown(entry.key, name, "the rule file", Self.roots)
        }
    }

    /// Releases up to 0.5.0 have stored files that call the actions `sinks`.
    private mutating func currentName(of entry: YAMLEntry) -> String {
        guard entry.name == "sinks" else { return entry.name }
        renamedKeys.append(entry.key.problem(.unknownKey, "the key \"sinks\" is now \"actions\"", hint: "rename it"))
        return "actions"
    }

    private mutating func unknown(_ key: YAMLNode, _ name: String, _ place: String, _ names: [String]) {
        let hint = didYouMean(name, names).map { "did you mean \"\($0)\"?" }
        problems.append(key.problem(.unknownKey, "unknown key \"\(name)\" in \(place)", hint: hint))
    }

    private mutating func entries(_ node: YAMLNode, _ place: String) -> [YAMLEntry] {
        if node.isNull { return [] }
        guard let entries = node.entries else {
            problems.append(node.problem(.wrongType, "\(place) takes a mapping, not \(node.kindInWords)"))
            return []
        }
        return entries.filter { !$0.name.hasPrefix("x-") }
    }

    /// What only one file may define: objects, variables, defaults.
    var definitions: Set<String> { Set(taken.keys).union(attachedData.keys) }

    /// False after a report that the name is taken.
    private mutating func take(_ id: String, _ key: YAMLNode, _ what: String) -> Bool {
        if let first = taken[id] {
            problems.append(
                key.problem(
                    .conflict, "\(what) is already defined", hint: "first at \(first.source.name):\(first.start)"))
            return false
        }
        taken[id] = key
        return true
    }

    // MARK: Roots

    private mutating func addVariables(_ node: YAMLNode) {
        for entry in entries(node, "vars") where take("vars.\(entry.name)", entry.key, "the variable \"\(entry.name)\"")
        {
            if entry.value.kind == .scalar {
                variables.append(entry)
            } else {
                problems.append(
                    entry.value.problem(
                        .wrongType, "a variable must be a string or a number, not \(entry.value.kindInWords)"))
            }
        }
    }

    private mutating func add(_ kind: ResourceKind, _ entry: YAMLEntry) {
        guard take(kind.id(entry.name), entry.key, "the \(kind.noun) \"\(entry.name)\""), checkName(entry) else {
            return
        }
        resources[kind, default: []].append(entry)
    }

    private mutating func addSchemaRegistry(_ node: YAMLNode) {
        for entry in entries(node, "schema_registry") {
            switch entry.name {
            case "schemas": for schema in entries(entry.value, "schema_registry.schemas") { add(.schema, schema) }
            case "external":
                guard !entries(entry.value, "schema_registry.external").isEmpty else { continue }
                problems.append(
                    entry.key.problem(
                        .notSupported, "external registries are not supported",
                        hint: "define each schema under schema_registry.schemas"))
            default: unknown(entry.key, entry.name, "schema_registry", ["schemas"])
            }
        }
    }

    /// For the kinds whose order matters.
    private mutating func addList(_ kind: ResourceKind, _ node: YAMLNode, _ version: RuleVersion) {
        let (root, list) = (kind.path[0], kind.path[1])
        for entry in entries(node, root) {
            guard entry.name == list else {
                unknown(entry.key, entry.name, root, [list])
                continue
            }
            for item in entry.value.items ?? (entry.value.isNull ? [] : [entry.value]) {
                if let name = item["name"], name.text != nil, !name.isNull {
                    add(kind, YAMLEntry(key: name, value: item))
                    resourceVersions[kind.id(name.text ?? "")] = max(version, .v1)
                } else {
                    let message = "\(root).\(list) is a list of mappings, each with the key \"name\""
                    problems.append(item.problem(.missingKey, message))
                }
            }
        }
    }

    private mutating func addDefaults(_ node: YAMLNode) {
        for entry in entries(node, "defaults") {
            let root = currentName(of: entry)
            switch root {
            case "rules":
                if let actions = entry.value["actions"] {
                    problems.append(
                        actions.problem(
                            .notSupported, "defaults.rules cannot have actions", hint: "list them in each rule"))
                }
                addDefault("rules", entry)
            case "connectors", "actions":
                for typed in entries(entry.value, "defaults.\(entry.name)") {
                    let kind: RawObject.Kind = root == "actions" ? .action : .connector
                    guard let type = kind.typeName(typed.name) ?? SinkRegistry.type(named: typed.name)?.name else {
                        unknown(typed.key, typed.name, "defaults.\(entry.name)", kind.typeNames)
                        continue
                    }
                    addDefault("\(root).\(type)", typed)
                }
            default: unknown(entry.key, entry.name, "defaults", ["rules", "connectors", "actions"])
            }
        }
    }

    private mutating func addDefault(_ id: String, _ entry: YAMLEntry) {
        guard take("defaults.\(id)", entry.key, "defaults.\(id)") else { return }
        if entry.value.kind == .mapping {
            defaults[id] = entry.value
        } else if !entry.value.isNull {
            problems.append(
                entry.value.problem(.wrongType, "defaults.\(id) takes a mapping, not \(entry.value.kindInWords)"))
        }
    }

    private mutating func addTestDefaults(_ entry: YAMLEntry) {
        guard take("test_defaults", entry.key, "test_defaults") else { return }
        testDefaults = entry.value
    }

    private mutating func addRuleEngine(_ node: YAMLNode, _ version: RuleVersion) {
        for entry in entries(node, "rule_engine") {
            if entry.name == "rules" {
                addNamed(.rule, entry.value, version)
            } else {
                let isNodes = ["ignore_sys_message", "jq_function_default_timeout"].contains(entry.name)
                guard !isNodes else {
                    let hint = "it belongs in the node's configuration, `sluice.yaml`"
                    problems.append(
                        entry.key.problem(.unknownKey, "\"\(entry.name)\" is not a rule file key", hint: hint))
                    continue
                }
                unknown(entry.key, entry.name, "rule_engine", ["rules"])
            }
        }
    }

    private mutating func addTyped(_ kind: RawObject.Kind, _ node: YAMLNode, _ version: RuleVersion) {
        let root = kind.root
        for typed in entries(node, root) {
            if let type = kind.typeName(typed.name) {
                for entry in entries(typed.value, "\(root).\(typed.name)") { add(kind, type, entry, version) }
            } else if SinkRegistry.type(named: typed.name) != nil {
                problems.append(typed.key.problem(.unknownKey, "the type \"\(typed.name)\" has no \(root)"))
            } else {
                unknown(typed.key, typed.name, root, kind.typeNames)
            }
        }
    }

    private mutating func addNamed(_ kind: RawObject.Kind, _ node: YAMLNode, _ version: RuleVersion) {
        for entry in entries(node, kind.root) { add(kind, "", entry, version) }
    }

    private mutating func add(_ kind: RawObject.Kind, _ type: String, _ entry: YAMLEntry, _ version: RuleVersion) {
        let object = RawObject(
            kind: kind, type: type, name: entry.name, key: entry.key, node: entry.value, version: version,
            owner: nil)
        let what = "the \(kind.rawValue) \"\(type.isEmpty ? "" : type + ":")\(entry.name)\""
        guard take("\(kind.rawValue).\(type).\(entry.name)", entry.key, what), checkName(entry) else {
            refused.append(object)
            return
        }
        objects.append(object)
    }

    /// False after a report.
    private mutating func checkName(_ entry: YAMLEntry) -> Bool {
        if Self.isName(entry.name) { return true }
        problems.append(
            entry.key.problem(
                .badValue, "\"\(entry.name)\" is not a valid name",
                hint: "use letters, digits, - and _, and begin with a letter or digit"))
        return false
    }

    /// `^[A-Za-z0-9][A-Za-z0-9-_]*$`, as in EMQX.
    static func isName(_ name: String) -> Bool {
        guard let first = name.utf8.first, isAlphanumeric(first), name.utf8.count <= 255 else { return false }
        return name.utf8.allSatisfy { isAlphanumeric($0) || $0 == UInt8(ascii: "-") || $0 == UInt8(ascii: "_") }
    }

    private static func isAlphanumeric(_ byte: UInt8) -> Bool {
        (0x30...0x39).contains(byte) || (0x41...0x5A).contains(byte) || (0x61...0x7A).contains(byte)
    }
}

extension YAMLNode {
    package var statedVersion: RuleVersion? { self["version"]?.asVersion }

    fileprivate var asVersion: RuleVersion? {
        guard case .int(let number)? = text.map(YAMLScalar.init(plain:)) else { return nil }
        return RuleVersion(number: Int(number))
    }
}

extension SourceFile {
    /// The highest version that the file states. A version also applies to the documents that follow it.
    package var ruleVersion: RuleVersion {
        YAMLParser.parse(self).documents.compactMap(\.statedVersion).max() ?? .unversioned
    }

    /// Whether its first document states a version, so that no text before the file changes its meaning.
    package var beginsWithVersion: Bool { YAMLParser.parse(self).documents.first { !$0.isNull }?.statedVersion != nil }
}
