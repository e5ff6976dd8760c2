import ConfigSchema
import RuleEngine
import Sinks

/// Reads one rule: its keys, its statement, its actions.
struct RuleReader {
    private let rule: PreparedRule
    private let declared: DeclaredNames
    private let sources: DeclaredNames
    private let external: Set<String>
    private let elsewhere: [String: String]
    private let hasStateDefaults: Bool
    private let dependencies: RuleDependencies
    private(set) var context: ReadContext
    /// The members of the rule's rows, where they are known.
    private var outputs: Set<String>?
    private var version: RuleVersion { rule.object.version }

    init(
        _ rule: PreparedRule, declared: DeclaredNames, sources: DeclaredNames, dependencies: RuleDependencies,
        external: Set<String> = [],
        elsewhere: [String: String] = [:], hasStateDefaults: Bool = true
    ) {
        self.hasStateDefaults = hasStateDefaults
        self.dependencies = dependencies
        self.rule = rule
        self.declared = declared
        self.sources = sources
        self.external = external
        self.elsewhere = elsewhere
        context = ReadContext(path: rule.object.path)
    }

    /// What could be read of the rule, to be looked at further; nil when it is too little. It is the rule if no error has been reported.
    mutating func read() -> RuleDefinition? {
        let (written, tests) = rule.node.removing("tests")
        let node = written.changing("sql") { sql in
            FoldedComments.ended(in: sql, &context) {
                [options = CompileOptions(resources: dependencies.resources, version: version)] in
                CompiledRule.compile(sql: $0, id: "", options: options).diagnostics
            }
        }
        let values = RuleFields.all.read(node, &context)
        let compiled = (node["sql"]).flatMap {
            compile($0, StateReader.options(of: node, resources: dependencies.resources, version: version))
        }
        outputs = node["sql"]?.text.flatMap { CompiledRule.outputs(ofSQL: RuleSQL($0, version: version)) }
        // Rows that have `metadata` come from a `*`, which copies these columns too.
        if outputs?.contains("metadata") == true { outputs?.formUnion(dependencies.resources.payloads.addedColumns) }
        outputs?.formUnion(StateReader.addedOutputs(of: node))
        let uses = rule.items.compactMap { use($0, of: compiled) }
        let cases = self.tests(tests, of: compiled)
        if let values, case .deadLetter(let id) = values[RuleFields.onError], !declared.contains(id) {
            reportUndefined(id, values.node(RuleFields.onError) ?? node)
        }
        // The rest of the rule is wrong; what is wrong with `on_error` itself has been said.
        if values == nil, let onError = node["on_error"] {
            var unused = ReadContext()
            if case .deadLetter(let id) = FieldType<RuleErrorHandling>.onError.read(onError, &unused),
                !declared.contains(id)
            {
                reportUndefined(id, onError)
            }
        }
        guard let values, let compiled else { return nil }
        if version >= .v2, let key = values.node(RuleFields.undefinedAs), values[RuleFields.undefinedAs] != .null {
            context.report(
                key.problem(
                    .noEffect, "in version 2, a missing value is null", severity: .warning, hint: "remove undefined_as")
            )
        }
        let filters = RuleStateFields.filters(values, version: version, isLocal: false)
        let state = StateReader(
            values: values, compiled: compiled, uses: uses, filters: filters, hasStateDefaults: hasStateDefaults
        ).read(&context)
        return RuleDefinition(
            id: rule.object.name, name: node["name"]?.textBeforeSecrets ?? values[RuleFields.name],
            description: node["description"]?.textBeforeSecrets ?? values[RuleFields.description],
            tags: values[RuleFields.tags], isEnabled: values[RuleFields.enable], sql: values[RuleFields.sql],
            writtenSQL: node["sql"]?.textBeforeSecrets,
            compiled: compiled, actions: uses,
            undefinedAs: values[RuleFields.undefinedAs] == .null || version >= .v2 ? .null : .text,
            payloadEncoding: values[RuleFields.payloadEncoding], maximumHops: values[RuleFields.maximumHops],
            consumes: values[RuleFields.consume], onError: values[RuleFields.onError],
            gate: state != nil || filters.isOpen
                ? nil : RuleStateFields.filters(values, version: version, isLocal: true),
            state: state, outputs: outputs,
            version: version,
            references: RuleStateFields.references(values), tests: cases, node: node,
            origin: DefinitionOrigin(rule.object.key),
            content: DefinitionContent(
                // As resolved: a variable or file that they name may have changed.
                node.canonicalJSON, "\(rule.items.map(\.item.node.canonicalJSON))",
                version.fingerprint + dependencies.fingerprint(of: .init(rule, compiled))),
            isTopicArchive: rule.object.isTopicArchive)
    }

    private mutating func compile(_ node: YAMLNode, _ options: CompileOptions) -> CompiledRule? {
        guard let sql = node.text, !sql.isEmpty else { return nil }
        let (compiled, diagnostics) = CompiledRule.compile(sql: sql, id: rule.object.name, options: options)
        for diagnostic in diagnostics { context.report(diagnostic.problem(in: node)) }
        for id in compiled?.sources ?? [] where !sources.contains("source:\(id)") && !external.contains("source:\(id)")
        {
            context.report(
                node.problem(
                    .unknownReference, "the source \"\(id)\" is not defined",
                    hint: sources.nearest(toID: id).map { "did you mean \"\($0)\"?" } ?? "define it under sources.mqtt")
            )
        }
        return compiled
    }

