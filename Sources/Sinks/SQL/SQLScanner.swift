import RuleEngine
import SQLSyntax

/// Splits a statement's template into tokens and placeholders, by the lexical rules of one kind of database.
struct SQLScanner {
    struct Lexeme {
        let kind: SQLTokenKind
        /// Whether it is a placeholder as a whole. Its kind is `other` then.
        let isPlaceholder: Bool
        /// Bytes of the template.
        let span: Range<Int>
        /// The placeholders within it, or itself.
        let placeholders: [Range<Int>]
    }

    /// The protocols count them in 16 bits.
    static let maxParameters = 65_535

    let text: [UInt8]
    private var placeholders: ArraySlice<Range<Int>>
    private let token: ([UInt8], _ start: Int) -> SQLToken
    private let severalStatementsHint: String
    private var position = 0
    /// It has passed a semicolon.
    private(set) var hasEnded = false

    /// - Parameter token: reads the token that begins at a position. A comment is a space.
    init(
        _ template: String, syntax: TemplateSyntax, severalStatementsHint: String,
        token: @escaping ([UInt8], _ start: Int) -> SQLToken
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
        let placeholder = placeholders.first.flatMap { $0.lowerBound == position ? $0 : nil }
        let (kind, end): SQLToken =
            if let placeholder {
                (.other, placeholder.upperBound)
            } else if text[position...].starts(with: "${$}".utf8) {
                (.other, position + 4)
            } else {
                token(text, position)
            }
        let lexeme = Lexeme(
            kind: kind, isPlaceholder: placeholder != nil, span: position..<end,
            placeholders: Array(placeholders.prefix { $0.lowerBound < end }))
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
