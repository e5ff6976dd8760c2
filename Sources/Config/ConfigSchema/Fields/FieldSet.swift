/// What a field tells of itself whatever its value's type; `Field`, `IgnoredField` and `UnsupportedField` are the kinds.
package protocol ConfigField: Sendable {
    var name: String { get }
    var doc: String { get }
    var aliases: [String] { get }
    var isHotReloadable: Bool { get }
    var isRequired: Bool { get }
    var noEffect: String? { get }
    /// What it takes, in words.
    var expectation: String { get }
    var defaultText: String? { get }
    var nested: FieldSet? { get }
    var isSecret: Bool { get }
    /// Whether the word `null` is a value of this key.
    var takesNull: Bool { get }
    var shape: ValueShape { get }
    var traits: FieldTraits { get }
    /// Nil if the key always applies.
    var condition: FieldCondition? { get }

    /// The value; nil after a report.
    func read(_ node: YAMLNode, _ context: inout ReadContext) -> (any Sendable)?
    /// What stands for an absent key, nil when the declared default does.
    func readAbsent(at owner: YAMLNode, _ context: inout ReadContext) -> (any Sendable)?
}

/// The keys of one mapping. Keys beginning with `x-` are skipped, other unknown ones are errors.
package struct FieldSet: Sendable {
    /// As in messages: `actions.http`.
    package let name: String
    package let fields: [any ConfigField]
    /// By field name, for the reference; a missing one is the same as here.
    package internal(set) var emqxNames: [String: EMQXName] = [:]
    /// Checks over several fields, run when each alone is right.
    private let check: @Sendable (ConfigValues, inout ReadContext) -> Void
    /// Then nobody reads the other values, and none has to be there.
    private var isOff: @Sendable (ConfigValues) -> Bool = { _ in false }
    /// Turns older keys into current ones, before `check`.
    private var convert: @Sendable (inout ConfigValues, inout ReadContext) -> Void = { _, _ in }

    package init(
        _ name: String, _ fields: [any ConfigField],
        check: @escaping @Sendable (ConfigValues, inout ReadContext) -> Void = { _, _ in }
    ) {
        self.name = name
        self.fields = fields
        self.check = check
    }

    /// The values of a mapping; nil when there was an error in it, all of which are reported.
    package func read(_ node: YAMLNode, _ context: inout ReadContext) -> ConfigValues? {
        let before = context.errorCount
        let entries = mappingEntries(node, &context) ?? []
        var values = ConfigValues(node: node, fields: fields)
        for entry in entries { read(entry, into: &values, &context) }
        if context.errorCount == before, isOff(values) { return values }
        if node.kind == .mapping || node.isNull {
            for field in fields where values.nodes[field.name] == nil {
                readAbsent(field, node, into: &values, &context)
            }
        }
        if context.errorCount == before { convert(&values, &context) }
        if context.errorCount == before { check(values, &context) }
        return context.errorCount == before ? values : nil
    }

    /// As `read` for callers that collect problems in a list; `path` names the object in messages.
    package func read(_ node: YAMLNode, path: [String], _ problems: inout [ConfigProblem]) -> ConfigValues? {
        var context = ReadContext(path: path)
        let values = read(node, &context)
        problems += context.problems
        return values
    }

    package func field(named name: String) -> (any ConfigField)? {
        fields.first { $0.name == name || $0.aliases.contains(name) }
    }

    /// The same set with further fields, for options every object of a kind has.
    package func adding(_ more: [any ConfigField]) -> FieldSet {
        FieldSet(name, fields + more, check: check).unread(where: isOff).converting(convert)
    }

    /// The same set with a conversion of older keys. A key whose unit differs from the current one's cannot be an alias.
    func converting(_ convert: @escaping @Sendable (inout ConfigValues, inout ReadContext) -> Void) -> FieldSet {
        var set = self
        set.convert = convert
        return set
    }

    /// The same set, for mappings whose other values nobody reads when this is so: none has to be there then.
    package func unread(where isOff: @escaping @Sendable (ConfigValues) -> Bool) -> FieldSet {
        var set = self
        set.isOff = isOff
        return set
    }

    private func mappingEntries(_ node: YAMLNode, _ context: inout ReadContext) -> [YAMLEntry]? {
        if let entries = node.entries { return entries }
        if !node.isNull { context.reportWrongType(node, "a mapping") }
        return nil
    }

    private func read(_ entry: YAMLEntry, into values: inout ConfigValues, _ context: inout ReadContext) {
        guard let field = field(named: entry.name) else {
            if !entry.name.hasPrefix("x-") { reportUnknown(entry, &context) }
            return
        }
        if values.nodes[field.name] != nil {
            context.report(
                entry.key.problem(
                    .conflict, "\"\(entry.name)\" is an alias of \"\(field.name)\", which is also set"))
            return
        }
        // A key without a value counts as absent, so that `dead_letter: null` says what it seems to say.
        if entry.value.isNull, entry.value.tag == nil, !(field.takesNull && entry.value.text == "null") { return }
        values.nodes[field.name] = entry.value
        if entry.value.isUnresolved { return context.countSilentError() }
        values.storage[field.name] = context.under(field.name) { field.read(entry.value, &$0) }
    }

    private func readAbsent(
        _ field: any ConfigField, _ node: YAMLNode, into values: inout ConfigValues, _ context: inout ReadContext
    ) {
        if field.isRequired {
            context.report(
                ConfigProblem(
                    .missingKey, "\(context.pathText) needs the key \"\(field.name)\"",
                    hint: node[field.name]?.commentCause ?? "it takes \(field.expectation)", in: node.source,
                    at: node.start))
            return
        }
        values.storage[field.name] = context.under(field.name) { field.readAbsent(at: node, &$0) }
    }

    /// A key one level down that the word may mean, such as `parameters.max_retries`.
    private func nearBelow(_ name: String) -> String? {
        for field in fields {
            guard let nested = field.nested, case let names = nested.fields.map(\.name) else { continue }
            if let near = names.contains(name) ? name : didYouMean(name, names) { return "\(field.name).\(near)" }
        }
        return nil
    }

    private func reportUnknown(_ entry: YAMLEntry, _ context: inout ReadContext) {
        let names = fields.filter { $0.noEffect == nil }.flatMap { [$0.name] + $0.aliases }
        let near = didYouMean(entry.name, names) ?? didYouMean(entry.name, fields.map(\.name)) ?? nearBelow(entry.name)
        if entry.key.source.isVariable {
            context.report(Self.unknownVariable(entry, near))
            return
        }
        context.report(
            entry.key.problem(
                .unknownKey, "unknown key \"\(entry.name)\" in \(context.path.isEmpty ? name : context.pathText)",
                hint: near.map { "did you mean \"\($0)\"?" }))
    }

    /// The problem of a variable that names no key; `near` is the key it may mean.
    private static func unknownVariable(_ entry: YAMLEntry, _ near: String?) -> ConfigProblem {
        let variable = entry.key.source.name
        let hint =
            near.map { near in
                "did you mean \(variable.replacing(entry.name.uppercased(), with: near.uppercased().replacing(".", with: "__"), maxReplacements: 1))?"
            } ?? "two underscores separate the keys: SLUICE_NODE__NAME is node.name"
        return ConfigProblem(
            .unknownKey, "the variable \(variable) does not match any configuration key", hint: hint,
            in: entry.key.source,
            at: entry.key.start, showsSource: false)
    }
}

