package import Buffers

/// A tree of what a JSON body is made of, as a rule file writes it.
package indirect enum JSONTemplateNode: Sendable {
    /// A value as it is.
    case literal(StoredValue)
    /// Text with placeholders. One that is a single placeholder keeps the value's type.
    case template(String)
    case array([JSONTemplateNode])
    /// Members in the order in which they are written; the keys are templates as well.
    case object([(key: String, value: JSONTemplateNode)])
}

/// A JSON body with placeholders, compiled once. What it renders is always JSON: whatever a value holds is escaped.
package struct TypedJSONTemplate: Sendable {
    private enum Part: Sendable {
        case literal([UInt8])
        /// A value with its type.
        case value(Template)
        /// A string.
        case text(Template)
    }

    private var parts: [Part] = []
    private let version: RuleVersion
    private let missing: MissingPolicy
    /// Those of all templates in it; the spans are those in their own text.
    package private(set) var placeholders: [Template.Placeholder] = []

    /// - Throws: what a literal raises that JSON has no form for.
    package static func compile(
        _ node: JSONTemplateNode, version: RuleVersion = .unversioned, missing: MissingPolicy = .compat
    ) throws(EvaluationError) -> TypedJSONTemplate {
        var template = TypedJSONTemplate(version: version, missing: missing)
        try template.add(node)
        return template
    }

    /// Appends the JSON for a row.
    ///
    /// A single placeholder without a value is the string `"undefined"`, an empty string or null by the policy.
    package func render(row: Value, into output: OutputBuffer, context: TemplateContext) throws(EvaluationError) {
        var start = output.count
        for part in parts {
            switch part {
            case .literal(let bytes):
                start = output.count
                output.append(bytes)
            case .value(let template): try append(template, row, output, literalStart: start, context)
            case .text(let template):
                output.append(UInt8(ascii: "\""))
                try template.render(row: row, into: output, context: context, escaping: .jsonString)
                output.append(UInt8(ascii: "\""))
            }
        }
    }

    /// - Parameter literalStart: where the output has the literal part before the value, which may end with its key.
    private func append(
        _ template: Template, _ row: Value, _ output: OutputBuffer, literalStart: Int, _ context: TemplateContext
    ) throws(EvaluationError) {
        let value = try typedValue(template, row, context)
        if context.needsMark(value), !context.arena.keepsBytes {
            let literal = try context.arena.string(copying: Bytes(rebasing: output.bytes[literalStart...])).bytes
            return JSON.appendMarked(value.bytes, key: JSON.lastKey(in: literal), to: output)
        }
        guard value.isUndefined, missing != .compat else {
            return try context.appendJSON(
                value, to: output, undefinedAs: version < .v2 ? context.undefinedAs : .null)
        }
        switch missing {
        case .null: output.append("null")
        case .empty: output.append("\"\"")
        case .compat, .strict: try template.render(row: row, into: output, context: context)
        }
    }

    private func typedValue(
        _ template: Template, _ row: Value, _ context: TemplateContext
    ) throws(EvaluationError) -> Value {
        let value = try template.value(row: row, context: context)
        guard context.encodesPayloads, let part = template.parts.first else { return value }
        if part.kind == .row { return try context.encoded(row: value) }
        return try context.encoded(value, isColumn: template.isPayload(part))
    }

    private mutating func add(_ node: JSONTemplateNode) throws(EvaluationError) {
        switch node {
        case .literal(let stored):
            let output = OutputBuffer()
            let arena = Arena(chunkSize: 1024)
            let value = try stored.value(in: arena)
            // The value lies in the arena.
            defer { withExtendedLifetime(arena) {} }
            try JSON.append(value, to: output)
            add(Array(output.bytes))
        case .template(let text): add(template: text, keepsType: true)
        case .array(let elements):
            add([UInt8(ascii: "[")])
            for (index, element) in elements.enumerated() {
                if index > 0 { add([UInt8(ascii: ",")]) }
                try add(element)
            }
            add([UInt8(ascii: "]")])
        case .object(let members):
            add([UInt8(ascii: "{")])
            for (index, member) in members.enumerated() {
                if index > 0 { add([UInt8(ascii: ",")]) }
                add(template: member.key, keepsType: false)
                add([UInt8(ascii: ":")])
                try add(member.value)
            }
            add([UInt8(ascii: "}")])
        }
    }

    private mutating func add(template text: String, keepsType: Bool) {
        let template = Template.compile(text, version: version, missing: missing)
        placeholders += template.placeholders
        if let constant = template.constant {
            let output = OutputBuffer()
            constant.withUnsafeBytes { _ = JSON.appendString($0, to: output) }
            add(Array(output.bytes))
        } else if keepsType, template.isSingleValue {
            parts.append(.value(template))
        } else {
            parts.append(.text(template))
        }
    }

    private mutating func add(_ bytes: [UInt8]) {
        guard case .literal(var literal) = parts.last else { return parts.append(.literal(bytes)) }
        // Removed first, so that the array has one owner and grows in place.
        parts.removeLast()
        literal += bytes
        parts.append(.literal(literal))
    }
}
