/// The syntax tree of an expression such as `nth(1, tokens(clientid, '-'))`. [EMQX variform]
indirect enum VariformSyntax {
    case literal(StoredValue)
    /// A name, with a dot before each member: `payload.device.id`.
    case variable(String)
    case array([VariformSyntax])
    case call(String, [VariformSyntax])

    private typealias Text = Substring.UnicodeScalarView

    private static let maxLength = 4096
    private static let maxDepth = 32

    init(parsing text: String) throws(VariformError) {
        guard text.utf8.count <= Self.maxLength else {
            throw VariformError("it is longer than \(Self.maxLength) bytes")
        }
        var rest = text.unicodeScalars[...]
        try self.init(&rest, depth: 0)
        guard rest.isEmpty else { throw VariformError("expected the end before \"\(Substring(rest))\"") }
    }

    /// Also takes the spaces around the expression.
    private init(_ rest: inout Text, depth: Int) throws(VariformError) {
        guard depth < Self.maxDepth else { throw VariformError("it is nested deeper than \(Self.maxDepth) levels") }
        rest = rest.drop { $0.properties.isWhitespace }
        defer { rest = rest.drop { $0.properties.isWhitespace } }
        if let quote = rest.first, quote == "'" || quote == "\"" {
            guard let end = rest.dropFirst().firstIndex(of: quote) else {
                throw VariformError("a string is not terminated")
            }
            self = .literal(.string(Array(String(rest[..<end].dropFirst()).utf8)))
            rest = rest[end...].dropFirst()
            return
        }
        if rest.first == "[" {
            self = .array(try Self.list(&rest, until: "]", depth: depth))
            return
        }
        if rest.first == "+", rest.dropFirst().first?.properties.numericType != nil { rest.removeFirst() }
        let word = String(rest.prefix(while: Self.isInName))
        rest = rest.dropFirst(word.unicodeScalars.count).drop { $0.properties.isWhitespace }
        if word.isEmpty {
            let found = rest.first.map { "\"\($0)\"" } ?? "the end"
            throw VariformError("expected a variable, a function or a 'quoted' text, not \(found)")
        } else if rest.first == "(" {
            self = .call(word, try Self.list(&rest, until: ")", depth: depth))
        } else if let value = StoredValue(json: Array(word.utf8)), value != .null {
            self = .literal(value)
        } else {
            self = .variable(word)
        }
    }

    /// Differs from EMQX, whose names have only ASCII letters.
    private static func isInName(_ scalar: Unicode.Scalar) -> Bool {
        scalar.properties.isAlphabetic || "0123456789_.-".unicodeScalars.contains(scalar)
    }

    /// The text begins with the opening bracket.
    private static func list(_ rest: inout Text, until end: Unicode.Scalar, depth: Int) throws(VariformError) -> [Self]
    {
        var items: [Self] = []
        rest = rest.dropFirst().drop { $0.properties.isWhitespace }
        if rest.first != end { items.append(try Self(&rest, depth: depth + 1)) }
        while rest.first == "," {
            rest.removeFirst()
            items.append(try Self(&rest, depth: depth + 1))
        }
        guard rest.popFirst() == end else { throw VariformError("expected ',' or '\(end)'") }
        return items
    }

    /// It and all expressions in it.
    var parts: [Self] {
        switch self {
        case .literal, .variable: [self]
        case .array(let items), .call(_, let items): [self] + items.flatMap(\.parts)
        }
    }
}

/// Why a text is not a ``VariformExpression``.
package struct VariformError: Error, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
