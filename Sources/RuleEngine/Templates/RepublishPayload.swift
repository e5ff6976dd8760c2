internal import Buffers
import Topics

/// Renders a republished message's payload, in the binary format of its topic if that has one.
struct RepublishPayload: Sendable {
    private let template: Template
    /// Nil unless a topic has a binary format.
    private let catalog: PayloadCatalog?

    init(_ template: Template, _ catalog: PayloadCatalog) {
        self.template = template
        self.catalog = catalog.declarations.contains { $0.codec != nil } ? catalog : nil
    }

    /// - Throws: ``EvaluationError/encodePayload(_:)`` for a value that does not fit the topic's format or schema.
    @inline(__always)
    func bytes(row: Value, topic: Bytes, context: TemplateContext) throws(EvaluationError) -> Bytes {
        guard let catalog else { return try template.bytes(row: row, context: context) }
        var target = topic
        if case .delayed(let later, _) = DelayedTopic(topic, now: context.eventMilliseconds) { target = later }
        guard let declaration = catalog.declaration(for: target), let codec = declaration.codec else {
            return try template.bytes(row: row, context: context)
        }
        return try encoded(row, codec, declaration.validator, context)
    }

    private func encoded(
        _ row: Value, _ codec: any PayloadCodec, _ validator: JSONSchemaValidator?, _ context: TemplateContext
    ) throws(EvaluationError) -> Bytes {
        let arena = context.arena
        var value = try template.value(row: row, context: context)
        if value.isUndefined || value.isText {
            if value.isUndefined, template.isSingleValue, template.missing == .compat {
                throw .encodePayload(PayloadFault("the payload's placeholder has no value"))
            }
            let text = try template.bytes(row: row, context: context)
            guard let object = try object(in: text, arena) else { return text }
            value = object
        }
        let bytes = try codec.encoded(value, in: arena).bytes
        do throws(EvaluationError) {
            try validator?.validate(try codec.decode(bytes, in: arena), in: arena, regex: context.regex)
        } catch .decodePayload(let fault) { throw .encodePayload(fault) }
        return bytes
    }

    /// Nil for text that is not a JSON object, and so is taken to be encoded already.
    private func object(in text: Bytes, _ arena: Arena) throws(EvaluationError) -> Value? {
        guard text.first(where: { $0 > UInt8(ascii: " ") }) == UInt8(ascii: "{"), arena.codec(of: text) == nil else {
            return nil
        }
        do throws(EvaluationError) { return try JSON.decode(text, in: arena) } catch .decodeJSON(let offset) {
            // A protobuf message may begin with a line feed and a brace. Only the author's own brace means JSON.
            guard !template.isSingleValue else { return nil }
            throw .encodePayload(PayloadFault("the rendered payload is not JSON", offset: offset))
        }
    }
}
