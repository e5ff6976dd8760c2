/// A piece of a MySQL query.
enum MySQLToken: Equatable {
    /// A keyword, a number, or a name with its qualifiers and backquotes.
    case word([UInt8])
    /// A string, an operator or punctuation.
    case other([UInt8])
    /// White space or a comment.
    case space([UInt8])
    case value(Template.Placeholder)

    /// A placeholder's is empty.
    var text: [UInt8] {
        switch self {
        case .word(let text), .other(let text), .space(let text): text
        case .value: []
        }
    }
}

/// Splits a query as the server does in its default `sql_mode`: both kinds of quotes make strings, and a backslash escapes.
struct MySQLTokenizer {
    private enum Unit: Equatable {
        case byte(UInt8)
        case value(Template.Placeholder)
    }

    private let query: QueryText
    private var rest: ArraySlice<Unit>

    init(_ query: QueryText) throws(AccessFailure) {
        self.query = query
        rest = try query.template(query.text).pieces.flatMap { piece -> [Unit] in
            switch piece {
            case .text(let text): text.map(Unit.byte)
            case .value(let placeholder): [.value(placeholder)]
            }
        }[...]
    }

    /// Quotes directly around a placeholder are removed, and so is a placeholder in a comment. [EMQX strip_double_quote]
    mutating func next() throws(AccessFailure) -> MySQLToken? {
        guard let first = rest.first else { return nil }
        if case .value(let placeholder) = first {
            rest.removeFirst()
            return .value(placeholder)
        }
        if starts("?") { throw query.failure("? has no value; write a placeholder such as ${username}") }
        if starts("'") || starts("\"") {
            if case .value(let placeholder)? = rest.dropFirst().first, rest.dropFirst(2).first == first {
                rest.removeFirst(3)
                return .value(placeholder)
            }
            return .other(try quoted())
        }
        if starts("#") || ["-- ", "--\t", "--\r", "--\n"].contains(where: starts) {
            return .space(take(through: "\n"))
        }
        // The server runs what follows `/*!`.
        if starts("/*"), !starts("/*!"), !starts("/*M!") { return .space(take(2) + take(through: "*/")) }
        if [" ", "\t", "\r", "\n"].contains(where: starts) { return .space(take(1)) }
        var word: [UInt8] = []
        while case .byte(let byte)? = rest.first, Self.isInWord(byte) { word += starts("`") ? try quoted() : take(1) }
        return word.isEmpty ? .other(take(starts("&&") || starts("||") ? 2 : 1)) : .word(word)
    }

    private static func isInWord(_ byte: UInt8) -> Bool {
        let character = Character(Unicode.Scalar(byte))
        return byte >= 0x80 || character.isLetter || character.isNumber || "_$.`".contains(character)
    }

    private func starts(_ text: String) -> Bool { rest.starts(with: text.utf8.map(Unit.byte)) }

    private mutating func take(_ count: Int) -> [UInt8] {
        defer { rest = rest.dropFirst(count) }
        return rest.prefix(count).compactMap { if case .byte(let byte) = $0 { byte } else { nil } }
    }

    private mutating func take(through end: String) -> [UInt8] {
        let index = rest.firstRange(of: end.utf8.map(Unit.byte))?.upperBound ?? rest.endIndex
        return take(index - rest.startIndex)
    }

    /// A doubled quote reads as the end of one string and the start of the next.
    private mutating func quoted() throws(AccessFailure) -> [UInt8] {
        var text = take(1)
        var isEscaped = false
        while let unit = rest.popFirst() {
            switch unit {
            case .value(let placeholder):
                let name = "${\(placeholder.name)}"
                throw query.failure("\(name) is inside a string; join the parts, as in CONCAT('a', \(name))")
            case .byte(let byte):
                text.append(byte)
                if byte == text[0], !isEscaped { return text }
                isEscaped = !isEscaped && byte == UInt8(ascii: "\\") && text[0] != UInt8(ascii: "`")
            }
        }
        throw query.failure("a quote is not closed")
    }
}
