package import ConfigSchema

/// Reads HOCON, and with it JSON, in EMQX's dialect: a value ends where the next key begins, even on the same line, and
/// its parts are joined without the spaces between them. Substitutions stay unresolved.
package struct HOCONParser {
    private var cursor: TextCursor
    private let budget: InputBudget
    private let environment: Environment
    private let includeDepth: Int

    private static let quoteHint = "put a value with characters other than letters, digits and _.-@%/ in double quotes"

    /// One document, or several JSON values that follow each other.
    package static func parse(_ source: SourceFile, budget: InputBudget, environment: Environment) throws -> [Setting] {
        var parser = HOCONParser(cursor: TextCursor(source), budget: budget, environment: environment, includeDepth: 0)
        return try parser.documents(depth: 0)
    }

    /// The value of an `EMQX_…` variable. It can name no file and no other key.
    package static func value(_ source: SourceFile) throws -> Setting {
        var parser = HOCONParser(
            cursor: TextCursor(source), budget: InputBudget(), environment: Environment(), includeDepth: 0)
        parser.skipSpace()
        let value = try parser.value(depth: 0, isItem: false)
        guard parser.cursor.isAtEnd else { throw parser.cursor.expected("the end of the value") }
        return try Substitutions(root: value, variables: [:]).resolved()
    }

    private mutating func documents(depth: Int) throws -> [Setting] {
        try budget.take(bytes: cursor.source.bytes.count, at: cursor.place)
        skipSpace()
        guard cursor.next == "{" || cursor.next == "[" else { return [try members(depth: depth, opening: nil)] }
        var documents: [Setting] = []
        while cursor.next == "{" || cursor.next == "[" {
            documents.append(try part(depth: depth))
            skipSpace()
        }
        guard cursor.isAtEnd else { throw cursor.expected("the end of the file") }
        return documents
    }

    @discardableResult
    private mutating func skipSpace() -> Bool { cursor.skipSpace { $0.isAt("#") || $0.isAt("//") } }

    // MARK: Objects

    /// - Parameter opening: the offset of the `{`; nil for a file's root.
    private mutating func members(depth: Int, opening: Int?) throws -> Setting {
        var object = Setting(.map, at: cursor.place)
        while true {
            skipSpace()
            if let opening {
                if cursor.skip("}") { return object }
                if cursor.isAtEnd { throw cursor.failure("this '{' is not closed", hint: "add a '}'", at: opening) }
            } else if cursor.isAtEnd {
                return object
            }
            object.merge(try isAtInclude ? include(depth: depth) : member(depth: depth))
            skipSpace()
            _ = cursor.skip(",")
        }
    }

    private mutating func member(depth: Int) throws -> Setting {
        let place = cursor.place
        let path = try Self.key(&cursor)
        guard !path.isEmpty else { throw cursor.expected("a key", hint: Self.quoteHint) }
        try InputBudget.check(depth: depth + path.count, at: place)
        for _ in path.dropFirst() { try budget.take(at: place) }
        skipSpace()
        guard cursor.next == "{" || cursor.skip("=") || cursor.skip(":") else {
            throw cursor.failure("expected '=', ':' or '{' after this key", hint: Self.quoteHint, at: place.offset)
        }
        skipSpace()
        guard !isAtKey else { throw cursor.failure("expected a value, not a key", hint: Self.quoteHint) }
        var value = try value(depth: depth + path.count, isItem: false)
        if !value.isUnresolved { value.place = place }
        return .nested(path, value)
    }

    /// The names of `a.b."c.d"`; empty when no key stands here.
    private static func key(_ cursor: inout TextCursor) throws -> [String] {
        guard cursor.next == "\"" || cursor.isAtUnquoted else { return [] }
        var path = [""]
        while cursor.next == "\"" || cursor.isAtUnquoted {
            let names =
                cursor.next == "\""
                ? [try cursor.quoted()]
                : cursor.unquoted().split(separator: ".", omittingEmptySubsequences: false).map(String.init)
            path[path.count - 1] += names[0]
            path += names.dropFirst()
        }
        return path
    }

    private var isAtKey: Bool {
        var ahead = self
        // A malformed string is reported when it is read as a value.
        guard let path = try? Self.key(&ahead.cursor), !path.isEmpty else { return false }
        ahead.skipSpace()
        return ahead.cursor.next == "=" || ahead.cursor.next == ":" || ahead.cursor.next == "{"
    }

    // MARK: Values

    private mutating func value(depth: Int, isItem: Bool) throws -> Setting {
        let place = cursor.place
        var parts = [try part(depth: depth)]
        while true {
            let end = cursor.offset
            let endsLine = skipSpace()
            let isContainer = cursor.next == "{" || cursor.next == "["
            let isBracketed = isContainer || cursor.next == "\""
            let followsContainer = parts.last?.kind == .map || parts.last?.kind == .list
            guard isBracketed || cursor.isAtUnquoted || cursor.isAt("${"), !endsLine || isBracketed && !isItem,
                isItem || cursor.offset == end && !followsContainer || !isAtKey && !isAtInclude
            else { break }
            parts.append(try part(depth: depth))
        }
        return parts.count == 1 ? parts[0] : Setting(.concatenation, items: parts, at: place)
    }

    private mutating func part(depth: Int) throws -> Setting {
        let place = cursor.place
        try InputBudget.check(depth: depth, at: place)
        try budget.take(at: place)
        if cursor.skip("{") { return try members(depth: depth, opening: place.offset) }
        if cursor.skip("[") { return try list(depth: depth, at: place) }
        if cursor.next == "\"" { return Setting(.text, text: try cursor.quoted(), at: place) }
        if cursor.skip("${") {
            let kind: Setting.Kind = cursor.skip("?") ? .optionalReference : .reference
            let path = try Self.key(&cursor)
            guard !path.isEmpty, cursor.skip("}") else { throw cursor.expected("a path and '}' after '${'") }
            return Setting(kind, text: path.joined(separator: "."), items: path.map(Setting.text), at: place)
        }
        guard cursor.isAtUnquoted else { throw cursor.expected("a value", hint: Self.quoteHint) }
        let text = cursor.unquoted()
        switch YAMLScalar(plain: text) {
        case .null where text == "null": return Setting(.null, at: place)
        case .null, .string: return Setting(.text, text: text, at: place)
        default: return Setting(.word, text: text, at: place)
        }
    }

    private mutating func list(depth: Int, at place: Place) throws -> Setting {
        var list = Setting(.list, at: place)
        while true {
            skipSpace()
            if cursor.skip("]") { return list }
            if cursor.isAtEnd { throw cursor.failure("this '[' is not closed", hint: "add a ']'", at: place.offset) }
            list.items.append(try value(depth: depth + 1, isItem: true))
            _ = cursor.skip(",")
        }
    }

    // MARK: Includes

    private var isAtInclude: Bool {
        var ahead = self
        guard ahead.cursor.skip("include"), !ahead.cursor.isAtUnquoted else { return false }
        ahead.skipSpace()
        return ahead.cursor.next == "\"" || ahead.cursor.isAt("required(")
    }

    /// Differs from EMQX: a missing file is an error, because it may hold the access control.
    private mutating func include(depth: Int) throws -> Setting {
        let place = cursor.place
        _ = cursor.skip("include")
        skipSpace()
        let isWrapped = cursor.skip("required(")
        guard cursor.next == "\"" else { throw cursor.expected("a file name in double quotes") }
        let name = try cursor.quoted()
        guard !isWrapped || cursor.skip(")") else { throw cursor.expected("')'") }
        guard includeDepth < InputBudget.maxIncludeDepth else {
            throw ImportFailure(
                .inputLimit, "includes are nested deeper than \(InputBudget.maxIncludeDepth) levels",
                hint: "check whether a file includes itself", at: place)
        }
        guard let file = FileLocator(inputs: [cursor.source.name], environment: environment).find(name) else {
            throw ImportFailure(
                .missingInput, "the included file \(name) cannot be read",
                hint: "copy it beside this file, or remove the include", at: place)
        }
        var parser = HOCONParser(
            cursor: TextCursor(try file.text()), budget: budget, environment: environment,
            includeDepth: includeDepth + 1)
        let documents = try parser.documents(depth: depth)
        guard documents.count == 1, documents[0].kind == .map else {
            throw cursor.failure("the included file \(name) is not a single object", at: place.offset)
        }
        return documents[0]
    }
}
