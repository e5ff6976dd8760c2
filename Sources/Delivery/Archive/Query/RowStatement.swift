import Buffers
import RuleEngine
import Topics

/// A query's `--where` and `--select`, evaluated by the rule engine. The columns are the archive's and `node`; `payload` has the
/// original bytes, and paths into it follow the topic's declared format. Confined to one thread.
final class RowStatement {
    private final class Columns: EventColumns {
        private static let names = ArchiveRow.columns.filter { $0 != "payload_encoding" } + ["node"]
        private static let all = names.map { Column($0) }
        private static let (reason, detail, retain, encoding) = (
            Column("reason"), Column("detail"), Column("retain"), Column("payload_encoding")
        )

        var row: ArchiveRow?
        var node = ""
        var formats: StoredFormats?
        var present: [Column] { Self.all }

        func value(of column: Column, in context: EvaluationContext) throws(EvaluationError) -> Value {
            guard let row else { return .undefined }
            func text(_ escaped: Bytes) throws(EvaluationError) -> Value {
                guard escaped.contains(UInt8(ascii: "\\")),
                    let start = try context.arena.bytes(count: escaped.count).baseAddress
                else { return .string(escaped) }
                let count = JSONEscapes.unescape(escaped, into: start.assumingMemoryBound(to: UInt8.self))
                return .string(Bytes(start: start, count: count))
            }
            switch column {
            case .payload:
                let payload =
                    row.payloadEncoding.equals("base64") ? try Self.binary(row, context.arena) : try text(row.payload)
                if let formats, let declaration = formats.declaration(of: row) {
                    formats.declare(payload.bytes, of: row, as: declaration, in: context.arena)
                }
                return payload
            case .timestamp: return .integer(Int(row.timestamp))
            case .id: return try text(row.id)
            case .event: return try text(row.event)
            case .clientid: return try text(row.clientID)
            case .username: return try text(row.username)
            case .peerhost: return try text(row.peerHost)
            case .topic: return try text(row.topic)
            case .qos: return .integer(row.qos)
            case .node: return try context.arena.string(node)
            case Self.retain: return .boolean(row.isRetained)
            case Self.encoding: return try text(row.payloadEncoding)
            case Self.reason: return try text(row.reason)
            case Self.detail: return try text(row.detail)
            default: return .undefined
            }
        }

        private static func binary(_ row: ArchiveRow, _ arena: Arena) throws(EvaluationError) -> Value {
            guard let bytes = Base64.decode(row.payload) else {
                throw .badArgument(function: "payload", reason: "it is not base64")
            }
            return try StoredValue.string(bytes).value(in: arena)
        }
    }

    let hasSelection: Bool
    /// What is legal but probably not meant, such as an unknown column.
    let warnings: [String]
    private let rule: CompiledRule
    private let columns = Columns()
    private let context = EvaluationContext(node: "")
    private let templates: TemplateContext
    private let rows = RowList()

    /// Nil for a filter without SQL.
    init?(_ filter: ArchiveFilter, _ resources: RuleResources) throws(ArchiveError) {
        guard filter.condition != nil || filter.selection != nil else { return nil }
        let sql = Self.sql(filter, from: "#")
        guard sql.utf8.count <= 64 * 1024 else { throw ArchiveError("the SQL exceeds 64 KiB") }
        // The columns declare each row's format, because not all rows of a typed topic have its payload as it was sent.
        var undeclared = CompileOptions(resources: resources, version: filter.version)
        undeclared.resources.payloads = PayloadCatalog(schemas: resources.payloads.schemas)
        undeclared.eventFormats = PayloadCatalog(
            schemas: resources.payloads.schemas,
            declarations: resources.payloads.declarations.filter { declaration in
                declaration.topics.contains { FilterRelation.overlap(filter.topic ?? "#", $0) }
            })
        let (compiled, diagnostics) = CompiledRule.compile(sql: sql, id: "query", options: undeclared)
        guard let compiled else { throw Self.error(diagnostics, in: sql) }
        let pathWarnings = try Self.checkPaths(filter, resources)
        guard compiled.selectsRows else {
            throw ArchiveError(
                "a query cannot use windows or analytic functions such as lag; use sluice rules try --from")
        }
        // The engine knows the columns of a message, not those of the archive.
        warnings =
            diagnostics.filter { finding in
                let text = String(
                    decoding: sql.utf8.dropFirst(finding.span.lowerBound).prefix(finding.span.count), as: UTF8.self)
                return finding.code == .unknownColumn
                    && !ArchiveRow.columns.contains(String(text.prefix { $0 != "." && $0 != "[" }))
            }.map(\.message) + pathWarnings
        rule = compiled
        columns.formats = StoredFormats(resources.payloads.inVersion(filter.version))
        hasSelection = filter.selection != nil
        templates = TemplateContext(arena: context.arena)
        templates.undefinedAs = .null
    }

