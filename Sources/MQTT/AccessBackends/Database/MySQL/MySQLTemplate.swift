import Access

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

    struct Runs: Sendable {
        let written: Statement
        /// The same with each comparison of a column and a name made byte for byte; nil if none is to be run.
        let exact: Statement?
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

    private static let widerLimit = 1000

    let placeholders: [AccessTemplate.Placeholder]
    let runs: Runs
    /// For a query that ends with `LIMIT 1`, the same with a limit that leaves room for all spellings of a name.
    let widerRuns: Runs?
    /// The names that are somewhere compared by a column's collation, or may be.
    let looseNames: [AccessTemplate.Placeholder]
    /// The server knows a procedure's columns only when it runs.
    let isCall: Bool

    init(_ query: QueryText) throws(AccessFailure) {
        let tokens = try MySQLToken.all(in: query)
        let words = MySQLWords(tokens)
        if let legacy = Self.legacyPlaceholder(in: tokens, words) { throw query.failure(legacy.advice) }
        let comparisons = query.comparesExactly ? Self.comparisons(in: tokens, words) : []
        func runs(of tokens: [MySQLToken]) -> Runs {
            Runs(
                written: Self.statement(tokens, replacing: []),
                exact: comparisons.isEmpty ? nil : Self.statement(tokens, replacing: comparisons))
        }
        placeholders = tokens.compactMap { if case .value(let placeholder) = $0 { placeholder } else { nil } }
        self.runs = runs(of: tokens)
        widerRuns = Self.widened(tokens, words).map(runs)
        looseNames = words.places.enumerated().compactMap { place, index in
            guard case .value(let name) = tokens[index], Self.isName(name), name != .password else { return nil }
            let isBinary = words[place - 1] == "binary" || words[place - 1] == "=" && words[place - 3] == "binary"
            return isBinary || words.isOnlyOutput(place) || comparisons.contains { $0.value == index } ? nil : name
        }
        isCall = words[0] == "call"
    }

    /// EMQX 4 replaced only a whole string, such as `'%u'`. Beside a placeholder, it may be meant as a pattern.
    private static func legacyPlaceholder(in tokens: [MySQLToken], _ words: MySQLWords) -> LegacyPlaceholder? {
        let hasPlaceholder = tokens.contains { if case .value = $0 { true } else { false } }
        return words.places.enumerated().compactMap { place, index -> LegacyPlaceholder? in
            guard case .other(let text) = tokens[index], !hasPlaceholder || words[place - 1] == "=",
                !words.isInDateFunction(place)
            else { return nil }
            return LegacyPlaceholder(rawValue: String(decoding: text.dropFirst().dropLast(), as: UTF8.self))
        }.first
    }

    private static func widened(_ tokens: [MySQLToken], _ words: MySQLWords) -> [MySQLToken]? {
        guard let last = words.places.indices.last(where: { words[$0] != ";" }), words[last - 1] == "limit",
            words[last] == "1"
        else { return nil }
        var tokens = tokens
        tokens[words.places[last]] = .word("\(widerLimit)".bytes)
        return tokens
    }

    /// Whether a client has a say in it.
    private static func isName(_ placeholder: AccessTemplate.Placeholder) -> Bool {
        ![.peerHost, .peerPort, .listener, .protocolName].contains(placeholder)
    }

    private static func comparisons(in tokens: [MySQLToken], _ words: MySQLWords) -> [Comparison] {
        words.places.indices.dropFirst().dropLast().compactMap { place in
            guard words[place] == "=", starts.contains(words[place - 2]), ends.contains(words[place + 2]) else {
                return nil
            }
            let left = words.places[place - 1]
            let right = words.places[place + 1]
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
