/// A query whose placeholders are bound parameters: `… WHERE username = ${username}` is sent as `… = $1`.
struct SQLTemplate: Sendable {
    let sql: String
    private let placeholders: [Template.Placeholder]

    /// Quotes directly around a placeholder are removed. [EMQX strip_double_quote]
    init(_ text: String, allowed: Set<Template.Placeholder>) throws(AccessFailure) {
        var pieces: [Template.Piece]
        do throws(AccessRuleError) { pieces = try Template(text, allowed: allowed).pieces } catch {
            throw AccessFailure("query: \(error)")
        }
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
                    throw AccessFailure(
                        "query: ${\(placeholder.name)} is inside a string; join the parts, as in 'a' || ${\(placeholder.name)}"
                    )
                }
                placeholders.append(placeholder)
                sql += "$\(placeholders.count)".utf8
            }
        }
        self.sql = String(decoding: sql, as: UTF8.self)
        self.placeholders = placeholders
    }

    /// A value that the client lacks is empty.
    func parameters(_ value: (Template.Placeholder) -> [UInt8]?) -> [[UInt8]] { placeholders.map { value($0) ?? [] } }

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
