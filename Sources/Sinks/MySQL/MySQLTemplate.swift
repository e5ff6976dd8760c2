import SQLSyntax

/// A statement whose placeholders have become parameters, so that no value is ever SQL text. A string with placeholders becomes
/// one parameter as a whole.
struct MySQLTemplate: Sendable {
    private static let escapes: [Character: String] = [
        "0": "\0", "b": "\u{8}", "n": "\n", "r": "\r", "t": "\t", "Z": "\u{1A}", "%": "\\%", "_": "\\_",
    ]

    /// A word before a string that gives it a type, and what does the same for a parameter. CONCAT keeps that text:
    /// MySQL 9.6 makes NULL of a text parameter that is cast to TIME directly.
    private static let typedStrings = [
        "n": "?", "_utf8": "?", "_utf8mb3": "?", "_utf8mb4": "?", "_binary": "CAST(? AS BINARY)",
        "date": "CAST(CONCAT(?) AS DATE)", "time": "CAST(CONCAT(?) AS TIME(6))",
        "timestamp": "CAST(CONCAT(?) AS DATETIME(6))",
    ]

    /// With a `?` for each parameter.
    let sql: String
    let shape: MySQLShape
    private(set) var parameters: [SQLRenderer.Source] = []

    init(_ template: String, syntax: TemplateSyntax) throws(SQLMistake) {
        var scanner = SQLScanner(
            template, syntax: syntax, severalStatementsHint: "call a procedure, or write two actions",
            token: MySQLSyntax.token)
        var output: [UInt8] = []
        var tokens: [MySQLShape.Token] = []
        while let lexeme = try scanner.next() {
            guard !scanner.hasEnded else { continue }
            var start = output.count
            var written = "?"
            if lexeme.kind == .space || lexeme.placeholders.isEmpty {
                output += scanner.literal(lexeme.span)
                written = String(decoding: output[start...], as: UTF8.self)
            } else if lexeme.kind == .string, let typed = tokens.last.flatMap({ Self.typedStrings[$0.word] }) {
                start = tokens.removeLast().output.lowerBound
                parameters.append(try Self.parameter(lexeme, scanner, isTyped: true))
                output.replaceSubrange(start..., with: typed.utf8)
            } else {
                parameters.append(try Self.parameter(lexeme, scanner, isTyped: false))
                output.append(UInt8(ascii: "?"))
            }
            guard lexeme.kind != .space else { continue }
            tokens.append(MySQLShape.Token(written: written, source: lexeme.span, output: start..<output.count))
        }
        try SQLScanner.checkBounds(output, parameterCount: parameters.count)
        sql = String(decoding: output, as: UTF8.self)
        shape = try MySQLShape(tokens)
    }

    /// The statement for several rows, if its shape has a ``MySQLShape/tuple``.
    func sql(rows: Int) -> String {
        guard rows > 1, let tuple = shape.tuple else { return sql }
        let bytes = Array(sql.utf8)
        let further = repeatElement([UInt8(ascii: ",")] + bytes[tuple], count: rows - 1).joined()
        return String(decoding: Array(bytes[..<tuple.upperBound]) + further + bytes[tuple.upperBound...], as: UTF8.self)
    }

    /// - Parameter isTyped: the word before it is one of ``typedStrings``.
    private static func parameter(_ lexeme: SQLScanner.Lexeme, _ scanner: SQLScanner, isTyped: Bool) throws(SQLMistake)
        -> SQLRenderer.Source
    {
        let span = lexeme.span
        let written = scanner.written(lexeme.placeholders[0])
        let before = scanner.text[..<span.lowerBound].suffix(isTyped ? 0 : 1)
        let neighbours = before + scanner.text[span.upperBound...].prefix(1)
        guard lexeme.isPlaceholder || lexeme.kind == .string, !neighbours.contains(where: \.isSQLWordByte) else {
            let isHex = lexeme.kind == .string && (before.first ?? 0) | 0x20 == UInt8(ascii: "x")
            throw SQLMistake(
                message: "\(written) is part of a name, a literal or a comment that the server runs, and only values "
                    + "can be parameters",
                hint: isHex
                    ? "for hexadecimal digits, write UNHEX(\(written))"
                    : "put a text in quotes, as in 'device-\(written)'; for several tables, write an action for each",
                span: lexeme.placeholders[0])
        }
        guard lexeme.kind == .string else { return SQLRenderer.Source(text: written) }
        let quote = Character(Unicode.Scalar(scanner.text[span.lowerBound]))
        var text = ""
        var position = span.lowerBound + 1
        for inner in lexeme.placeholders {
            guard inner.upperBound < span.upperBound else {
                throw SQLMistake(
                    message: "a quote inside \(scanner.written(inner)) ends the SQL string around it",
                    hint: "remove the quotes around the placeholder", span: inner)
            }
            text += unescaped(scanner.written(position..<inner.lowerBound), quote: quote) + scanner.written(inner)
            position = inner.upperBound
        }
        text += unescaped(scanner.written(position..<span.upperBound - 1), quote: quote)
        return SQLRenderer.Source(text: text, isQuoted: true)
    }

    /// [MySQL manual, "String Literals"]
    private static func unescaped(_ text: String, quote: Character) -> String {
        var result = ""
        var rest = text.unicodeScalars.map(Character.init)[...]
        while let first = rest.popFirst() {
            guard first == quote || first == "\\", let second = rest.popFirst() else {
                result.append(first)
                continue
            }
            result += escapes[second] ?? String(second)
        }
        return result
    }
}
