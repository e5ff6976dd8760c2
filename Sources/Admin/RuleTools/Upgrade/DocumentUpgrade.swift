import ConfigSchema
import RuleEngine
import RuleFiles
import Sinks

/// Rewrites the documents of a rule file for version 2, as values. ``YAMLPatch`` changes the file's text.
struct DocumentUpgrade {
    private(set) var remarks: [RuleUpgrade.Remark] = []
    /// The places of the file's scalars that are templates.
    private let templates: Set<SourcePosition>
    private let interpolator: Interpolator?

    init(of source: SourceFile, templates: [YAMLNode], interpolator: Interpolator?) {
        self.interpolator = interpolator
        func scalars(_ node: YAMLNode) -> [YAMLNode] {
            (node.items ?? node.entries?.map(\.value))?.flatMap(scalars) ?? [node]
        }
        self.templates = Set(templates.flatMap(scalars).filter { $0.source === source }.map(\.start))
    }

    /// - Parameters:
    ///   - version: the one that applies to the document.
    ///   - statesVersion: whether the result needs the key `version`.
    mutating func upgraded(_ document: YAMLNode, from version: RuleVersion, statesVersion: Bool) -> YAMLNode {
        var result = version.hasExtensions ? document : escapingPlaceholders(in: document)
        for path in ["rules.*", "rule_engine.rules.*", "defaults.rules"] { result.change(path) { rule($0) } }
        result.change("archive.*", withoutUndefinedAs)
        for path in ["webhooks.*", "actions.*.*", "sinks.*.*", "defaults.actions.*", "defaults.sinks.*"] {
            result.change(path) { responseConditions(in: $0) }
        }
        result.change("webhooks.*.when") { condition($0) }
        result.change("schema_validation.validations.*.checks.*.sql") { node in
            rewriting(node) { text throws(StatementUpgrade.Unreadable) in
                let upgrade = try StatementUpgrade(text, needsFrom: false)
                return (upgrade.text, upgrade.notes)
            }
        }
        result.change("message_transformation.transformations.*") { transformation($0) }
        result.change("version") { $0.made(.scalar("2"), style: $0.style) }
        return statesVersion && result["version"] == nil ? result.inserting("version", "2", before: nil) : result
    }

    private mutating func transformation(_ node: YAMLNode) -> YAMLNode {
        var result = node
        // Version 1 reads a sole `true` or `false` as text.
        result.change("operations.*") { operation in
            guard operation["key"]?.text?.hasPrefix("payload") == true else { return operation }
            var operation = operation
            operation.change("value") { value in
                value.text.flatMap(Bool.init).map { value.made(.scalar("'\($0)'"), style: .doubleQuoted) } ?? value
            }
            return operation
        }
        let types = ["payload_decoder", "payload_encoder"].compactMap { node[$0]?["type"] }
        if let type = types.first(where: { $0.text != "none" && $0.text != "json" }) {
            remarks.append(
                .init("version 2 reads and writes bytes and protobuf's well-known types differently", at: type))
        }
        return result
    }

    // MARK: Rules

    private mutating func rule(_ node: YAMLNode) -> YAMLNode {
        var rule = withoutUndefinedAs(node)
        for path in ["actions.*.*", "actions.*"] { rule.change(path) { responseConditions(in: $0) } }
        guard let sql = node["sql"], let text = sql.sqlText else { return rule }
        guard var statement = try? StatementUpgrade(text), !hasChangeInReference(sql) else {
            return refuse(sql, in: rule)
        }
        // `actions` may be one action.
        let conditions = ["actions.*.when", "actions.when", "window.time", "silent.clear", "sustained.clear"]
        for path in conditions + ["silent.for", "sustained.for"] {
            rule.change(path) { expression in
                // A duration such as 30s is not an expression.
                guard conditions.contains(path) || expression.text?.first?.isNumber == false else { return expression }
                return rewriting(expression) { text throws(StatementUpgrade.Unreadable) in
                    (try statement.rewriting(text), [])
                }
            }
        }
        for key in ["silent", "sustained"] where rule[key]?.entries != nil {
            rule.change(key) { alert in
                let skipsMissing = resolved(alert["on_missing"]?.text ?? "", in: alert).lowercased() != "cancel"
                guard alert["when"].map(hasChangeInReference) != true,
                    let changed = try? Self.alert(
                        alert, isSilence: key == "silent", skipsMissing: skipsMissing, &statement)
                else {
                    return refuse(alert["when"] ?? alert, in: alert)
                }
                return changed
            }
        }
        remarks += statement.notes.map { .init($0, at: sql) }
        if statement.text != text { rule.change("sql") { $0.made(.scalar(statement.text), style: .literal) } }
        return rule
    }

    private static func alert(
        _ alert: YAMLNode, isSilence: Bool, skipsMissing: Bool, _ statement: inout StatementUpgrade
    )
        throws(StatementUpgrade.Unreadable) -> YAMLNode
    {
        let when = alert["when"]?.sqlText
        let rest = alert.removing("when").rest.removing("on_missing").rest
        guard !isSilence else {
            if let when { try statement.select(also: when) }
            return rest
        }
        let condition = try statement.takeCondition(selecting: when, skipsMissing: skipsMissing)
        return rest.inserting("condition", condition, before: "for")
    }

    /// The key has no effect in version 2. As a mapping's only key, it stays.
    private func withoutUndefinedAs(_ node: YAMLNode) -> YAMLNode {
        node.entries?.count == 1 ? node : node.removing("undefined_as").rest
    }

    // MARK: Conditions

