import Access
import SQLSyntax

/// A query whose placeholders are bound parameters: `… WHERE username = ${username}` is sent as `… = $1`.
struct PostgreSQLTemplate: Sendable {
    let sql: String
    let placeholders: [AccessTemplate.Placeholder]
    /// The indices of those that a column has to equal. A value that the client lacks would find the rows with `''` there.
    let compared: Set<Int>

    /// Quotes directly around a placeholder are removed. [EMQX strip_double_quote]
    init(_ query: QueryText) throws(AccessFailure) {
        var pieces = try query.template(query.text).pieces
        var sql: [UInt8] = []
        var placeholders: [AccessTemplate.Placeholder] = []
        for index in pieces.indices {
            switch pieces[index] {
            case .text(let text): sql += text
            case .value(let placeholder):
                if index + 1 < pieces.count, case .text(let next) = pieces[index + 1], let quote = next.first,
                    "'\"".utf8.contains(quote), sql.last == quote, !Self.endsInString(Array(sql.dropLast()))
                {
                    sql.removeLast()
                    pieces[index + 1] = .text(Array(next.dropFirst()))
                }
                guard !Self.endsInString(sql) else {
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
        compared = Self.comparedParameters(in: sql)
    }

    /// Finds `column = $1`, `$1 = column` and `column IN ($1, …)`, also through a cast, `lower`, `upper` or `trim`.
    private static func comparedParameters(in sql: [UInt8]) -> Set<Int> {
        let withoutComments = tokens(sql).flatMap { $0.kind == .space ? [UInt8(ascii: " ")] : Array($0.text) }
        let plain = String(decoding: withoutComments, as: UTF8.self).lowercased().replacing(#/\s+/#, with: " ")
            .replacing(#/ ?:: ?\w+/#, with: "")
            .replacing(#/(?:lower|upper|trim) ?\( ?([^()]*?) ?\)/#) { String($0.1) }
        let right = plain.matches(of: #/[\w")] ?= ?(\$\d+)(?!\d| ?\|\|)/#).map(\.1)
        let left = plain.matches(of: #/(\|\| ?)?(\$\d+) ?= ?[^ '$\d]/#).filter { $0.1 == nil }.map(\.2)
        let lists = plain.matches(of: #/( not)? in ?\(([^()]*)\)/#).filter { $0.1 == nil }
            .flatMap { $0.2.replacing(" ", with: "").split(separator: ",") }
        return Set((right + left + lists).compactMap { $0.first == "$" ? Int($0.dropFirst()) : nil }.map { $0 - 1 })
    }

    private static func endsInString(_ sql: [UInt8]) -> Bool {
        guard let last = tokens(sql).last, last.kind == .unclosed else { return false }
        return !last.text.starts(with: "/*".utf8) && last.text.first != UInt8(ascii: "\"")
    }

    private static func tokens(_ sql: [UInt8]) -> [(kind: SQLTokenKind, text: ArraySlice<UInt8>)] {
        var tokens: [(kind: SQLTokenKind, text: ArraySlice<UInt8>)] = []
        var start = 0
        while start < sql.count {
            let (kind, end) = PostgreSQLSyntax.token(sql, at: start)
            tokens.append((kind, sql[start..<end]))
            start = end
        }
        return tokens
    }
}
