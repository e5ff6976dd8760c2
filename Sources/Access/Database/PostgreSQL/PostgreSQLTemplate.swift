/// A query whose placeholders are bound parameters: `… WHERE username = ${username}` is sent as `… = $1`.
struct PostgreSQLTemplate: Sendable {
    let sql: String
    let placeholders: [Template.Placeholder]
    /// The indices of those in `COALESCE(…, '')`, for which NULL and `''` give the same result.
    let coalesced: Set<Int>

    /// Quotes directly around a placeholder are removed. [EMQX strip_double_quote]
    init(_ query: QueryText) throws(AccessFailure) {
        var pieces = try query.template(query.text).pieces
        var sql: [UInt8] = []
        var placeholders: [Template.Placeholder] = []
        for index in pieces.indices {
            switch pieces[index] {
            case .text(let text): sql += text
            case .value(let placeholder):
                if index + 1 < pieces.count, case .text(let next) = pieces[index + 1], let quote = next.first,
                    "'\"".utf8.contains(quote), sql.last == quote, !Self.endsInString(sql.dropLast())
                {
                    sql.removeLast()
                    pieces[index + 1] = .text(Array(next.dropFirst()))
                }
                guard !Self.endsInString(sql[...]) else {
                    throw query.failure(
                        "${\(placeholder.name)} is inside a string; join the parts, as in 'a' || ${\(placeholder.name)}"
                    )
                }
                placeholders.append(placeholder)
                sql += "$\(placeholders.count)".utf8
            }
        }
        self.sql = String(decoding: sql, as: UTF8.self)
        self.placeholders = placeholders
        let numbers = self.sql.matches(of: #/(?i)\bcoalesce\s*\(\s*\$(\d+)\s*,\s*''\s*\)/#).compactMap { Int($0.1) }
        coalesced = Set(numbers.map { $0 - 1 })
    }

    private static func endsInString(_ sql: ArraySlice<UInt8>) -> Bool {
        var isInString = false
        var isInComment = false
        for index in sql.indices {
            if isInComment {
                isInComment = sql[index] != UInt8(ascii: "\n")
            } else if sql[index] == UInt8(ascii: "'") {
                isInString.toggle()
            } else if !isInString, sql[index...].starts(with: "--".utf8) {
                isInComment = true
            }
        }
        return isInString
    }
}
