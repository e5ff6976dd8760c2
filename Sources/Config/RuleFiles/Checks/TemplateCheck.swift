package import ConfigSchema
import RuleEngine
import Sinks

/// Finds `${…}` that a rule's statement does not produce, and text that looks like a placeholder and is none.
package enum TemplateCheck {
    static func problems(_ rule: RuleDefinition, _ actions: [String: ActionDefinition]) -> [ConfigProblem] {
        guard let outputs = rule.outputs else { return [] }
        let own = TemplateSyntax(version: rule.version)
        var check = Check(
            outputs: outputs, members: CompiledRule.outputMembers(ofSQL: rule.compiled.source), syntax: rule.keySyntax)
        for node in rule.references.templates { check.read(node) }
        for node in rule.references.members { check.readMember(node) }
        for use in rule.actions {
            switch use.kind {
            case .console: break
            case .republish:
                check.syntax = own
                check.readRepublish(use.node)
            case .action(let id):
                if let action = actions[id] { check.readAction(action) }
            }
        }
        return check.problems
    }

    /// Those of one action that was not loaded with the rule.
    package static func problems(of action: ActionDefinition, usedBy rule: RuleDefinition) -> [ConfigProblem] {
        guard let outputs = rule.outputs else { return [] }
        var check = Check(
            outputs: outputs, members: CompiledRule.outputMembers(ofSQL: rule.compiled.source), syntax: action.syntax)
        check.readAction(action)
        return check.problems
    }
}

extension RuleDefinition {
    /// As ``Template/compile(key:version:)`` reads the keys of its alarm and filters.
    var keySyntax: TemplateSyntax { TemplateSyntax(version: version, names: .wide) }
}

/// The check of one rule's templates.
private struct Check {
    let outputs: Set<String>
    /// Of outputs of which all members are known.
    let members: [String: Set<String>]
    var syntax: TemplateSyntax
    private(set) var problems: [ConfigProblem] = []

    /// Each problem takes time in proportion to its template, so one rule reports only so many.
    private var isFull: Bool { problems.count >= 20 }

    private var names: String { outputs.sorted().joined(separator: ", ") }

    /// Keys are read as well: names of headers and of JSON members may have placeholders.
    mutating func read(_ node: YAMLNode) {
        switch node.content {
        case .sequence(let items): for item in items { read(item) }
        case .mapping(let entries):
            for entry in entries {
                readText(entry.name, entry.key)
                // Keys such as `$id` are common in JSON.
                if !entry.name.hasPrefix("$") { readLookalikes(entry.name, entry.key) }
                read(entry.value)
            }
        case .scalar(let text):
            readText(text, node)
            readLookalikes(text, node)
        }
    }

    mutating func readAction(_ action: ActionDefinition) {
        syntax = action.syntax
        for case let node? in action.sinkType.templateNodes(action.configuration) { read(node) }
        if let reply = action.reply { readReply(reply) }
    }

    mutating func readRepublish(_ node: YAMLNode) {
        guard let arguments = node["args"] ?? node["republish"], let entries = arguments.entries else { return }
        // What the event's own properties are copied by is no placeholder of the row.
        let copied = ["${pub_props.'User-Property'}", "${.pub_props.'User-Property'}"]
        for entry in entries where !copied.contains(entry.value.text ?? "") { read(entry.value) }
        guard syntax.version < .v2, arguments["payload"] == nil, !outputs.contains("payload") else { return }
        problems.append(
            node.problem(
                .templateUnknownField,
                "the republished payload defaults to ${payload}, but the rule's SELECT list (\(names)) does not produce it",
                severity: .warning, hint: "payload: \"${.}\" is the whole row"))
    }

    /// Its templates have the response besides the row.
    private mutating func readReply(_ reply: ConfigValues) {
        let column = ReplyFields.responseColumn
        var check = Check(
            outputs: outputs.union([column]), members: members.merging([column: ReplyFields.responseMembers]) { $1 },
            syntax: syntax)
        check.problems = problems
        for template in ReplyFields.templates(reply) { check.read(template.node) }
        problems = check.problems
    }

    /// A plain name of a member, or a path into one.
    mutating func readMember(_ node: YAMLNode) {
        guard !isFull, let text = node.text, let name = text.split(separator: ".").first.map(String.init),
            !outputs.contains(text), !outputs.contains(name)
        else { return }
        problems.append(
            node.problem(
                .templateUnknownField, "\"\(text)\" is not produced by the rule's SELECT list (\(names))",
                severity: .warning, hint: didYouMean(name, outputs.sorted()).map { "did you mean \"\($0)\"?" }))
    }

