import Buffers
import Dispatcher
import RowQueue
import RuleEngine

/// Renders a row into the statement's parameters, as ``RecordFields``. Objects and arrays become JSON, and missing values NULL.
/// The writer adapts them to the server's types, with the help of ``StringMarks``.
final class SQLRenderer: RecordRenderer {
    /// The template of one parameter.
    struct Source {
        let text: String
        /// It was inside an SQL string, so it is text whatever its value is, and may have more than one placeholder.
        var isQuoted = false
    }

    /// Which values get a mark.
    enum Marking {
        /// Those that are not JSON text.
        case strings
        /// Also JSON that is held in a string. So the others are numbers, booleans, objects and arrays.
        case allText
    }

    private struct Parameter: Sendable {
        let template: Template
        /// The value without its filter, which tells whether it is missing; nil if it never is.
        let value: Template?
        let isQuoted: Bool
        /// The payload as a whole is JSON text for a `json` parameter, like the output of a filter.
        var isPayload = false
        /// The rule's output, if the placeholder names one as a whole.
        var output: String?
        /// The value without its default, if that is `true` or `false`.
        var withoutBooleanDefault: Template?
    }

    let templates: RecordTemplates
    let showsDeliveryID: Bool
    let rowStorage = RowStorage.copy
    private let sql: String
    private let marking: Marking
    private let url: String
    private let parameters: [Parameter]

    init(sql: String, _ sources: [Source], marking: Marking, url: String, _ templates: RecordTemplates)
        throws(SinkFailure)
    {
        var templates = templates
        parameters = try sources.map { source throws(SinkFailure) in
            let template = try templates.compile(source.text)
            guard let placeholder = template.placeholders.first, placeholder.kind == .value,
                placeholder.span.count == source.text.utf8.count
            else { return Parameter(template: template, value: nil, isQuoted: source.isQuoted) }
            let bare = templates.syntax.compile("${\(placeholder.path.joined(separator: "."))}")
            let hasBooleanDefault = [":-true}", ":-false}"].contains { source.text.drop { $0 != ":" } == $0 }
            return Parameter(
                template: template, value: template.isSingleValue ? template : placeholder.hasDefault ? nil : bare,
                isQuoted: source.isQuoted, isPayload: placeholder.path == ["payload"],
                output: placeholder.path.count == 1 ? placeholder.path[0] : nil,
                withoutBooleanDefault: hasBooleanDefault ? bare : nil)
        }
        self.sql = sql
        self.marking = marking
        self.url = url
        self.templates = templates
        showsDeliveryID = templates.placeholders.contains { $0.kind == .meta }
    }

    func render(
        row: Value, use: RuleUse, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts {
        let start = output.count
        var strings = StringMarks()
        for (index, parameter) in parameters.enumerated() {
            do throws(EvaluationError) {
                if try append(parameter, of: row, use, to: output, context) { strings.set(index) }
                guard output.count - start <= context.arena.limit else { throw .memoryLimit }
            } catch {
                let path = parameter.template.placeholders.first?.path.joined(separator: ".") ?? ""
                throw context.failure(error, in: "${\(path)} in sql")
            }
        }
        let parts = RenderedParts(headers: output.count - start)
        strings.append(to: output)
        return parts
    }

    /// - Returns: whether the value gets a mark.
    @inline(__always)
    private func append(
        _ parameter: Parameter, of row: Value, _ use: RuleUse, to output: OutputBuffer, _ context: TemplateContext
    )
        throws(EvaluationError) -> Bool
    {
        let value = try parameter.value?.value(row: row, context: context)
        let isNull =
            value?.isUndefined == true
            ? templates.policy == .compat || templates.policy == .null : value?.kind == .null
        guard !isNull else {
            output.appendField(nil)
            return false
        }
        try output.appendField { () throws(EvaluationError) in
            guard let value, parameter.value === parameter.template, !value.isUndefined else {
                return try parameter.template.render(row: row, into: output, context: context)
            }
            if value.isText {
                output.append(value.bytes)
            } else {
                try context.arena.appendJSON(value, to: output, undefinedAs: .null)
            }
        }
        if marking == .allText {
            guard let value, parameter.value === parameter.template, !parameter.isQuoted else { return true }
            guard value.isText, let own = try parameter.withoutBooleanDefault?.value(row: row, context: context) else {
                return value.isText || value.isUndefined
            }
            return own.isText
        }
        guard let value, value.isText, parameter.value === parameter.template, !parameter.isPayload else {
            return false
        }
        guard let name = parameter.output else { return true }
        if let known = use.jsonTextOutputs { return known.isEmpty || !known.contains(name) }
        return (try? JSON.check(value.bytes)) == nil
    }

    func record(target: Bytes, headers: Bytes, body: Bytes) -> KeyValuePairs<String, StoredValue> {
        [
            "sql": .string(Array(sql.utf8)),
            "parameters": .array(Self.values(headers).map(StoredValue.init(field:))),
        ]
    }

    func request(target: Bytes, headers: Bytes, body: [UInt8]?) -> RequestPreview {
        let values = Self.values(headers).map { $0.map { String(decoding: $0, as: UTF8.self) } ?? "NULL" }
        return RequestPreview(
            method: "EXECUTE", url: url, headers: values.enumerated().map { ("$\($0 + 1)", $1) },
            body: Array(sql.utf8))
    }

    static func values(_ bytes: Bytes) -> [Bytes?] {
        var fields = RecordFields(bytes)
        var values: [Bytes?] = []
        while !fields.isAtEnd { values.append(fields.next()) }
        return values
    }
}
