/// The server's lexical rules in its default `sql_mode`: both kinds of quotes make strings, and a backslash escapes. With
/// `ANSI_QUOTES`, a name in double quotes passes as a string does. [MySQL manual, "Language Structure"]
package enum MySQLSyntax {
    /// The token that begins at `start`. A word ends before a template's `${`.
    package static func token(_ text: [UInt8], at start: Int) -> SQLToken {
        let rest = text[start...]
        if rest.first == UInt8(ascii: "#") || rest.starts(with: "--".utf8) && rest.dropFirst(2).first ?? 0 <= 0x20 {
            return (.space, rest.firstIndex(of: 0x0A) ?? text.count)
        }
        if rest.starts(with: "/*".utf8) {
            let isRun = rest.starts(with: "/*!".utf8) || rest.starts(with: "/*M!".utf8)
            return rest.token(
                isRun ? .other : .space, closedAt: rest.dropFirst(2).firstRange(of: "*/".utf8)?.upperBound)
        }
        if rest.starts(with: "&&".utf8) || rest.starts(with: "||".utf8) { return (.other, start + 2) }
        switch text[start] {
        case UInt8(ascii: "'"), UInt8(ascii: "\""):
            return rest.token(.string, closedAt: rest.quoteEnd(hasEscapes: true))
        case UInt8(ascii: "`"): return rest.token(.quotedName, closedAt: rest.quoteEnd(hasEscapes: false))
        case UInt8(ascii: ";"): return (.semicolon, start + 1)
        case UInt8(ascii: "?"): return (.parameter, start + 1)
        case ...0x20: return (.space, start + 1)
        default: return rest.wordOrSign
        }
    }
}
