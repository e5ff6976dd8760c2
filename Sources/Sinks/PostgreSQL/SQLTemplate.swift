import SQLSyntax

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
            token: PostgreSQLSyntax.token)
        var output: [UInt8] = []
        var found: [SQLTokens.Token] = []
        while let lexeme = try scanner.next() {
            let start = output.count
            if lexeme.kind == .string, let inner = lexeme.placeholders.first {
                let written = scanner.written(inner)
                throw SQLMistake(
                    message: "\(written) is inside an SQL string, where it cannot be a parameter",
                    hint: "remove the quotes around it, or join the parts: 'text' || \(written)", span: inner)
            } else if lexeme.isPlaceholder {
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
}
