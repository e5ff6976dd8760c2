/// HOCON's three kinds of string, as EMQX 5.6 and later read them.
extension TextCursor {
    var isAtUnquoted: Bool {
        guard let next else { return false }
        switch next {
        case "_", ".", "-", "@", "%", "|", "+": return true
        case "/": return !isAt("//")
        default: return next.isASCIIAlphanumeric
        }
    }

    mutating func unquoted() -> String { take { $0.isAtUnquoted } }

    /// At the opening quote of `"…"` or `"""…"""`.
    mutating func quoted() throws -> String {
        let start = offset
        if skip("\"\"\"") { return try tripleQuoted(from: start) }
        offset += 1
        var content: [UInt8] = []
        while let byte = takeByte(), byte != 0x0A, byte != 0x0D {
            if byte == UInt8(ascii: "\"") { return String(decoding: content, as: UTF8.self) }
            if byte == UInt8(ascii: "\\") { content += try escape().utf8 } else { content.append(byte) }
        }
        throw failure(
            "the string is not terminated on its line", hint: "close it, or use \"\"\" for several lines", at: start)
    }

    /// After a backslash. An unknown escape, such as a regular expression's `\d`, keeps its backslash.
    private mutating func escape() throws -> String {
        let known: [Unicode.Scalar: String] = [
            "\"": "\"", "\\": "\\", "/": "/", "n": "\n", "r": "\r", "t": "\t", "b": "\u{8}", "f": "\u{C}",
        ]
        if let text = next.flatMap({ known[$0] }) {
            offset += 1
            return text
        }
        let start = offset - 1
        guard skip("u") else { return "\\" }
        var units = [try codeUnit()]
        if UTF16.isLeadSurrogate(units[0]), skip("\\u") { units.append(try codeUnit()) }
        guard let text = String(validating: units, as: UTF16.self) else {
            throw failure("the escape is half of a surrogate pair", hint: "write the character itself", at: start)
        }
        return text
    }

    private mutating func codeUnit() throws -> UInt16 {
        let digits = take(max: 4) { $0.next?.properties.isASCIIHexDigit == true }
        guard digits.utf8.count == 4, let unit = UInt16(digits, radix: 16) else {
            throw expected("four hexadecimal digits after \\u")
        }
        return unit
    }

    /// Backslashes are literal. `"""~` and a line break begin an indented string, which may end with `~"""`.
    private mutating func tripleQuoted(from start: Int) throws -> String {
        let isIndented = skip("~\n") || skip("~\r\n")
        var content: [UInt8] = []
        while !isAt("\"\"\"") || isAt("\"\"\"\"") {
            guard let byte = takeByte() else {
                throw failure("the string is not terminated", hint: "close it with \"\"\"", at: start)
            }
            content.append(byte)
        }
        offset += 3
        guard isIndented else { return String(decoding: content, as: UTF8.self) }
        if content.last == UInt8(ascii: "~") { content.removeLast() }
        let lines = content.split(separator: 0x0A, omittingEmptySubsequences: false)
        let indents = lines.map { line in line.prefix { $0 == 0x20 }.count }
        let filled = zip(lines, indents).filter { line, indent in line.dropFirst(indent).contains { $0 != 0x0D } }
        let common = filled.map(\.1).min() ?? 0
        let trimmed = zip(lines, indents).map { line, indent in line.dropFirst(min(indent, common)) }
        return String(decoding: Array(trimmed.joined(separator: [0x0A])), as: UTF8.self)
    }
}