/// The values of one mapping, read by the fields that declare them.
package struct ConfigValues: Sendable {
    /// The mapping itself; where it is absent, the place of what it would stand in.
    package let node: YAMLNode
    /// All that may stand in the mapping.
    let fields: [any ConfigField]
    var storage: [String: any Sendable] = [:]
    package internal(set) var nodes: [String: YAMLNode] = [:]

    /// What an empty mapping gives, for sets without required keys.
    package static let defaults = ConfigValues(
        node: YAMLNode(
            .mapping([]), style: .block, source: SourceFile(name: "defaults", bytes: []),
            start: SourcePosition(line: 1, column: 1), end: SourcePosition(line: 1, column: 1)), fields: [])

    /// The value or its default. The field must belong to the set that was read.
    package subscript<Value>(_ field: Field<Value>) -> Value {
        if let stored = storage[field.name] {
            guard let value = stored as? Value else {
                preconditionFailure("The field \(field.name) was declared with the type it is read with.")
            }
            return value
        }
        guard let fallback = field.fallback else {
            preconditionFailure("The field \(field.name) belongs to the set that was read.")
        }
        return fallback
    }

    /// Sets `new` instead of `old`, as if the value had been written in the place of the old one.
    package mutating func replace<Value>(_ old: some ConfigField, with new: Field<Value>, value: Value) {
        var node = nodes.removeValue(forKey: old.name)
        node?.content = .scalar("\(value)")
        node?.style = .plain
        nodes[new.name] = node
        storage[old.name] = nil
        storage[new.name] = value
    }

    /// True when the file (or a variable) says something for the field.
    package func isSet(_ field: some ConfigField) -> Bool { nodes[field.name] != nil }

    /// What the file says for a field, nil when it says nothing.
    package func node(_ field: some ConfigField) -> YAMLNode? { nodes[field.name] }

    /// A problem at a field's value, or at the mapping when the value is absent.
    package func problem(
        _ code: ProblemCode, _ message: String, severity: ConfigProblem.Severity = .error, hint: String? = nil,
        at field: some ConfigField
    ) -> ConfigProblem {
        (nodes[field.name] ?? node).problem(code, message, severity: severity, hint: hint, showsSource: !field.isSecret)
    }
}
