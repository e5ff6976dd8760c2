import ConfigSchema
import RuleEngine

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
        for reader in RowReader.all(of: rule, actions, check.origins) {
            check.report(reader.tracer.columnReads, in: reader.node)
        }
        return check.problems
    }

    private mutating func read(expression node: YAMLNode?, isValue: Bool, _ tracer: OriginTracer) {
        guard let reader = RowReader(expression: node, isValue: isValue, tracer) else { return }
        report(reader.tracer.columnReads, in: reader.node)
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
