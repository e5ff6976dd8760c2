import Buffers
import ConfigSchema
import Dispatcher
import RowQueue
import RuleEngine

/// A rendered row, read in place. Its ``RecordFields`` are the key, the timestamp, and the headers' names and values.
struct KafkaRecord {
    let key: Bytes?
    let timestamp: Int64
    private let headers: RecordFields

    init(_ bytes: Bytes) {
        var fields = RecordFields(bytes)
        key = fields.next()
        timestamp = fields.nextNumber()
        headers = fields
    }

    /// An upper bound of a row's bytes in a request, before compression. The constants cover the delivery id, the names of the
    /// trace headers and the framing.
    static func size(of row: RowFrame) -> Int {
        row.headers.count + row.body.count + 72 + (TraceContext(of: row).map { $0.byteCount + 28 } ?? 0)
    }

    /// The message's trace headers that the record does not have. A state belongs to its own trace only.
    func forEachMissingHeader(of context: TraceContext, _ body: (_ name: Bytes, _ value: Bytes) -> Void) {
        var parent: Bytes?
        var hasState = false
        forEachHeader { name, value in
            if TraceContext.isName(name, "traceparent") { parent = value }
            if TraceContext.isName(name, "tracestate") { hasState = true }
        }
        if parent == nil { body(Value.string("traceparent").bytes, context.parent) }
        guard !hasState, !context.state.isEmpty, parent?.elementsEqual(context.parent) ?? true else { return }
        body(Value.string("tracestate").bytes, context.state)
    }

    func forEachHeader(_ body: (_ name: Bytes, _ value: Bytes) -> Void) {
        var fields = headers
        while let name = fields.next(), let value = fields.next() { body(name, value) }
    }
}

/// Renders a row into a topic, a ``KafkaRecord`` and a value.
final class KafkaRenderer: RecordRenderer {
    private typealias Fields = KafkaActionFields

    let templates: RecordTemplates
    let showsDeliveryID: Bool
    let hasOneTopic: Bool
    private let origin: String
    private let topic: Template
    private let key: Template
    private let timestamp: Template
    private let value: PayloadTemplate
    private let headers: Template?
    private let extraHeaders: [(name: Template, value: Template)]
    private let quotesHeaders: Bool

    init(_ parameters: ConfigValues, origin: String, _ templates: RecordTemplates) throws(SinkFailure) {
        var templates = templates
        let message = parameters[Fields.message]
        topic = try templates.compile(parameters[Fields.topic], mode: .name)
        key = try templates.compile(message[Fields.key], isOptional: !message.isSet(Fields.key))
        timestamp = try templates.compile(message[Fields.timestamp], isOptional: true)
        value = try templates.compile(payload: message[Fields.value])
        headers = parameters[Fields.headers].isEmpty ? nil : try templates.compile(parameters[Fields.headers])
        extraHeaders = try parameters[Fields.extraHeaders].map { header throws(SinkFailure) in
            (try templates.compile(header[Fields.headerKey]), try templates.compile(header[Fields.headerValue]))
        }
        quotesHeaders = parameters[Fields.headerEncoding] == "json"
        hasOneTopic = topic.constant != nil
        showsDeliveryID = templates.placeholders.contains { $0.kind == .meta }
        self.origin = origin
        self.templates = templates
    }

    var rowStorage: RowStorage { value.rowStorage }

    static func isTopic(_ name: Bytes) -> Bool {
        (1...249).contains(name.count) && name.allSatisfy { Template.isPathByte($0) || $0 == UInt8(ascii: "-") }
            && (name.count > 2 || name.contains { $0 != UInt8(ascii: ".") })
    }

    func render(
        row: Value, use: RuleUse, into output: OutputBuffer, context: TemplateContext
    ) throws(EvaluationError) -> RenderedParts {
        let start = output.count
        var field: StaticString = "topic"
        do throws(EvaluationError) {
            try topic.render(row: row, into: output, context: context)
            guard hasOneTopic || Self.isTopic(Bytes(rebasing: output.bytes[start...])) else {
                throw .badArgument(function: "kafka", reason: "the rendered topic is not a Kafka topic name")
            }
            let topicEnd = output.count
            field = "message.key"
            let key = try key.bytes(row: row, context: context)
            output.appendField(key.isEmpty ? nil : key)
            field = "message.timestamp"
            output.appendField(number: try time(of: row, context) ?? context.eventMilliseconds)
            field = "headers"
            try appendHeaders(row, to: output, context)
            let parts = RenderedParts(target: topicEnd - start, headers: output.count - topicEnd)
            field = "message.value"
            try value.render(row: row, into: output, context: context)
            return parts
        } catch { throw context.failure(error, in: field.description) }
    }

    private func time(of row: Value, _ context: TemplateContext) throws(EvaluationError) -> Int64? {
        let value = try timestamp.value(row: row, context: context)
        if value.isUndefined, timestamp.isSingleValue { return nil }
        let time =
            value.kind == .integer ? value.integer : NumberText.integer(try timestamp.bytes(row: row, context: context))
        return time.flatMap { $0 > 0 ? Int64($0) : nil }
    }

    private func appendHeaders(_ row: Value, to output: OutputBuffer, _ context: TemplateContext)
        throws(EvaluationError)
    {
        func append(_ name: Bytes, _ value: Value) throws(EvaluationError) {
            guard !value.isUndefined else { return }
            if TraceContext.isName(name, "traceparent"), !(value.isText && TraceContext.isParent(value.bytes)) {
                return
            }
            output.appendField(name)
            try output.appendField { () throws(EvaluationError) in
                if value.isText, !quotesHeaders {
                    output.append(value.bytes)
                } else {
                    try context.arena.appendJSON(value, to: output, undefinedAs: .null)
                }
            }
        }
        if var object = try headers?.value(row: row, context: context) {
            if object.kind == .string { object = try context.arena.decodeIfJSON(object.bytes) }
            if object.kind == .object { for member in object.members { try append(member.key, member.value) } }
        }
        for (name, template) in extraHeaders {
            let value: Value =
                template.isSingleValue
                ? try template.value(row: row, context: context)
                : .string(try template.bytes(row: row, context: context))
            try append(try name.bytes(row: row, context: context), value)
        }
    }

    func record(target: Bytes, headers: Bytes, body: Bytes) -> KeyValuePairs<String, StoredValue> {
        let record = KafkaRecord(headers)
        var members: [StoredMember] = []
        record.forEachHeader { members.append(StoredMember(key: Array($0), value: StoredValue(field: $1))) }
        return [
            "topic": StoredValue(field: target), "key": StoredValue(field: record.key),
            "value": StoredValue(field: body),
            "timestamp": .integer(Int(record.timestamp)), "headers": .object(members),
        ]
    }

    func request(target: Bytes, headers: Bytes, body: [UInt8]?) -> RequestPreview {
        func text(_ bytes: Bytes) -> String { String(decoding: bytes, as: UTF8.self) }
        let record = KafkaRecord(headers)
        var shown = (record.key.map { [(":key", text($0))] } ?? []) + [(":timestamp", "\(record.timestamp)")]
        record.forEachHeader { shown.append((text($0), text($1))) }
        return RequestPreview(method: "PRODUCE", url: "\(origin)/\(text(target))", headers: shown, body: body)
    }
}
