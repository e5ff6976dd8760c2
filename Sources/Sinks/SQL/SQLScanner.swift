import RuleEngine

/// Splits a statement's template into tokens and placeholders, by the lexical rules of one kind of database.
struct SQLScanner {
    enum Kind { case space, string, quotedName, unclosed, parameter, semicolon, placeholder, other }

    struct Lexeme {
        let kind: Kind
        /// Bytes of the template.
        let span: Range<Int>
        /// The placeholders within it, or itself.
        let placeholders: [Range<Int>]
    }

    /// The protocols count them in 16 bits.
    static let maxParameters = 65_535

    let text: [UInt8]
    private var placeholders: ArraySlice<Range<Int>>
    private let token: ([UInt8], _ start: Int) -> (Kind, end: Int)
    private let severalStatementsHint: String
    private var position = 0
    /// It has passed a semicolon.
    private(set) var hasEnded = false

    /// - Parameter token: reads the token that begins at a position. A comment is a space.
    init(
        _ template: String, syntax: TemplateSyntax, severalStatementsHint: String,
        token: @escaping ([UInt8], _ start: Int) -> (Kind, end: Int)
    ) {
        text = Array(template.utf8)
        placeholders =
            syntax.compile(template).placeholders.map(\.span)
            .sorted { $0.lowerBound < $1.lowerBound }[...]
        self.severalStatementsHint = severalStatementsHint
        self.token = token
    }

    /// What a placeholder inside a string means is left to the caller.
    mutating func next() throws(SQLMistake) -> Lexeme? {
        guard position < text.count else { return nil }
        let (kind, end) =
            if let first = placeholders.first, first.lowerBound == position {
                (Kind.placeholder, first.upperBound)
            } else {
                token(text, position)
            }
        let lexeme = Lexeme(
            kind: kind, span: position..<end, placeholders: Array(placeholders.prefix { $0.lowerBound < end }))
        try check(lexeme)
        hasEnded = hasEnded || kind == .semicolon
        placeholders.removeFirst(lexeme.placeholders.count)
        position = end
        return lexeme
    }

    func written(_ span: Range<Int>) -> String { String(decoding: text[span], as: UTF8.self) }

    /// The bytes as the server is to get them.
    func literal(_ span: Range<Int>) -> [UInt8] { Array(text[span]).replacing("${$}".utf8, with: "$".utf8) }

    static func checkBounds(_ sql: [UInt8], parameterCount: Int) throws(SQLMistake) {
        guard parameterCount > maxParameters || sql.contains(0) else { return }
        throw SQLMistake(
            message: "the statement has a zero byte, or more than \(maxParameters) placeholders", hint: "remove them",
            span: 0..<1)
    }

    /// Where the quoted text ends with which `text` begins; nil if it does not.
    static func quoteEnd(_ text: ArraySlice<UInt8>, hasEscapes: Bool) -> Int? {
        let quote = text[text.startIndex]
        var position = text.startIndex + 1
        while position < text.endIndex {
            let isDoubled = text[position] == quote && text[(position + 1)...].first == quote
            if text[position] == quote, !isDoubled { return position + 1 }
            position += isDoubled || hasEscapes && text[position] == UInt8(ascii: "\\") ? 2 : 1
        }
        return nil
    }

    static func isWordByte(_ byte: UInt8) -> Bool { byte >= 0x80 || byte != 0x2E && Template.isPathByte(byte) }

    private func check(_ lexeme: Lexeme) throws(SQLMistake) {
        let span = lexeme.span
        switch (lexeme.kind, lexeme.placeholders.first) {
        case (.space, _), (.semicolon, _): return
        case (.unclosed, _):
            throw SQLMistake(
                message: "a quote or a comment of the statement is not closed", hint: "close it",
                span: span.lowerBound..<span.lowerBound + 1)
        case _ where hasEnded:
            throw SQLMistake(message: "an action runs one statement", hint: severalStatementsHint, span: span)
        case (.quotedName, let inner?):
            throw SQLMistake(
                message: "\(written(inner)) is inside a quoted name, and only values can be parameters",
                hint: "remove the quotes if it is a value; for several tables, write an action for each", span: inner)
        case (.parameter, _):
            throw SQLMistake(
                message: "\(written(span)) has no value", hint: "write a placeholder, such as ${clientid}", span: span)
        default: return
        }
    }
}
