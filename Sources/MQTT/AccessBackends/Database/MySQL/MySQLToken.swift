import Access
import SQLSyntax

/// A piece of a MySQL query.
enum MySQLToken: Equatable {
    /// A keyword, a number, or a name with its qualifiers and backquotes.
    case word([UInt8])
    /// A string, an operator or punctuation.
    case other([UInt8])
    /// White space or a comment.
    case space([UInt8])
    case value(AccessTemplate.Placeholder)

    /// A placeholder's is empty.
    var text: [UInt8] {
        switch self {
        case .word(let text), .other(let text), .space(let text): text
        case .value: []
        }
    }

    /// Quotes directly around a placeholder are removed, and one in a comment is ignored. [EMQX strip_double_quote]
    static func all(in query: QueryText) throws(AccessFailure) -> [MySQLToken] {
        let (text, placeholders) = try marked(query)
        var tokens: [MySQLToken] = []
        var start = 0
        var hasEnded = false
        while start < text.count {
            let (kind, end) = MySQLSyntax.token(text, at: start)
            let bytes = Array(text[start..<end])
            let neighbours = text[..<start].suffix(1) + text[end...].prefix(1)
            switch (kind, (start..<end).lazy.compactMap { placeholders[$0] }.first) {
            case (.space, _): tokens.append(.space(bytes))
            case (.semicolon, _):
                hasEnded = true
                tokens.append(.other(bytes))
            case (.unclosed, _): throw query.failure("a quote or a comment is not closed")
            case _ where hasEnded: throw query.failure("it has several statements; call a procedure that runs them")
            case (.parameter, nil): throw query.failure("? has no value; write a placeholder such as ${username}")
            case (.parameter, let placeholder?) where !neighbours.contains(where: \.isSQLWordByte),
                (.string, let placeholder?) where bytes.count == 3:
                tokens.append(.value(placeholder))
            case (.string, let placeholder?):
                let name = "${\(placeholder.name)}"
                throw query.failure("\(name) is inside a string; join the parts, as in CONCAT('a', \(name))")
            case (_, let placeholder?):
                throw query.failure(
                    "${\(placeholder.name)} is part of a name or of a comment that the server runs; "
                        + "only a value can be a placeholder")
            case _ where kind == .word || kind == .quotedName || bytes == ".".bytes: append(bytes, toWordIn: &tokens)
            default: tokens.append(.other(bytes))
            }
            start = end
        }
        return tokens
    }

    /// The query with a `?` for each placeholder, and the placeholders by their offsets.
    private static func marked(_ query: QueryText) throws(AccessFailure) -> ([UInt8], [Int: AccessTemplate.Placeholder])
    {
        var text: [UInt8] = []
        var placeholders: [Int: AccessTemplate.Placeholder] = [:]
        for piece in try query.template(query.text).pieces {
            switch piece {
            case .text(let bytes): text += bytes
            case .value(let placeholder):
                placeholders[text.count] = placeholder
                text.append(UInt8(ascii: "?"))
            }
        }
        return (text, placeholders)
    }

    private static func append(_ bytes: [UInt8], toWordIn tokens: inout [MySQLToken]) {
        let dot = UInt8(ascii: ".")
        guard case .word(let start)? = tokens.last, start.last == dot || bytes == [dot] else {
            return tokens.append(.word(bytes))
        }
        tokens[tokens.count - 1] = .word(start + bytes)
    }
}
