import Buffers
import Dispatcher
import RowQueue
import RuleEngine

/// Renders a row into the command's arguments, as ``RecordFields``. The literal ones at the beginning, such as a script, are not
/// stored with each row.
final class RedisRenderer: RecordRenderer {
    private struct Argument: Sendable {
        let template: Template
        /// It is one placeholder for a value, without a filter.
        let isValue: Bool
        /// See ``CommandTemplate/fieldLists``.
        let mayListFields: Bool
    }

    private static var fieldListMark: StaticString { "map_to_redis_hset_args" }

    let command: CommandTemplate
    /// The literal items at the beginning, as ``RecordFields``.
    let beginning: [UInt8]
    let templates: RecordTemplates
    let showsDeliveryID: Bool
    let rowStorage = RowStorage.copy
    private let url: String
    private let arguments: [Argument]

    init(_ command: CommandTemplate, url: String, _ templates: RecordTemplates) throws(SinkFailure) {
        var templates = templates
        let compiled = try command.items.map { item throws(SinkFailure) in try templates.compile(item, compat: .compat)
        }
        let literals = OutputBuffer()
        for template in compiled.prefix(command.literalCount) {
            (template.constant ?? []).withUnsafeBytes { literals.appendField($0) }
        }
        beginning = Array(literals.bytes)
        arguments = compiled.indices.dropFirst(command.literalCount).map {
            Argument(
                template: compiled[$0],
                isValue: compiled[$0].isSingleValue && compiled[$0].placeholders.first?.kind == .value,
                mayListFields: command.fieldLists.contains($0))
        }
        showsDeliveryID = templates.placeholders.contains { $0.kind == .meta }
        self.command = command
        self.url = url
        self.templates = templates
    }

    func render(
        row: Value, use: RuleUse, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts {
        let start = output.count
        var fieldLists = 0
        do throws(EvaluationError) {
            for argument in arguments {
                let value = argument.isValue ? try argument.template.value(row: row, context: context) : .undefined
                if argument.mayListFields, try appendFields(value, to: output) {
                    fieldLists += 1
                } else {
                    try output.appendField { () throws(EvaluationError) in
                        switch value.kind {
                        case .string: output.append(value.bytes)
                        case .integer: output.append(decimal: value.integer)
                        // As a template's text, a float loses digits, and a list of numbers may become characters.
                        case .float, .array: try context.arena.appendJSON(value, to: output, undefinedAs: .null)
                        default: try argument.template.render(row: row, into: output, context: context)
                        }
                    }
                }
                guard output.count - start <= context.arena.limit else { throw .memoryLimit }
            }
            guard command.fieldLists.isEmpty || fieldLists == 1 else {
                throw .badArgument(
                    function: "redis",
                    reason: "a field lacks its value, so exactly one item must be a result of map_to_redis_hset_args")
            }
        } catch { throw context.failure(error, in: "command_template") }
        return RenderedParts(headers: output.count - start)
    }

    /// - Returns: false if the value is not a result of `map_to_redis_hset_args`.
    private func appendFields(_ value: Value, to output: OutputBuffer) throws(EvaluationError) -> Bool {
        let list = value.elements
        guard !list.count.isMultiple(of: 2), list.allSatisfy(\.isText),
            compareBytes(list[0].bytes, Value.string(Self.fieldListMark).bytes) == 0
        else { return false }
        guard list.count > 1 || command.pairs.count > 1 else {
            throw .badArgument(function: "redis", reason: "map_to_redis_hset_args has found no field")
        }
        for element in list.dropFirst() { output.appendField(element.bytes) }
        return true
    }

    func record(target: Bytes, headers: Bytes, body: Bytes) -> KeyValuePairs<String, StoredValue> {
        ["command": .array(items(headers).map(StoredValue.string))]
    }

    func request(target: Bytes, headers: Bytes, body: [UInt8]?) -> RequestPreview {
        let shown = items(headers).enumerated().dropFirst().map { ("\($0)", String(decoding: $1, as: UTF8.self)) }
        return RequestPreview(method: command.name, url: url, headers: shown, body: [])
    }

    private func items(_ stored: Bytes) -> [[UInt8]] {
        (beginning + stored).withUnsafeBytes { bytes in
            var fields = RecordFields(bytes)
            var items: [[UInt8]] = []
            while let item = fields.next() { items.append(Array(item)) }
            return items
        }
    }
}