    private static func sql(_ filter: ArchiveFilter, from topic: String) -> String {
        "SELECT \(filter.selection ?? "qos")\nFROM \"\(topic)\"\n" + (filter.condition.map { "WHERE \($0)" } ?? "")
    }

    private static func error(_ diagnostics: [Diagnostic], in sql: String) -> ArchiveError {
        ArchiveError(diagnostics.filter { $0.severity == .error }.map { $0.rendered(in: sql) }.joined(separator: "\n"))
    }

    /// Checks the paths against the schemas of the query's topics. An unknown field is an error if all these topics lie
    /// within one declaration. Otherwise another payload may have it, so it is a warning, and only if no schema has it.
    /// - Returns: the warnings.
    private static func checkPaths(_ filter: ArchiveFilter, _ resources: RuleResources) throws(ArchiveError) -> [String]
    {
        let topic = filter.topic ?? "#"
        let typed = resources.payloads.declarations.filter { $0.schemaName != nil || $0.format == .sparkplug }
        let common = typed.flatMap(\.topics).compactMap { FilterRelation.intersection(topic, $0) }
            .filter { !$0.contains(where: "\"\\".contains) }
        guard !common.isEmpty else { return [] }
        // With several filters, the checker reports only what all their schemas lack.
        let sql = sql(filter, from: common.joined(separator: "\", \""))
        let options = CompileOptions(resources: resources, version: filter.version)
        let found = CompiledRule.compile(sql: sql, id: "query", options: options)
            .diagnostics.filter { [.unknownField, .unlistedField, .enumByName].contains($0.code) }
        let isWithinOne = common.contains { FilterRelation.isSubset(topic, of: $0) }
        let unknown = found.filter { $0.severity == .error }
        guard unknown.isEmpty || !isWithinOne else { throw error(unknown, in: sql) }
        return found.map {
            (isWithinOne ? "" : "on the typed topics, ") + $0.message + ($0.hint.map { "; \($0)" } ?? "")
        }
    }

    /// Set once a row has been read in a format that has been edited since.
    var formatWarning: String? {
        columns.formats?.earlier.map { "some rows were read in the format that payload:\($0.name) had at their time" }
    }

    func setNode(_ node: String) { columns.node = node }

    /// - Returns: whether the row passes. With a selection, its result is appended as JSON.
    func evaluate(_ row: ArchiveRow, into output: OutputBuffer) throws(EvaluationError) -> Bool {
        context.arena.reset()
        context.arena.admit(inputBytes: row.payload.count + row.detail.count)
        rows.removeAll()
        context.nowNanoseconds = row.timestamp.multipliedReportingOverflow(by: 1_000_000).partialValue
        columns.row = row
        switch rule.evaluate(columns, in: context, rows: rows) {
        case .noResult: return false
        case .failed(let error): throw error
        case .passed(let count):
            if hasSelection, count > 0 { try templates.appendRow(rows[0], to: output) }
            return count > 0
        }
    }
}