    /// Such as a webhook's `success_when`.
    private mutating func responseConditions(in action: YAMLNode) -> YAMLNode {
        var result = action
        for key in Set(SinkRegistry.all.flatMap { $0.conditions.map(\.key) }).sorted() {
            result.change(key) { condition($0) }
        }
        return result
    }

    private mutating func condition(_ node: YAMLNode) -> YAMLNode { rewriting(node, StatementUpgrade.rewriting) }

    private mutating func rewriting(
        _ node: YAMLNode, _ rewrite: (String) throws(StatementUpgrade.Unreadable) -> (text: String, notes: [String])
    ) -> YAMLNode {
        guard let text = node.sqlText else { return node }
        guard let (changed, notes) = try? rewrite(text), !hasChangeInReference(node) else {
            return refuse(node, in: node)
        }
        remarks += notes.map { .init($0, at: node) }
        return changed == text ? node : node.made(.scalar(changed), style: .literal)
    }

    /// Whether the value of a reference such as `${var:field}` is SQL that has to change too.
    private func hasChangeInReference(_ node: YAMLNode) -> Bool {
        func rewritten(_ sql: String) -> String? {
            (try? StatementUpgrade.rewriting(sql).text) ?? (try? StatementUpgrade(sql).text)
                ?? (try? StatementUpgrade(sql, needsFrom: false).text)
        }
        guard let text = node.sqlText, case let whole = resolved(text, in: node), whole != text else { return false }
        return rewritten(whole) != rewritten(text).map { resolved($0, in: node) }
    }

    private func resolved(_ text: String, in node: YAMLNode) -> String {
        // The files have loaded, so these are at most warnings that the loader has given too.
        var problems: [ConfigProblem] = []
        return interpolator?.resolve(node.made(.scalar(text)), &problems).text ?? text
    }

    private mutating func refuse(_ sql: YAMLNode, in unchanged: YAMLNode) -> YAMLNode {
        let message =
            "this SQL cannot be rewritten without the values of its references; write them out, or upgrade it by hand"
        remarks.append(.init(message, at: sql, isError: true))
        return unchanged
    }

    // MARK: Templates

    /// A file without a version has `${a:-b}`, `${json:x}` and the like as plain text.
    private mutating func escapingPlaceholders(in node: YAMLNode) -> YAMLNode {
        var result = node
        guard let text = node.text, templates.contains(node.start) else {
            result.changeChildren { escapingPlaceholders(in: $1) }
            return result
        }
        let known = Set(Template.compile(text).placeholders.map(\.span))
        var bytes = Array(text.utf8)
        for placeholder in Template.compile(text, version: .v1).placeholders.reversed() {
            let written = String(
                decoding: text.utf8.dropFirst(placeholder.span.lowerBound).prefix(placeholder.span.count), as: UTF8.self
            )
            if !known.contains(placeholder.span) {
                bytes.insert(contentsOf: "{$}".utf8, at: placeholder.span.lowerBound + 1)
                remarks.append(
                    .init("\(written) stays plain text; write $ for ${$} to make it a placeholder", at: node))
            } else if placeholder.kind == .meta {
                remarks.append(.init("\(written) describes the delivery in version 2, and reads no column", at: node))
            }
        }
        result.content = .scalar(String(decoding: bytes, as: UTF8.self))
        return result
    }
}

extension YAMLNode {
    /// Changes the nodes at a dotted path of keys, in which `*` stands for each item or value.
    fileprivate mutating func change(_ path: String, _ transform: (YAMLNode) -> YAMLNode) {
        let keys = path.split(separator: ".", maxSplits: 1).map(String.init)
        func changed(_ child: YAMLNode) -> YAMLNode {
            guard keys.count > 1 else { return transform(child) }
            var child = child
            child.change(keys[1], transform)
            return child
        }
        changeChildren { name, child in
            (keys[0] == "*" ? name?.hasPrefix("x-") != true : keys[0] == name) ? changed(child) : child
        }
    }

    /// - Parameter transform: gets the key too; nil for a list's item.
    fileprivate mutating func changeChildren(_ transform: (String?, YAMLNode) -> YAMLNode) {
        if let items { content = .sequence(items.map { transform(nil, $0) }) }
        if let entries {
            content = .mapping(entries.map { YAMLEntry(key: $0.key, value: transform($0.name, $0.value)) })
        }
    }

    /// - Parameter next: the key that follows it; without that one, it becomes the first.
    fileprivate func inserting(_ key: String, _ value: String, before next: String?) -> YAMLNode {
        var entries = entries ?? []
        let entry = YAMLEntry(key: made(.scalar(key)), value: made(.scalar(value)))
        entries.insert(entry, at: entries.firstIndex { $0.name == next } ?? 0)
        return made(.mapping(entries), style: style)
    }

    /// The scalar with the line breaks that YAML has folded, except inside quotes. They end its `--` comments.
    fileprivate var sqlText: String? {
        guard let text, !isNull else { return nil }
        var bytes = Array(text.utf8)
        let breaks = Set(foldedLineBreaks)
        // The byte that ends the current string, quoted name or comment.
        var terminator: UInt8?
        for offset in bytes.indices {
            if breaks.contains(offset), terminator ?? 0x0A == 0x0A { bytes[offset] = 0x0A }
            if terminator != nil {
                if bytes[offset] == terminator { terminator = nil }
            } else if "'\"".utf8.contains(bytes[offset]) {
                terminator = bytes[offset]
            } else if bytes[offset...].starts(with: "--".utf8) {
                terminator = 0x0A
            }
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
