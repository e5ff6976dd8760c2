import ConfigSchema
import RuleEngine
import Sinks

/// Finds members that a rule reads of a table's row, and that are not columns of the table.
///
/// These are warnings, because earlier versions load such rules. A running node raises an alarm for them.
struct TableColumnCheck {
    private static let maxProblems = 20

    private let tables: [String: LookupTable]
    private let origins: StatementOrigins
    private var problems: [ConfigProblem] = []

    static func problems(_ rule: RuleDefinition, _ actions: [String: ActionDefinition]) -> [ConfigProblem] {
        let tables = rule.compiled.options.resources.tables
        guard !tables.isEmpty else { return [] }
        var check = TableColumnCheck(tables: tables, origins: StatementOrigins(rule.compiled))
        if let sql = rule.node["sql"] { check.report(check.origins.columnReads, in: sql) }
        check.read(expression: rule.node["window"]?["time"], isValue: true, check.origins.overInput)
        for case let alarm? in [rule.node["silent"], rule.node["sustained"]] {
            for key in ["when", "clear", "for"] {
                check.read(expression: alarm[key], isValue: key == "for", check.origins.overInput)
            }
        }
        for node in rule.references.templates { check.read(templates: node, extensions: rule.extensions) }
        for node in rule.references.members { check.read(member: node) }
        for use in rule.actions { check.read(use, extensions: rule.extensions, actions) }
        return check.problems
    }

    private mutating func read(_ use: RuleActionUse, extensions: Bool, _ actions: [String: ActionDefinition]) {
        read(expression: use.node["when"], isValue: false, origins.overRow)
        switch use.kind {
        case .console: break
        case .republish: if let node = use.republishNode { read(templates: node, extensions: extensions) }
        case .action(let id):
            guard let action = actions[id] else { return }
            let replies = action.reply.map { ReplyFields.templates($0).map(\.node) } ?? []
            for node in action.sinkType.templateNodes(action.configuration).compactMap({ $0 }) + replies {
                read(templates: node, extensions: action.extensions)
            }
        }
    }

    private mutating func read(expression node: YAMLNode?, isValue: Bool, _ tracer: OriginTracer) {
        guard let node, let text = node.text else { return }
        var tracer = tracer
        _ = tracer.trace(expression: text, isValue: isValue)
        report(tracer.columnReads, in: node)
    }

    private mutating func read(member node: YAMLNode) {
        guard let text = node.text else { return }
        var tracer = origins.overRow
        _ = tracer.trace(path: text.split(separator: ".").map(String.init), at: 0..<text.utf8.count)
        report(tracer.columnReads, in: node)
    }

    private mutating func read(templates node: YAMLNode, extensions: Bool) {
        for child in (node.items ?? []) + (node.entries ?? []).flatMap({ [$0.key, $0.value] }) {
            read(templates: child, extensions: extensions)
        }
        guard let text = node.text, text.utf8.contains(UInt8(ascii: "$")) else { return }
        var tracer = origins.overRow
        for placeholder in Template.compile(text, extensions: extensions).placeholders where placeholder.kind == .value
        {
            _ = tracer.trace(path: placeholder.path, at: placeholder.span)
        }
        report(tracer.columnReads, in: node)
    }

    private mutating func report(_ reads: [OriginTracer.ColumnRead], in node: YAMLNode) {
        for read in reads where problems.count < Self.maxProblems {
            // The columns of a table without rows may be unknown, and a broken table has its own error.
            let lacking = read.tables.filter { name in
                tables[name].map { $0.count > 0 && !$0.columns.contains(read.column) } ?? false
            }
            guard lacking == read.tables, let name = lacking.min(), let columns = tables[name]?.columns else {
                continue
            }
            let listed = columns.prefix(50).joined(separator: ", ") + (columns.count > 50 ? ", …" : "")
            problems.append(
                node.warning(
                    .unknownTableColumn,
                    "the table '\(name)' has no column '\(read.column)', so this is always undefined",
                    hint: "it has \(listed)", at: read.span))
        }
    }
}