    private mutating func tests(_ node: YAMLNode?, of compiled: CompiledRule?) -> [YAMLNode] {
        guard let node, !node.isNull else { return [] }
        guard let items = node.items else {
            context.report(node.problem(.wrongType, "tests must be a list, not \(node.kindInWords)"))
            return []
        }
        // What they say is looked at when they run.
        context.under("tests") { context in
            for (index, item) in items.enumerated() {
                context.under("\(index + 1)") {
                    _ = RuleTestFields.read(item, number: index + 1, of: compiled, defaults: nil, &$0)
                }
            }
        }
        return items
    }

    // MARK: Actions

    /// Without a condition that is wrong, and nil without the action, each after a report.
    private mutating func use(_ item: PreparedRule.Item, of compiled: CompiledRule?) -> RuleActionUse? {
        let when = item.when.flatMap { condition($0, of: compiled) }
        let onError = item.onError.map { errorHandling($0) ?? .log } ?? .log
        return kind(item).map {
            RuleActionUse(kind: $0, when: when, onError: onError, name: item.name, node: item.item.node)
        }
    }

    /// Nil after a report.
    private mutating func errorHandling(_ node: YAMLNode) -> RuleErrorHandling? {
        let read = context.under("actions") { context in
            context.under("on_error") { FieldType<RuleErrorHandling>.onError.read(node, &$0) }
        }
        guard let read else { return nil }
        if case .deadLetter(let id) = read, !declared.contains(id) {
            reportUndefined(id, node)
            return nil
        }
        return read
    }

    private mutating func kind(_ item: PreparedRule.Item) -> RuleActionUse.Kind? {
        switch item.item {
        case .reference(let type, let name, let node):
            let id = "\(type):\(name)"
            guard declared.contains(id) || external.contains(id) && !id.contains("~") else {
                reportUndefined(id, node)
                return nil
            }
            return .action(id)
        case .inline(let type, _, _, _): return .action("\(type):\(item.name)")
        case .republish(let arguments, let templates, _):
            return republish(arguments, templates).map { .republish($0) }
        case .console(let arguments, _): return read(ConsoleFields.all, arguments).map { _ in .console }
        }
    }

    private mutating func reportUndefined(_ id: String, _ node: YAMLNode) {
        let other = elsewhere[id].map {
            "\($0) defines it, but its files are self-contained: define it in these files too"
        }
        context.report(
            node.problem(
                .unknownReference, "the action \"\(id)\" is not defined",
                hint: other ?? declared.nearest(toID: id).map { "did you mean \"\($0)\"?" }))
    }

    /// Nil after a report.
    private mutating func condition(_ written: YAMLNode, of compiled: CompiledRule?) -> RowCondition? {
        let node = FoldedComments.ended(in: written, &context) { [outputs, dependencies, version] in
            RowCondition.compile($0, ruleID: "", outputs: outputs, resources: dependencies.resources, version: version)
                .diagnostics
        }
        guard let text = node.text else {
            context.reportWrongType(node, "a condition such as \"temp > 40\"")
            return nil
        }
        let (condition, diagnostics) = RowCondition.compile(
            text, ruleID: rule.object.name, outputs: outputs, resources: dependencies.resources,
            secrets: node.secretSpans, version: version, rule: compiled)
        for diagnostic in diagnostics { context.report(diagnostic.problem(in: node)) }
        return condition
    }

    private mutating func republish(_ arguments: YAMLNode, _ templates: YAMLNode?) -> RepublishArguments? {
        let values = read(RepublishFields.all, arguments)
        var missing = MissingPolicy.compat
        if let templates {
            let policy = context.under("actions") { context in
                context.under("templates") { FieldType<MissingPolicy>.choice.read(templates, &$0) }
            }
            guard let policy else { return nil }
            missing = policy
        }
        guard let values else { return nil }
        var result = RepublishFields.arguments(values, missing: missing, version: version)
        guard version >= .v2, let sql = rule.node["sql"]?.text else { return result }
        result.jsonTextOutputs = CompiledRule.jsonTextOutputs(ofSQL: RuleSQL(sql, version: version))
        if !values.isSet(RepublishFields.payload), outputs?.contains("payload") == false { result.payload = "${.}" }
        return result
    }

    private mutating func read(_ fields: FieldSet, _ arguments: YAMLNode) -> ConfigValues? {
        context.under("actions") { fields.read(arguments, &$0) }
    }
}

extension ProblemCode {
    init(_ code: Diagnostic.Code) { self.init(code.rawValue) }
}

extension Diagnostic {
    /// The finding at its place in the rule file; beside the scalar where that is not exact.
    func problem(in node: YAMLNode) -> ConfigProblem {
        let place = node.place(of: span)
        var shown = message
        if !node.hasExactPositions, !node.holdsSecret, let text = node.text {
            let (line, column) = Self.position(of: span.lowerBound, in: text)
            let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
            if line <= lines.count {
                shown += " (at \(line):\(column) of the statement: \(lines[line - 1].prefix(80)))"
            }
        }
        let isCutShort =
            code == .unterminated || code == .unclosedBracket || span.lowerBound >= node.text?.utf8.count ?? 0
        return ConfigProblem(
            ProblemCode(code), shown, severity: severity == .error ? .error : .warning,
            hint: (isCutShort ? node.commentCause : nil) ?? hint,
            in: node.source, at: place.start, length: node.hasExactPositions ? place.length : 0)
    }
}
