/// Rewrites a regular expression of ECMA-262, in its Unicode mode, to one with the same meaning in PCRE2.
///
/// The two differ in `$`, `.`, `\s`, `\v`, `\u`, the names of properties, empty classes and references to unset groups.
struct ECMAPattern {
    struct Failure: Error {
        let reason: String
        var hint: String?
    }

    private var rest: Substring.UnicodeScalarView
    private var output = "(*UTF)"
    private var isInClass = false
    /// Whether the last part of a class was a set such as `\d`, after which a hyphen is a hyphen.
    private var followsSet = false

    private static let lineEnds = "\n\r\u{2028}\u{2029}"
    private static let spaces = "\t-\r \u{A0}\u{1680}\u{2000}-\u{200A}\u{2028}\u{2029}\u{202F}\u{205F}\u{3000}\u{FEFF}"
    private static let otherThanSpaces =
        "\0-\u{8}\u{E}-\u{1F}!-\u{9F}\u{A1}-\u{167F}\u{1681}-\u{1FFF}\u{200B}-\u{2027}\u{202A}-\u{202E}"
        + "\u{2030}-\u{205E}\u{2060}-\u{2FFF}\u{3001}-\u{FEFE}\u{FF00}-\u{10FFFF}"

    static func compile(_ source: String) throws(Failure) -> CompiledPattern {
        var pattern = ECMAPattern(rest: source[...].unicodeScalars)
        while let next = pattern.rest.popFirst() { try pattern.take(next) }
        do {
            return try Array(pattern.output.utf8).withUnsafeBytes { try CompiledPattern($0, function: "pattern") }
        } catch EvaluationError.badArgument(_, let reason) {
            // PCRE2's offset is one in the rewritten pattern.
            let words = reason.split(separator: " ")
            let isLocated = words.starts(with: ["invalid", "pattern:"])
            throw Failure(reason: isLocated ? words.dropFirst(2).dropLast(3).joined(separator: " ") : reason)
        } catch {
            throw Failure(reason: "\(error)")
        }
    }

    private mutating func skip(_ prefix: String) -> Bool {
        guard rest.starts(with: prefix.unicodeScalars) else { return false }
        rest = rest.dropFirst(prefix.unicodeScalars.count)
        return true
    }

    private func isNext(_ prefixes: String...) -> Bool { prefixes.contains { rest.starts(with: $0.unicodeScalars) } }

    private mutating func take(_ scalar: Unicode.Scalar) throws(Failure) {
        let wasSet = followsSet
        followsSet = false
        switch (scalar, isInClass) {
        case ("\\", _): try takeEscape()
        case ("]", true):
            isInClass = false
            output += "]"
        case ("[", true):
            guard !isNext(":") || !rest.dropFirst().drop(while: \.properties.isAlphabetic).starts(with: [":", "]"])
            else {
                throw Failure(reason: "ECMA-262 has no POSIX classes", hint: "write a range, such as [A-Za-z]")
            }
            output += "\\["
        case ("-", true):
            output += wasSet || isNext("\\d", "\\D", "\\w", "\\W", "\\s", "\\S", "\\p", "\\P") ? "\\-" : "-"
        // PCRE2 would take `[.a.]` for a collating element.
        case (".", true), (":", true), ("=", true): output += "\\\(scalar)"
        case ("[", false):
            isInClass = !isNext("]", "^]")
            output += skip("]") ? "(?:(?!))" : skip("^]") ? "[\\s\\S]" : "["
        case ("$", false): output += "\\z"
        case (".", false): output += "[^\(Self.lineEnds)]"
        case ("{", false): output += ("0"..."9").contains(rest.first ?? " ") ? "{" : "\\{"
        case ("(", false):
            // `(?i)` is not ECMA-262, but has one meaning wherever it is known.
            guard !isNext("*", "?") || isNext("?:", "?=", "?!", "?<", "?i)", "?i:") else {
                throw Failure(reason: "ECMA-262 has no group that begins with (\(String(rest.prefix(2)))")
            }
            output += "("
        default: output.unicodeScalars.append(scalar)
        }
    }

