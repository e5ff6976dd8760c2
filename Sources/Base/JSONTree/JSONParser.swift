/// Reads UTF-8 JSON [RFC 8259] into a ``JSONValue``. It also accepts a comma after the last item or member, and of two
/// members with one name the later one counts.
///
/// `JSONDecoder` cannot replace it. That decoder keeps the first of two such members, which RFC 7519 §4 forbids for a
/// token. It also builds an error with the whole path for each type that a value does not have, so that 3 KB of deeply
/// nested arrays, which any client can send as a token, take seconds.
struct JSONParser {
    private static let maxDepth = 512

    private var rest: ArraySlice<UInt8>

    /// Nil unless the bytes are exactly one value.
    static func parse(_ bytes: ArraySlice<UInt8>) -> JSONValue? {
        var parser = JSONParser(rest: bytes)
        guard let value = parser.value(depth: 0) else { return nil }
        parser.skipWhitespace()
        return parser.rest.isEmpty ? value : nil
    }

    private mutating func value(depth: Int) -> JSONValue? {
        if takeToken("\"") { return string().map(JSONValue.string) }
        if take("[") { return depth < Self.maxDepth ? array(depth: depth + 1) : nil }
        if take("{") { return depth < Self.maxDepth ? object(depth: depth + 1) : nil }
        if take(word: "true") { return .boolean(true) }
        if take(word: "false") { return .boolean(false) }
        if take(word: "null") { return .some(.null) }
        return number()
    }

    private mutating func array(depth: Int) -> JSONValue? {
        var items: [JSONValue] = []
        repeat {
            if takeToken("]") { return .array(items) }
            guard let item = value(depth: depth) else { return nil }
            items.append(item)
        } while takeToken(",")
        return take("]") ? .array(items) : nil
    }

    private mutating func object(depth: Int) -> JSONValue? {
        var members: [String: JSONValue] = [:]
        repeat {
            if takeToken("}") { return .object(members) }
            guard take("\""), let name = string(), takeToken(":"), let member = value(depth: depth) else { return nil }
            members[name] = member
        } while takeToken(",")
        return take("}") ? .object(members) : nil
    }

    // MARK: Numbers

    /// A whole number that fits an `Int` is an integer however it is written: `1.0` and `1e3` too.
    private mutating func number() -> JSONValue? {
        let start = rest
        _ = take("-")
        guard take("0") || takeDigits() else { return nil }
        if take("."), !takeDigits() { return nil }
        if take("e") || take("E") {
            _ = take("+") || take("-")
            guard takeDigits() else { return nil }
        }
        let text = String(decoding: start[..<rest.startIndex], as: UTF8.self)
        // A Double would round whole numbers beyond 2^53.
        let whole = text.utf8.prefix { $0 != UInt8(ascii: ".") }
        let isWhole = text.utf8[whole.endIndex...].dropFirst().allSatisfy { $0 == UInt8(ascii: "0") }
        if isWhole, let integer = Int(Substring(whole)) { return .integer(integer) }
        guard let number = Double(text), number.isFinite else { return nil }
        return Int(exactly: number).map(JSONValue.integer) ?? .number(number)
    }

    private mutating func takeDigits() -> Bool {
        let count = rest.count
        while let byte = rest.first, byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9") { rest.removeFirst() }
        return rest.count < count
    }

    // MARK: Strings

    /// Reads from after the opening quote.
    private mutating func string() -> String? {
        var bytes: [UInt8] = []
        while let end = rest.firstIndex(where: { $0 == UInt8(ascii: "\"") || $0 == UInt8(ascii: "\\") || $0 < 0x20 }) {
            bytes += rest[..<end]
            rest = rest[end...]
            if take("\"") { return String(validating: bytes, as: UTF8.self) }
            guard take("\\"), let scalar = escapedScalar() else { return nil }
            bytes += scalar.utf8
        }
        return nil
    }

    private mutating func escapedScalar() -> Unicode.Scalar? {
        guard let letter = rest.popFirst().map({ Unicode.Scalar($0) }) else { return nil }
        switch letter {
        case "\"", "\\", "/": return letter
        case "b": return "\u{8}"
        case "f": return "\u{C}"
        case "n": return "\n"
        case "r": return "\r"
        case "t": return "\t"
        case "u": return utf16Scalar()
        default: return nil
        }
    }

    /// Nil for half of a surrogate pair.
    private mutating func utf16Scalar() -> Unicode.Scalar? {
        guard let first = codeUnit() else { return nil }
        guard UTF16.isLeadSurrogate(first) else { return Unicode.Scalar(first) }
        guard take(word: "\\u"), let second = codeUnit(), UTF16.isTrailSurrogate(second) else { return nil }
        return Unicode.Scalar(0x10000 + UInt32(first & 0x3FF) << 10 + UInt32(second & 0x3FF))
    }

    private mutating func codeUnit() -> UInt16? {
        var unit: UInt16 = 0
        for _ in 0..<4 {
            guard let byte = rest.popFirst(), let digit = Character(Unicode.Scalar(byte)).hexDigitValue else {
                return nil
            }
            unit = unit << 4 | UInt16(digit)
        }
        return unit
    }

    // MARK: Bytes

    private mutating func skipWhitespace() {
        while take(" ") || take("\n") || take("\r") || take("\t") {}
    }

    private mutating func takeToken(_ character: Unicode.Scalar) -> Bool {
        skipWhitespace()
        return take(character)
    }

    private mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard rest.first == UInt8(ascii: character) else { return false }
        rest.removeFirst()
        return true
    }

    private mutating func take(word: String) -> Bool {
        guard rest.starts(with: word.utf8) else { return false }
        rest.removeFirst(word.utf8.count)
        return true
    }
}
