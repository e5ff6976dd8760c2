/// A statement whose placeholders have become parameters, so that no value is ever SQL text.
struct SQLTemplate {
    /// With `$1`, `$2` and so on. Each placeholder has its own, whose type the server infers from its place.
    let sql: String
    /// For rows that share a transaction; see ``SQLTokens/withStatementTime(_:)``.
    let batchSQL: String
    let tokens: SQLTokens
    /// The placeholders as they are written.
    private(set) var parameters: [String] = []

    init(_ template: String, syntax: TemplateSyntax) throws(SQLMistake) {
        var scanner = SQLScanner(
            template, syntax: syntax, severalStatementsHint: "join them with WITH, or write two actions",
            token: Self.token)
        var output: [UInt8] = []
        var found: [SQLTokens.Token] = []
        while let lexeme = try scanner.next() {
            let start = output.count
            if lexeme.kind == .string, let inner = lexeme.placeholders.first {
                let written = scanner.written(inner)
                throw SQLMistake(
                    message: "\(written) is inside an SQL string, where it cannot be a parameter",
                    hint: "remove the quotes around it, or join the parts: 'text' || \(written)", span: inner)
            } else if lexeme.kind == .placeholder {
                parameters.append(scanner.written(lexeme.span))
                output += "$\(parameters.count)".utf8
            } else {
                output += scanner.literal(lexeme.span)
            }
            guard lexeme.kind != .space else { continue }
            let word = String(decoding: output[start...], as: UTF8.self).lowercased()
            found.append(SQLTokens.Token(text: word, source: lexeme.span, output: start..<output.count))
        }
        try SQLScanner.checkBounds(output, parameterCount: parameters.count)
        tokens = SQLTokens(found)
        sql = String(decoding: output, as: UTF8.self)
        batchSQL = String(decoding: tokens.withStatementTime(output), as: UTF8.self)
    }

    /// [PostgreSQL manual §4.1]
    private static func token(_ text: [UInt8], at start: Int) -> (SQLScanner.Kind, end: Int) {
        let rest = text[start...]
        func isDigit(_ byte: UInt8) -> Bool { (0x30...0x39).contains(byte) }
        func closed(_ kind: SQLScanner.Kind, _ end: Int?) -> (SQLScanner.Kind, Int) {
            end.map { (kind, $0) } ?? (.unclosed, text.count)
        }
        if rest.starts(with: "--".utf8) { return (.space, rest.firstIndex(of: 0x0A) ?? text.count) }
        if rest.starts(with: "/*".utf8) { return closed(.space, commentEnd(rest)) }
        if rest.starts(with: "E'".utf8) || rest.starts(with: "e'".utf8) {
            return closed(.string, SQLScanner.quoteEnd(rest.dropFirst(), hasEscapes: true))
        }
        switch text[start] {
        case UInt8(ascii: "'"): return closed(.string, SQLScanner.quoteEnd(rest, hasEscapes: false))
        case UInt8(ascii: "\""): return closed(.quotedName, SQLScanner.quoteEnd(rest, hasEscapes: false))
        case UInt8(ascii: ";"): return (.semicolon, start + 1)
        case UInt8(ascii: "$"):
            let tag = rest.dropFirst().prefix(while: SQLScanner.isWordByte)
            if rest.starts(with: "${$}".utf8) { return (.other, start + 4) }
            if tag.first.map(isDigit) == true { return (.parameter, tag.endIndex) }
            guard text[tag.endIndex...].first == UInt8(ascii: "$") else { return (.other, start + 1) }
            return closed(.string, text[(tag.endIndex + 1)...].firstRange(of: text[start...tag.endIndex])?.upperBound)
        case ...0x20: return (.space, start + 1)
        default: return (.other, max(start + 1, rest.prefix(while: SQLScanner.isWordByte).endIndex))
        }
    }

    /// Comments nest.
    private static func commentEnd(_ text: ArraySlice<UInt8>) -> Int? {
        var (position, depth) = (text.startIndex, 0)
        while position < text.endIndex {
            let change =
                text[position...].starts(with: "/*".utf8) ? 1 : text[position...].starts(with: "*/".utf8) ? -1 : 0
            depth += change
            position += change == 0 ? 1 : 2
            if depth == 0 { return position }
        }
        return nil
    }
}
