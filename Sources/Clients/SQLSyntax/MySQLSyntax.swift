/// The server's lexical rules in its default `sql_mode`: both kinds of quotes make strings, and a backslash escapes. With
/// `ANSI_QUOTES`, a name in double quotes passes as a string does. [MySQL manual, "Language Structure"]
package enum MySQLSyntax {
    package enum Kind {
        /// White space or a comment.
        case space
        /// A keyword, a number, or a name without its qualifiers.
        case word
        case string, quotedName, parameter, semicolon
        /// A quote or a comment that does not end.
        case unclosed
        /// An operator, punctuation, or a comment that the server runs.
        case other
    }

    /// The token that begins at `start`. A word ends before a template's `${`.
    package static func token(_ text: [UInt8], at start: Int) -> (kind: Kind, end: Int) {
        let rest = text[start...]
        let closed = { (kind: Kind, end: Int?) in (end == nil ? .unclosed : kind, end ?? text.count) }
        if rest.first == UInt8(ascii: "#") || rest.starts(with: "--".utf8) && rest.dropFirst(2).first ?? 0 <= 0x20 {
            return (.space, rest.firstIndex(of: 0x0A) ?? text.count)
        }
        if rest.starts(with: "/*".utf8) {
            let isRun = rest.starts(with: "/*!".utf8) || rest.starts(with: "/*M!".utf8)
            return closed(isRun ? .other : .space, rest.dropFirst(2).firstRange(of: "*/".utf8)?.upperBound)
        }
        if rest.starts(with: "&&".utf8) || rest.starts(with: "||".utf8) { return (.other, start + 2) }
        switch text[start] {
        case UInt8(ascii: "'"), UInt8(ascii: "\""): return closed(.string, quoteEnd(rest))
        case UInt8(ascii: "`"): return closed(.quotedName, quoteEnd(rest))
        case UInt8(ascii: ";"): return (.semicolon, start + 1)
        case UInt8(ascii: "?"): return (.parameter, start + 1)
        case ...0x20: return (.space, start + 1)
        default:
            let end = rest.indices.first { !isWordByte(text[$0]) || text[$0...].starts(with: "${".utf8) } ?? text.count
            return end > start ? (.word, end) : (.other, start + 1)
        }
    }

    package static func isWordByte(_ byte: UInt8) -> Bool {
        switch byte {
        case 0x30...0x39, 0x41...0x5A, 0x61...0x7A, 0x80..., UInt8(ascii: "_"), UInt8(ascii: "$"): true
        default: false
        }
    }

    private static func quoteEnd(_ text: ArraySlice<UInt8>) -> Int? {
        let quote = text[text.startIndex]
        var rest = text.dropFirst()
        while let byte = rest.popFirst() {
            if byte == quote, rest.first != quote { return rest.startIndex }
            if byte == quote || byte == UInt8(ascii: "\\") && quote != UInt8(ascii: "`") { rest = rest.dropFirst() }
        }
        return nil
    }
}