    private mutating func takeEscape() throws(Failure) {
        guard let letter = rest.popFirst() else { throw Failure(reason: "it ends with a backslash") }
        followsSet = "dDwWsSpP".unicodeScalars.contains(letter)
        switch letter {
        case "d", "D", "w", "W", "b", "B", "t", "n", "r", "f", "c", "x": output += "\\\(letter)"
        case "s": output += isInClass ? Self.spaces : "[\(Self.spaces)]"
        case "S": output += isInClass ? Self.otherThanSpaces : "[^\(Self.spaces)]"
        case "v": output += "\u{B}"
        case "0": output += "\\x{0}"
        case "u": output += "\\x{\(String(try takeCodePoint(), radix: 16))}"
        case "p", "P": output += "\\\(letter){\(Self.property(try takeName("{", "}")))}"
        case "k" where !isInClass:
            let name = try takeName("<", ">")
            output += "(?(<\(name)>)\\k<\(name)>)"
        case "1"..."9" where !isInClass:
            let digits = rest.prefix { ("0"..."9").contains($0) }
            rest = rest[digits.endIndex...]
            let number = String(letter) + String(digits)
            output += "(?(\(number))\\g{\(number)})"
        case "a"..."z", "A"..."Z", "1"..."9":
            let hint = "AZz".unicodeScalars.contains(letter) ? "write ^ for the start and $ for the end" : nil
            throw Failure(reason: "ECMA-262 has no escape \\\(letter)", hint: hint)
        default: output += "\\\(letter)"
        }
    }

    private mutating func takeName(_ open: String, _ close: Unicode.Scalar) throws(Failure) -> String {
        guard skip(open), let end = rest.firstIndex(of: close) else {
            throw Failure(reason: "an escape lacks its \(open)…\(close)")
        }
        defer { rest = rest[end...].dropFirst() }
        return String(rest[..<end])
    }

    /// After `\u`: digits in braces, four digits, or a surrogate pair.
    private mutating func takeCodePoint() throws(Failure) -> UInt32 {
        let isBraced = isNext("{")
        let digits = isBraced ? try takeName("{", "}") : String(rest.prefix(4))
        guard isBraced || digits.count == 4, digits.allSatisfy(\.isHexDigit), let first = UInt32(digits, radix: 16)
        else { throw Failure(reason: "\\u needs four hexadecimal digits") }
        if !isBraced { rest = rest.dropFirst(4) }
        guard (0xD800..<0xDC00).contains(first), isNext("\\u"),
            let second = UInt32(String(rest.dropFirst(2).prefix(4)), radix: 16), (0xDC00..<0xE000).contains(second)
        else { return first }
        rest = rest.dropFirst(6)
        return 0x10000 + (first - 0xD800) << 10 + (second - 0xDC00)
    }

    /// PCRE2 knows scripts and binary properties by ECMA-262's names, and general categories only by their short ones.
    private static func property(_ name: String) -> String {
        let parts = name.split(separator: "=", maxSplits: 1)
        let value = parts.count == 2 && ["gc", "General_Category"].contains(parts[0]) ? String(parts[1]) : name
        return categories[value] ?? value
    }

    /// [Unicode UAX #44, table 12]
    private static let categories = [
        "Letter": "L", "Cased_Letter": "LC", "Uppercase_Letter": "Lu", "Lowercase_Letter": "Ll",
        "Titlecase_Letter": "Lt", "Modifier_Letter": "Lm", "Other_Letter": "Lo", "Mark": "M", "Combining_Mark": "M",
        "Nonspacing_Mark": "Mn", "Spacing_Mark": "Mc", "Enclosing_Mark": "Me", "Number": "N", "Decimal_Number": "Nd",
        "digit": "Nd", "Letter_Number": "Nl", "Other_Number": "No", "Punctuation": "P", "punct": "P",
        "Connector_Punctuation": "Pc", "Dash_Punctuation": "Pd", "Open_Punctuation": "Ps", "Close_Punctuation": "Pe",
        "Initial_Punctuation": "Pi", "Final_Punctuation": "Pf", "Other_Punctuation": "Po", "Symbol": "S",
        "Math_Symbol": "Sm", "Currency_Symbol": "Sc", "Modifier_Symbol": "Sk", "Other_Symbol": "So", "Separator": "Z",
        "Space_Separator": "Zs", "Line_Separator": "Zl", "Paragraph_Separator": "Zp", "Other": "C", "Control": "Cc",
        "cntrl": "Cc", "Format": "Cf", "Surrogate": "Cs", "Private_Use": "Co", "Unassigned": "Cn",
    ]
}
