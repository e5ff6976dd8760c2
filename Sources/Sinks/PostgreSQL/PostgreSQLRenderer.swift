import Buffers
import Dispatcher
import RowQueue
import RuleEngine

/// Renders a row into the statement's parameters, as ``RecordFields``. Objects and arrays become JSON, and missing values NULL.
/// ``ParameterEncoder`` adapts them to the parameters' types.
final class PostgreSQLRenderer: RecordRenderer {
    private struct Parameter: Sendable {
        let template: Template
        /// The value without its filter, which tells whether it is missing; nil if it never is.
        let value: Template?
        /// The payload as a whole is JSON text for a `json` parameter, like the output of a filter.
        var isPayload = false
        /// The rule's output, if the placeholder names one as a whole.
        var output: String?
    }

    let statement: SQLTemplate
    let templates: RecordTemplates
    let showsDeliveryID: Bool
    let rowStorage = RowStorage.copy
    private let url: String
    private let parameters: [Parameter]

    init(_ text: String, url: String, _ templates: RecordTemplates) throws(SinkFailure) {
        do { statement = try SQLTemplate(text, extensions: templates.extensions) } catch {
            throw SinkFailure(error.message)
        }
        var templates = templates
        parameters = try statement.parameters.map { written throws(SinkFailure) in
            let template = try templates.compile(written)
            guard let placeholder = template.placeholders.first, placeholder.kind == .value else {
                return Parameter(template: template, value: nil)
            }
            let bare = Template.compile("${\(placeholder.path.joined(separator: "."))}")
            return Parameter(
                template: template, value: template.isSingleValue ? template : placeholder.hasDefault ? nil : bare,
                isPayload: placeholder.path == ["payload"],
                output: placeholder.path.count == 1 ? placeholder.path[0] : nil)
        }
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

    /// - Returns: whether the value is a string, and not JSON text.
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
        guard let value, value.isText, parameter.value === parameter.template, !parameter.isPayload else {
            return false
        }
        guard let name = parameter.output else { return true }
        if let known = use.jsonTextOutputs { return known.isEmpty || !known.contains(name) }
        return (try? JSON.check(value.bytes)) == nil
    }

    func record(target: Bytes, headers: Bytes, body: Bytes) -> KeyValuePairs<String, StoredValue> {
        [
            "sql": .string(Array(statement.sql.utf8)),
            "parameters": .array(Self.values(headers).map(StoredValue.init(field:))),
        ]
    }

    func request(target: Bytes, headers: Bytes, body: [UInt8]?) -> RequestPreview {
        let values = Self.values(headers).map { $0.map { String(decoding: $0, as: UTF8.self) } ?? "NULL" }
        return RequestPreview(
            method: "EXECUTE", url: url, headers: values.enumerated().map { ("$\($0 + 1)", $1) },
            body: Array(statement.sql.utf8))
    }

    static func values(_ bytes: Bytes) -> [Bytes?] {
        var fields = RecordFields(bytes)
        var values: [Bytes?] = []
        while !fields.isAtEnd { values.append(fields.next()) }
        return values
    }
}