    private mutating func readText(_ text: String, _ node: YAMLNode) {
        guard !isFull, text.contains("${") else { return }
        let placeholders = syntax.compile(text).placeholders
        for placeholder in placeholders where placeholder.kind == .value && !placeholder.hasDefault {
            guard !isFull, let name = placeholder.path.first else { continue }
            if let known = members[name], placeholder.path.count > 1, !known.contains(placeholder.path[1]) {
                let near = didYouMean(placeholder.path[1], known.sorted()).map { "did you mean \"${\(name).\($0)}\"?" }
                let made = known.sorted().map { "\(name).\($0)" }.joined(separator: ", ")
                report(
                    .templateUnknownField,
                    "${\(placeholder.path.joined(separator: "."))} is not produced by the rule's SELECT list, which produces \(made)",
                    near, node, placeholder.span)
            }
            guard !outputs.contains(name) else { continue }
            let near =
                UnfilledPlaceholderCheck.needsVersion(placeholder)
                ? UnfilledPlaceholderCheck.versionHint
                : didYouMean(name, outputs.sorted()).map { "did you mean \"${\($0)}\"?" }
            let whole = placeholder.path.joined(separator: ".")
            report(
                .templateUnknownField, "${\(whole)} is not produced by the rule's SELECT list (\(names))", near, node,
                placeholder.span)
        }
        readStrays(Array(text.utf8), node, placeholders.map(\.span))
    }

    // MARK: text that looks like a placeholder

    private mutating func readLookalikes(_ text: String, _ node: YAMLNode) {
        guard !isFull else { return }
        let bytes = Array(text.utf8)
        if node.style == .plain, text.first == "“" && text.last == "”" || text.first == "‘" && text.last == "’" {
            report(
                .templateSyntax, "typographic quotes are not quotes in YAML and become part of the string",
                "use \"…\" instead, or around them if they are intended", node, 0..<bytes.count)
        }
        for lookalike in LookalikePlaceholder.all(in: bytes, outputs: outputs) where !isFull {
            let written = String(decoding: bytes[lookalike.span], as: UTF8.self)
            report(
                .templateSyntax, "\(written) is not a placeholder and is left unchanged", "write ${\(lookalike.path)}",
                node,
                lookalike.span)
        }
    }

    private mutating func readStrays(_ text: [UInt8], _ node: YAMLNode, _ placeholders: [Range<Int>]) {
        var position = 0
        var placeholders = placeholders[...]
        while !isFull, let start = text[position...].firstIndex(of: UInt8(ascii: "$")) {
            position = start + 1
            placeholders = placeholders.drop { $0.upperBound <= start }
            guard position < text.count, text[position] == UInt8(ascii: "{"),
                placeholders.first?.contains(start) != true,
                let end = text[position...].prefix(82).firstIndex(of: UInt8(ascii: "}"))
            else { continue }
            let inside = text[(position + 1)..<end]
            // `${$}` is a dollar sign; what has another beginning in it, or lines, is hardly meant as one.
            guard !inside.contains(UInt8(ascii: "$")), !inside.contains(UInt8(ascii: "\n")) else {
                continue
            }
            reportStray(String(decoding: inside, as: UTF8.self), node, start..<end + 1)
        }
    }

    private mutating func reportStray(_ inside: String, _ node: YAMLNode, _ span: Range<Int>) {
        let isExtension = !Template.compile("${\(inside)}", version: .v1).placeholders.isEmpty
        let hint =
            isExtension
            ? "it is a placeholder only in a file with a version; " + UnfilledPlaceholderCheck.versionHint
            : "names consist of letters, digits, \"_\" and \".\"; give it such an alias in SELECT"
        report(.templateSyntax, "${\(inside)} is not a placeholder and is left unchanged", hint, node, span)
    }

    private mutating func report(
        _ code: ProblemCode, _ message: String, _ hint: String?, _ node: YAMLNode, _ span: Range<Int>
    ) {
        let place = node.place(of: span)
        problems.append(
            ConfigProblem(
                code, message, severity: .warning, hint: hint, in: node.source, at: place.start, length: place.length))
    }
}
