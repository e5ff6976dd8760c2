package import ConfigSchema

/// The Erlang terms that `acl.conf` uses.
package enum ErlangTerm: Equatable {
    /// Also an integer.
    case atom(String)
    /// A string or a binary.
    case string(String)
    case tuple([ErlangTerm])
    case list([ErlangTerm])

    /// The terms of a file, each of which ends with a full stop.
    package static func parse(_ source: SourceFile) throws -> [(term: ErlangTerm, place: Place)] {
        if let problem = source.encodingProblem { throw ImportFailure(problem) }
        var reader = Reader(cursor: TextCursor(source))
        var terms: [(ErlangTerm, Place)] = []
        reader.skipSpace()
        while !reader.cursor.isAtEnd {
            let place = reader.cursor.place
            terms.append((try reader.term(depth: 0), place))
            guard reader.cursor.skip(".") else { throw reader.cursor.expected("'.' after the rule") }
            reader.skipSpace()
        }
        return terms
    }

    /// Whether a file begins as `acl.conf` does: with a `%` comment, `{allow,` or `{deny,`.
    package static func isAccessList(_ source: SourceFile) -> Bool {
        var reader = Reader(cursor: TextCursor(source))
        reader.cursor.skipSpace { _ in false }
        if reader.cursor.next == "%" { return true }
        guard reader.cursor.skip("{") else { return false }
        reader.skipSpace()
        guard reader.cursor.skip("allow") || reader.cursor.skip("deny") else { return false }
        reader.skipSpace()
        return reader.cursor.next == ","
    }
}

private struct Reader {
    var cursor: TextCursor
    let budget = InputBudget()

    mutating func skipSpace() { cursor.skipSpace { $0.next == "%" } }

    /// Also steps over the space after the term.
    mutating func term(depth: Int) throws -> ErlangTerm {
        try InputBudget.check(depth: depth, at: cursor.place)
        try budget.take(at: cursor.place)
        defer { skipSpace() }
        if cursor.skip("{") { return .tuple(try items(until: "}", depth: depth)) }
        if cursor.skip("[") { return .list(try items(until: "]", depth: depth)) }
        if cursor.next == "'" { return .atom(try quoted()) }
        if cursor.next == "\"" { return .string(try strings()) }
        if cursor.skip("<<") {
            skipSpace()
            let text = try strings()
            _ = cursor.skip("/utf8")
            skipSpace()
            guard cursor.skip(">>") else { throw cursor.expected("'>>'") }
            return .string(text)
        }
        let name = cursor.take { $0.next?.isASCIIAlphanumeric == true || $0.next == "_" || $0.next == "@" }
        guard !name.isEmpty else { throw cursor.expected("an Erlang term", hint: "comments begin with %") }
        return .atom(name)
    }

    private mutating func items(until end: StaticString, depth: Int) throws -> [ErlangTerm] {
        var items: [ErlangTerm] = []
        skipSpace()
        while !cursor.skip(end) {
            guard items.isEmpty || cursor.skip(",") else { throw cursor.expected("',' or '\(end)'") }
            skipSpace()
            items.append(try term(depth: depth + 1))
        }
        return items
    }

    /// Adjacent strings are one.
    private mutating func strings() throws -> String {
        var text = ""
        while cursor.next == "\"" {
            text += try quoted()
            skipSpace()
        }
        return text
    }

    private mutating func quoted() throws -> String {
        let start = cursor.offset
        let quote = cursor.takeByte()
        var content: [UInt8] = []
        while let byte = cursor.takeByte() {
            if byte == quote { return String(decoding: content, as: UTF8.self) }
            if byte == UInt8(ascii: "\\") { content += try escape() } else { content.append(byte) }
        }
        throw cursor.failure("the string is not terminated", hint: "add the closing quote", at: start)
    }

    /// After a backslash. [Erlang reference manual: escape sequences]
    private mutating func escape() throws -> [UInt8] {
        var code = UInt32(cursor.take(max: 3) { (0x30...0x37).contains($0.next?.value ?? 0) }, radix: 8)
        if code == nil, cursor.skip("x") {
            let isBraced = cursor.skip("{")
            code = UInt32(cursor.take(max: isBraced ? 6 : 2) { $0.next?.properties.isASCIIHexDigit == true }, radix: 16)
            guard code != nil, !isBraced || cursor.skip("}") else { throw cursor.expected("a hexadecimal number") }
        }
        if let code {
            guard let scalar = Unicode.Scalar(code) else { throw cursor.failure("the escape is not a valid character") }
            return Array(String(scalar).utf8)
        }
        if cursor.skip("^") { return cursor.takeByte().map { [$0 & 0x1F] } ?? [] }
        let named: [Unicode.Scalar: UInt8] = [
            "b": 8, "d": 127, "e": 27, "f": 12, "n": 10, "r": 13, "s": 32, "t": 9, "v": 11,
        ]
        return cursor.takeByte().map { [named[Unicode.Scalar($0)] ?? $0] } ?? []
    }
}
