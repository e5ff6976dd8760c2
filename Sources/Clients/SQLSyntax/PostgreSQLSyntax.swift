/// The server's lexical rules with `standard_conforming_strings`, which is its default. [PostgreSQL manual §4.1]
package enum PostgreSQLSyntax {
    /// The token that begins at `start`. A word ends before a template's `${`.
    package static func token(_ text: [UInt8], at start: Int) -> SQLToken {
        let rest = text[start...]
        if rest.starts(with: "--".utf8) { return (.space, rest.firstIndex(of: 0x0A) ?? text.count) }
        if rest.starts(with: "/*".utf8) { return rest.token(.space, closedAt: commentEnd(rest)) }
        if rest.starts(with: "E'".utf8) || rest.starts(with: "e'".utf8) {
            return rest.token(.string, closedAt: rest.dropFirst().quoteEnd(hasEscapes: true))
        }
        switch text[start] {
        case UInt8(ascii: "'"): return rest.token(.string, closedAt: rest.quoteEnd(hasEscapes: false))
        case UInt8(ascii: "\""): return rest.token(.quotedName, closedAt: rest.quoteEnd(hasEscapes: false))
        case UInt8(ascii: ";"): return (.semicolon, start + 1)
        case UInt8(ascii: "$"):
            let tag = rest.dropFirst().prefix { $0.isSQLWordByte && $0 != UInt8(ascii: "$") }
            if let first = tag.first, (0x30...0x39).contains(first) { return (.parameter, tag.endIndex) }
            guard text[tag.endIndex...].first == UInt8(ascii: "$") else { return (.other, start + 1) }
            let closing = text[(tag.endIndex + 1)...].firstRange(of: text[start...tag.endIndex])
            return rest.token(.string, closedAt: closing?.upperBound)
        case ...0x20: return (.space, start + 1)
        default: return rest.wordOrSign
        }
    }

    /// Comments nest.
    private static func commentEnd(_ text: ArraySlice<UInt8>) -> Int? {
        var position = text.startIndex
        var depth = 0
        while position < text.endIndex {
            let rest = text[position...]
            let change = rest.starts(with: "/*".utf8) ? 1 : rest.starts(with: "*/".utf8) ? -1 : 0
            depth += change
            position += change == 0 ? 1 : 2
            if depth == 0 { return position }
        }
        return nil
    }
}
