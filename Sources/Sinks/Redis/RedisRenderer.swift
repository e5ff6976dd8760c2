import Buffers
import Dispatcher
import RowQueue
import RuleEngine

/// Renders a row into the command's arguments, as ``RecordFields``. The literal ones at the beginning, such as a script, are not
/// stored with each row.
final class RedisRenderer: RecordRenderer {
    let command: CommandTemplate
    /// The literal items at the beginning, as ``RecordFields``.
    let beginning: [UInt8]
    let templates: RecordTemplates
    let showsDeliveryID: Bool
    let rowStorage = RowStorage.copy
    private let url: String
    private let arguments: [CommandArgument]

    init(_ command: CommandTemplate, url: String, _ templates: RecordTemplates) throws(SinkFailure) {
        var templates = templates
        let compiled = try command.items.map { item throws(SinkFailure) in try templates.compile(item, compat: .compat)
        }
        let literals = OutputBuffer()
        for template in compiled.prefix(command.literalCount) {
            (template.constant ?? []).withUnsafeBytes { literals.appendField($0) }
        }
        beginning = Array(literals.bytes)
        arguments = try compiled.indices.dropFirst(command.literalCount).map { index throws(SinkFailure) in
            try CommandArgument(command, at: index, compiled[index], templates)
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
        var count = command.literalCount
        do throws(EvaluationError) {
            for argument in arguments {
                count += try argument.append(row: row, use, to: output, context)
                guard output.count - start <= context.arena.limit else { throw .memoryLimit }
            }
            if !command.pairs.isEmpty { try checkPairs(items: count - command.pairs.lowerBound) }
        } catch { throw context.failure(error, in: "command_template") }
        return RenderedParts(headers: output.count - start)
    }

    private func checkPairs(items count: Int) throws(EvaluationError) {
        guard count > 0 else {
            throw .badArgument(function: "redis", reason: "map_to_redis_hset_args has found no field")
        }
        guard count.isMultiple(of: 2) else {
            throw .badArgument(
                function: "redis",
                reason: "a field lacks its value; only a rule's output of map_to_redis_hset_args(…) supplies both")
        }
    }

    /// Whether a result of `map_to_redis_hset_args` has given the row another number of arguments than the template has.
    func isExpanded(_ stored: Bytes) -> Bool {
        var fields = RecordFields(stored)
        var count = 0
        while fields.next() != nil { count += 1 }
        return count != arguments.count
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
