import Buffers
import RuleEngine

/// One placeholder of `write_syntax`. Valid as long as its ``LineStorage``.
struct LinePlaceholder: BitwiseCopyable {
    private let nameBytes: Bytes
    /// Empty unless it names a value of the row.
    fileprivate let path: UnsafeBufferPointer<Bytes>
    /// The storage owns it.
    fileprivate let template: Unmanaged<Template>
    fileprivate let hasDefault: Bool
    /// Whether it has the value as it is, and not a filter's text.
    fileprivate let keepsType: Bool
    /// Its default as a field's value, if that is a number or a boolean.
    fileprivate let typedDefault: Value?

    init(_ written: String, _ storage: LineStorage) {
        let template = storage.syntax.compile(written, missing: .empty)
        guard let placeholder = template.placeholders.first else { preconditionFailure("The text is a placeholder.") }
        self.template = storage.keep(template)
        nameBytes = storage.keep(
            bytes: (placeholder.path.isEmpty ? written : "${\(placeholder.path.joined(separator: "."))}").utf8)
        path = storage.keep(placeholder.kind == .value ? placeholder.path.map { storage.keep(bytes: $0.utf8) } : [])
        hasDefault = placeholder.hasDefault
        keepsType = placeholder.kind == .value && template.isSingleValue
        let fallback = keepsType ? written.firstRange(of: ":-").map { written[$0.upperBound...].dropLast() } : nil
        typedDefault = fallback.flatMap { FieldValue.scalar(String($0)) }
    }

    /// Without its filter and its default.
    var name: String { String(decoding: nameBytes, as: UTF8.self) }
}

/// Reads the values of one row's placeholders. It decodes a payload once for all of them.
struct PlaceholderReader {
    let context: TemplateContext
    let arena: Arena
    private let row: Value
    private let isStrict: Bool
    private var decoded = (text: Bytes(start: nil, count: 0), value: Value.undefined)

    /// - Parameter isStrict: a missing value is an error.
    init(_ row: Value, _ context: TemplateContext, isStrict: Bool) {
        self.row = row
        self.context = context
        arena = context.arena
        self.isStrict = isStrict
    }

    func column(_ name: StaticString) -> Value { row.member(Value.atom(name).bytes) }

    /// - Parameter isTyped: a default such as `0` is a number, and not text.
    /// - Returns: nil if it is missing or null.
    mutating func value(of placeholder: LinePlaceholder, isTyped: Bool) throws(EvaluationError) -> Value? {
        if !placeholder.path.isEmpty {
            let value = try value(at: placeholder.path)
            if value.isUndefined || value.kind == .null {
                guard placeholder.hasDefault else {
                    if isStrict, value.isUndefined { throw LineProtocol.failure("\(placeholder.name) has no value") }
                    return nil
                }
                if isTyped, let fallback = placeholder.typedDefault { return fallback }
            } else if placeholder.keepsType {
                return value
            }
        }
        return .string(try placeholder.template.takeUnretainedValue().bytes(row: row, context: context))
    }

    /// As in other templates, text within decoded text is not decoded again.
    private mutating func value(at path: UnsafeBufferPointer<Bytes>) throws(EvaluationError) -> Value {
        var value = row
        var isDecoded = false
        for key in path {
            if value.kind == .string, !exchange(&isDecoded, with: true) {
                let text = value.bytes
                if text.baseAddress != decoded.text.baseAddress || text.count != decoded.text.count {
                    decoded = (text, try arena.decodeIfJSON(text))
                }
                value = decoded.value
            }
            value = value.member(key)
        }
        return value
    }
}
