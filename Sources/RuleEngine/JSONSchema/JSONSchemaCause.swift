import Buffers

/// The keyword of one subschema that a value fails.
enum JSONSchemaCause {
    case type
    case notListed
    case below(JSONSchemaNumbers.Bound)
    case above(JSONSchemaNumbers.Bound)
    case notMultiple(Value)
    case size(JSONSchemaNode.Size, isShort: Bool)
    case pattern(Bytes)
    case duplicate(Int, Int)
    case contains(JSONSchemaNode.Size, isShort: Bool)
    case required
    /// The names of the missing member and of the one that needs it.
    case dependency(Value, of: Value)
    case twoBranches(Int, Int)
    case excluded
    /// The item or member at this position fails that subschema.
    case inside(Int, JSONSchemaNode.Reference)
    /// The name of the member at this position fails that subschema.
    case name(Int, JSONSchemaNode.Reference)
    /// The same value fails that subschema.
    case part(JSONSchemaNode.Reference)
    case noBranch(JSONSchemaNode.List)

    /// The cause in words. They quote the schema, and of the value at most the names of its members.
    func fault(of value: Value, under node: JSONSchemaNode) -> PayloadFault {
        switch self {
        case .type: return Self.fault(expecting: node.kinds)
        case .notListed: return Self.fault(expecting: node.allowed.map(Array.init) ?? [])
        case .below(let bound):
            return PayloadFault("must be \(bound.isExclusive ? "greater than" : "at least") \(Self.text(bound.limit))")
        case .above(let bound):
            return PayloadFault("must be \(bound.isExclusive ? "less than" : "at most") \(Self.text(bound.limit))")
        case .notMultiple(let divisor): return PayloadFault("must be a multiple of \(Self.text(divisor))")
        case .size(let size, let isShort):
            let unit = value.kind == .array ? "item" : value.kind == .object ? "member" : "character"
            return PayloadFault("must have \(Self.amount(size, isShort, unit))")
        case .pattern(let source):
            return PayloadFault("must match the pattern \(Self.shortened(String(decoding: source, as: UTF8.self)))")
        case .duplicate(let first, let second):
            return PayloadFault("must differ from item \(first + 1)").under(position: second)
        case .contains(let size, let isShort):
            return PayloadFault("must have \(Self.amount(size, isShort, "item")) that `contains` accepts")
        case .required:
            let missing = node.properties.first { $0.isRequired && value.member($0.key).isUndefined }
            return missing.map { PayloadFault("is required").under(key: $0.key) } ?? Self.unspecific
        case .dependency(let missing, let other):
            return PayloadFault("is required where \(Self.text(other)) is present").under(key: missing.bytes)
        case .twoBranches(let first, let second):
            return PayloadFault(
                "must match one alternative of `oneOf`, and matches both \(first + 1) and \(second + 1)")
        case .excluded: return PayloadFault("must not match the schema of `not`")
        case .inside, .name, .part, .noBranch: return Self.unspecific
        }
    }

    static var unspecific: PayloadFault { PayloadFault("does not match the schema") }

    static func fault(expecting kinds: JSONSchemaKinds) -> PayloadFault {
        PayloadFault(kinds.isEmpty ? "is not allowed" : "must be \(kinds.words)")
    }

    static func fault(expecting values: [Value]) -> PayloadFault {
        guard let first = values.first else { return PayloadFault("is not allowed") }
        guard values.count > 1 else { return PayloadFault("must be \(text(first))") }
        let more = values.count > 8 ? " and \(values.count - 8) more" : ""
        return PayloadFault("must be one of \(values.prefix(8).map(text).joined(separator: ", "))\(more)")
    }

    private static func amount(_ size: JSONSchemaNode.Size, _ isShort: Bool, _ unit: String) -> String {
        let count = isShort ? size.min : size.max
        return "\(isShort ? "at least" : "at most") \(count) \(unit)\(count == 1 ? "" : "s")"
    }

    /// A value of the schema as JSON.
    private static func text(_ value: Value) -> String {
        let output = OutputBuffer()
        do { try JSON.append(value, to: output, limit: 1024) } catch { return "a value that is too long to show" }
        return shortened(output.description)
    }

    private static func shortened(_ text: String) -> String { text.count > 80 ? text.prefix(80) + "…" : text }
}
