import EMQXSyntax

/// Replaces `$NAME` and `${NAME:-default}` as Docker Compose does.
struct ComposeInterpolation {
    let variables: [String: String]

    /// Differs from Compose: a variable that is not set is an error, because it may stand for a password or an address.
    func resolve(_ text: String, at place: Place, depth: Int = 0) throws -> String {
        try InputBudget.check(depth: depth, at: place)
        var result = ""
        var rest = text[...]
        while let dollar = rest.firstIndex(of: "$") {
            result += rest[..<dollar]
            rest = rest[dollar...].dropFirst()
            if rest.first == "{", let end = Self.closingBrace(in: rest) {
                result += try value(of: rest[..<end].dropFirst(), at: place, depth: depth)
                rest = rest[end...].dropFirst()
            } else if case let name = Self.name(in: rest), !name.isEmpty {
                guard variables[String(name)] != nil || result.isEmpty else {
                    // The name may be the end of a password.
                    throw ImportFailure(
                        .missingInput, "a $ in this value refers to a variable that is not set",
                        hint: "set it for the import, or write $$ for a dollar sign", at: place)
                }
                result += try value(of: name, at: place, depth: depth)
                rest = rest.dropFirst(name.count)
            } else {
                result += "$"
                if rest.first == "$" { rest.removeFirst() }
            }
            guard result.utf8.count <= InputBudget.maxFileBytes else {
                throw ImportFailure(.inputLimit, "a value expands to more than 16 MiB", hint: nil, at: place)
            }
        }
        return result + rest
    }

    private func value(of expression: Substring, at place: Place, depth: Int) throws -> String {
        let name = Self.name(in: expression)
        var rest = expression.dropFirst(name.count)
        var value = variables[String(name)]
        if rest.first == ":" {
            rest.removeFirst()
            if value == "" { value = nil }
        }
        switch (rest.popFirst(), value) {
        case ("-", nil), ("+", .some): return try resolve(String(rest), at: place, depth: depth + 1)
        case ("+", nil): return ""
        case (_, let value?): return value
        default:
            throw ImportFailure(
                .missingInput, "the variable \(name) is not set",
                hint: "set it for the import, or add the .env file as an input", at: place)
        }
    }

    private static func name(in text: Substring) -> Substring {
        text.first?.isNumber == true ? "" : text.prefix { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }
    }

    private static func closingBrace(in text: Substring) -> Substring.Index? {
        var depth = 0
        return text.firstIndex { character in
            if character == "{" { depth += 1 } else if character == "}" { depth -= 1 }
            return depth == 0
        }
    }
}
