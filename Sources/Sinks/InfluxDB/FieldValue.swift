import Buffers
import RuleEngine

/// The value of a field. InfluxDB fixes a field's type at its first point, so the template decides the type of a number, and
/// never the number itself. Valid as long as its ``LineStorage``.
struct FieldValue: BitwiseCopyable {
    /// What the template asks for.
    enum DeclaredType {
        /// A number is a float, a boolean a boolean, and all else a string.
        case automatic
        case integer, unsigned, string
    }

    private enum Source: BitwiseCopyable {
        case constant(Bytes)
        case placeholder(LinePlaceholder)
        case text(LineText)
    }

    /// Up to it, a float holds every integer.
    private static let maxExact = 1 << 53

    let type: DeclaredType
    private let source: Source

    init(_ text: WriteSyntax.Text, _ storage: LineStorage) throws(WriteSyntax.Mistake) {
        let pieces = text.isQuoted ? [] : text.pieces
        if pieces.count == 1, let literal = pieces[0].literal, let (value, type) = Self.constant(literal) {
            let output = OutputBuffer()
            do { try Self.append(value, as: type, to: output, in: Arena(chunkSize: 256)) } catch {
                throw WriteSyntax.Mistake(error, at: text.span)
            }
            self.type = type
            source = .constant(storage.keep(bytes: output.bytes))
        } else if pieces.count <= 2, let placeholder = pieces.first?.placeholder,
            let type = pieces.count == 1 ? .automatic : Self.type(suffix: pieces[1].literal ?? "")
        {
            self.type = type
            source = .placeholder(LinePlaceholder(placeholder, storage))
        } else {
            type = .string
            source = .text(try LineText(text, as: .string, storage))
        }
    }

    /// - Returns: false if a value is missing. The caller removes what was appended.
    func append(to output: OutputBuffer, _ reader: inout PlaceholderReader) throws(EvaluationError) -> Bool {
        switch source {
        case .constant(let bytes): output.append(bytes)
        case .text(let text):
            output.append(UInt8(ascii: "\""))
            guard try text.append(to: output, &reader) else { return false }
            output.append(UInt8(ascii: "\""))
        case .placeholder(let placeholder):
            do throws(EvaluationError) {
                guard let value = try reader.value(of: placeholder, isTyped: true) else { return false }
                try Self.append(value, as: type, to: output, in: reader.arena)
            } catch { throw reader.context.failure(error, in: "\(placeholder.name) in write_syntax") }
        }
        return true
    }

    // MARK: Literals

    /// The number or the boolean that line protocol reads in a text.
    static func scalar(_ text: String) -> Value? {
        if ["t", "T", "true", "True", "TRUE"].contains(text) { return .true }
        if ["f", "F", "false", "False", "FALSE"].contains(text) { return .false }
        if let integer = Int(text) { return .integer(integer) }
        guard text.allSatisfy("0123456789+-.eE".contains), let float = Double(text), float.isFinite else { return nil }
        return .float(float)
    }

    private static func type(suffix: String) -> DeclaredType? { ["i": .integer, "u": .unsigned][suffix] }

    /// Nil for a string.
    private static func constant(_ text: String) -> (Value, DeclaredType)? {
        if let value = scalar(text) { return (value, .automatic) }
        guard let type = type(suffix: String(text.suffix(1))), let value = scalar(String(text.dropLast())),
            value.isNumber
        else { return nil }
        return (value, type)
    }

    // MARK: Values

    /// Text that spells a number is that number. A comma may separate thousands, so it is not taken for a point.
    static func number(_ value: Value, in arena: Arena) throws(EvaluationError) -> Value? {
        guard value.isText else { return value.isNumber ? value : nil }
        guard value.count <= 64, !value.bytes.contains(UInt8(ascii: ",")) else { return nil }
        return try NumberText.parse(value.bytes, in: arena)
    }

    private static func append(_ value: Value, as type: DeclaredType, to output: OutputBuffer, in arena: Arena)
        throws(EvaluationError)
    {
        guard type == .automatic else {
            return try append(integer: value, isUnsigned: type == .unsigned, to: output, in: arena)
        }
        switch value.kind {
        case .float: FloatText.appendShortest(value.float, to: output)
        case .integer where value.integer.magnitude <= maxExact: output.append(decimal: value.integer)
        case .integer, .bigInteger: try append(largeAsFloat: value, to: output)
        case .boolean: try value.appendText(to: output)
        default:
            output.append(UInt8(ascii: "\""))
            try LineText.append(escaping: value, to: output, in: arena)
            output.append(UInt8(ascii: "\""))
        }
    }

    private static func append(integer value: Value, isUnsigned: Bool, to output: OutputBuffer, in arena: Arena)
        throws(EvaluationError)
    {
        guard var number = try number(value, in: arena) else { throw LineProtocol.failure("the value is not a number") }
        // A larger float may have lost digits.
        if number.kind == .float, abs(number.float) <= Double(maxExact) {
            guard let whole = Int(exactly: number.float) else {
                throw LineProtocol.failure(
                    "the value has a fraction; round it in the rule, or remove the suffix for a float")
            }
            number = .integer(whole)
        }
        switch number.kind {
        case .integer where !isUnsigned || number.integer >= 0: output.append(decimal: number.integer)
        case .bigInteger where isUnsigned && number.flag == 0 && number.count == 1: try number.appendText(to: output)
        default:
            throw LineProtocol.failure("the value is beyond the range of \(isUnsigned ? "an unsigned" : "an") integer")
        }
        output.append(isUnsigned ? UInt8(ascii: "u") : UInt8(ascii: "i"))
    }

    /// It passes if the float is exact, or if it is the float's shortest form, which is how JavaScript writes floats below 10^21.
    @inline(never)
    private static func append(largeAsFloat value: Value, to output: OutputBuffer) throws(EvaluationError) {
        let mark = output.count
        try value.appendText(to: output)
        let digits = String(decoding: output.bytes[mark...], as: UTF8.self)
        output.truncate(to: mark)
        if let float = Double(digits), let exact = Int128(digits) {
            FloatText.appendShortest(float, to: output)
            if Int128(exactly: float) == exact || output.bytes[mark...].elementsEqual((digits + ".0").utf8) { return }
        }
        throw LineProtocol.failure("a float cannot hold all digits of the integer; add the suffix i, or quotes")
    }
}
