/// A query whose placeholders are bound parameters: `… WHERE username = ${username}` is sent as `… = ?`.
struct MySQLTemplate: Sendable {
    struct Statement: Sendable {
        private var bytes: [UInt8] = []
        /// For each `?`, its index in ``MySQLTemplate/placeholders``.
        private(set) var values: [Int] = []

        var sql: String { String(decoding: bytes, as: UTF8.self) }

        fileprivate mutating func append(_ text: [UInt8], values: [Int] = []) {
            bytes += text
            self.values += values
        }
    }

    /// `column = ${name}` or its reverse, as a whole condition.
    private struct Comparison {
        let tokens: ClosedRange<Int>
        let column: [UInt8]
        /// The placeholder's token.
        let value: Int
    }

    /// What may stand before and after a condition. Anything else may bind more tightly than `=`.
    private static let connectives: Set = ["and", "or", "xor", "&&", "||", "where", "on", "having", "when"]
    private static let starts = connectives.union(["(", "not"])
    private static let ends = connectives.union([
        "", ")", ";", ",", "then", "limit", "order", "group", "union", "for", "lock", "join", "inner", "left", "right",
        "cross",
    ])

    let placeholders: [Template.Placeholder]
    let written: Statement
    /// The same with each comparison of a column and a name made byte for byte; nil if it has none.
    let exact: Statement?
    /// The names that are in no such comparison.
    let looseNames: [Template.Placeholder]

    init(_ query: QueryText) throws(AccessFailure) {
        var tokenizer = try MySQLTokenizer(query)
        var tokens: [MySQLToken] = []
        while let token = try tokenizer.next() { tokens.append(token) }
        let comparisons = Self.comparisons(in: tokens)
        let compared = comparisons.map { tokens[$0.value] }
        placeholders = tokens.compactMap { if case .value(let placeholder) = $0 { placeholder } else { nil } }
        written = Self.statement(tokens, replacing: [])
        exact = comparisons.isEmpty ? nil : Self.statement(tokens, replacing: comparisons)
        looseNames = placeholders.filter { Self.isName($0) && $0 != .password && !compared.contains(.value($0)) }
    }

    /// Whether a client has a say in it.
    private static func isName(_ placeholder: Template.Placeholder) -> Bool {
        ![.peerHost, .peerPort, .listener, .protocolName].contains(placeholder)
    }

    private static func comparisons(in tokens: [MySQLToken]) -> [Comparison] {
        let places = tokens.indices.filter { if case .space = tokens[$0] { false } else { true } }
        func text(_ place: Int) -> String {
            places.indices.contains(place)
                ? String(decoding: tokens[places[place]].text, as: UTF8.self).lowercased() : ""
        }
        return places.indices.dropFirst().dropLast().compactMap { place in
            guard text(place) == "=", starts.contains(text(place - 2)), ends.contains(text(place + 2)) else {
                return nil
            }
            let left = places[place - 1]
            let right = places[place + 1]
            switch (tokens[left], tokens[right]) {
            case (.word(let column), .value(let placeholder)) where isName(placeholder):
                return Comparison(tokens: left...right, column: column, value: right)
            case (.value(let placeholder), .word(let column)) where isName(placeholder):
                return Comparison(tokens: left...right, column: column, value: left)
            default: return nil
            }
        }
    }

    private static func statement(_ tokens: [MySQLToken], replacing comparisons: [Comparison]) -> Statement {
        var statement = Statement()
        var values = 0
        for (index, token) in tokens.enumerated() {
            let comparison = comparisons.first { $0.tokens.contains(index) }
            guard case .value = token else {
                if comparison == nil { statement.append(token.text) }
                continue
            }
            if let comparison {
                statement.append(exactCondition(comparison.column), values: [values, values, values])
            } else {
                statement.append("?".bytes, values: [values])
            }
            values += 1
        }
        return statement
    }

    /// The first part lets the server use the column's index. With `=` there, MySQL 9 would put the client's value in the place
    /// of a numeric column in the second part, and `7x` would equal 7.
    private static func exactCondition(_ column: [UInt8]) -> [UInt8] {
        let name = String(decoding: column, as: UTF8.self)
        return " (\(name) BETWEEN ? AND ? AND CAST(CONVERT(\(name) USING utf8mb4) AS BINARY) = CAST(? AS BINARY)) "
            .bytes
    }
}
