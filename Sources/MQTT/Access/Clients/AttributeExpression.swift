import Buffers
import EMQXSyntax
import JSONTree

/// An expression such as `nth(1, tokens(clientid, '-'))`. [EMQX variform]
indirect enum AttributeExpression: Sendable {
    case literal(JSONValue)
    case variable(String)
    case array([AttributeExpression])
    /// - body: nil for a function of ``ownFunctions``.
    case call(String, [AttributeExpression], body: AttributeFunctions.Body?)

    private static let maxLength = 4096
    private static let maxDepth = 32
    private static let variables = ["clientid", "username", "password", "cn", "dn", "peerhost", "listener"]
    private static let namespaces = ["user_property.", "client_attrs."]
    /// With their numbers of arguments.
    private static let ownFunctions: [String: ClosedRange<Int>] = [
        "iif": 3...3, "coalesce": 1...64, "is_empty_val": 1...1, "not": 1...1, "str_eq": 2...2, "str_neq": 2...2,
        "any_to_str": 1...1,
    ]

    init(_ text: String, _ functions: AttributeFunctions) throws(AccessRuleError) {
        guard text.utf8.count <= Self.maxLength else {
            throw AccessRuleError("it is longer than \(Self.maxLength) bytes")
        }
        var rest = text.unicodeScalars[...]
        try self.init(&rest, functions, depth: 0)
        guard rest.isEmpty else { throw AccessRuleError("expected the end before \"\(Substring(rest))\"") }
    }

    /// Also takes the spaces around the expression.
    private init(_ rest: inout Substring.UnicodeScalarView, _ functions: AttributeFunctions, depth: Int)
        throws(AccessRuleError)
    {
        guard depth < Self.maxDepth else { throw AccessRuleError("it is nested deeper than \(Self.maxDepth) levels") }
        rest = rest.drop { $0.properties.isWhitespace }
        defer { rest = rest.drop { $0.properties.isWhitespace } }
        if let quote = rest.first, quote == "'" || quote == "\"" {
            guard let end = rest.dropFirst().firstIndex(of: quote) else {
                throw AccessRuleError("a string is not terminated")
            }
            self = .literal(.string(String(rest[..<end].dropFirst())))
            rest = rest[end...].dropFirst()
            return
        }
        if rest.first == "[" {
            self = .array(try Self.list(&rest, until: "]", functions, depth: depth))
            return
        }
        let word = String(rest.prefix { $0.isASCIIAlphanumeric || "_.-".unicodeScalars.contains($0) })
        rest = rest.dropFirst(word.unicodeScalars.count).drop { $0.properties.isWhitespace }
        if rest.first == "(" {
            self = try .call(word, Self.list(&rest, until: ")", functions, depth: depth), functions)
        } else if let value = JSONValue(word.bytes), value != .null {
            self = .literal(value)
        } else if Self.variables.contains(word) || Self.namespaces.contains(where: word.hasPrefix) {
            self = .variable(word)
        } else {
            let known = (Self.variables + Self.namespaces.map { $0 + "NAME" }).joined(separator: ", ")
            throw AccessRuleError("\"\(word)\" is not a variable; available: \(known)")
        }
    }

    private static func list(
        _ rest: inout Substring.UnicodeScalarView, until end: Unicode.Scalar, _ functions: AttributeFunctions,
        depth: Int
    )
        throws(AccessRuleError) -> [AttributeExpression]
    {
        var items: [AttributeExpression] = []
        repeat {
            rest.removeFirst()
            items.append(try AttributeExpression(&rest, functions, depth: depth + 1))
        } while rest.first == ","
        guard rest.popFirst() == end else { throw AccessRuleError("expected ',' or '\(end)'") }
        return items
    }

    private static func call(_ name: String, _ arguments: [AttributeExpression], _ functions: AttributeFunctions)
        throws(AccessRuleError) -> Self
    {
        let wrongCount = AccessRuleError("\(name) does not take \(arguments.count.counting("argument"))")
        if let counts = ownFunctions[name] {
            guard counts.contains(arguments.count) else { throw wrongCount }
            return .call(name, arguments, body: nil)
        }
        guard functions.names.contains(name) else {
            let known = (functions.names + ownFunctions.keys).sorted().joined(separator: ", ")
            throw AccessRuleError("\"\(name)\" is not a function; available: \(known)")
        }
        guard let body = functions.compile(name, arguments.count) else { throw wrongCount }
        return .call(name, arguments, body: body)
    }

    /// - Returns: nil if a variable has no value, or a function does not take its arguments.
    func evaluate(_ variable: (String) -> String?) -> JSONValue? {
        switch self {
        case .literal(let value): return value
        case .variable(let name): return variable(name).map(JSONValue.string)
        case .array(let items): return Self.values(items, variable).map(JSONValue.array)
        case .call(let name, let arguments, nil): return Self.evaluate(name, arguments, variable)
        case .call(_, let arguments, let body?): return Self.values(arguments, variable).flatMap(body)
        }
    }

    private static func values(_ expressions: [AttributeExpression], _ variable: (String) -> String?) -> [JSONValue]? {
        let values = expressions.compactMap { $0.evaluate(variable) }
        return values.count == expressions.count ? values : nil
    }

    private static func evaluate(_ name: String, _ arguments: [AttributeExpression], _ variable: (String) -> String?)
        -> JSONValue?
    {
        func isEmpty(_ value: JSONValue?) -> Bool { value == nil || value == "" || value == [] }
        switch name {
        case "iif":
            let condition = arguments[0].evaluate(variable)
            return arguments[isEmpty(condition) || condition == false ? 2 : 1].evaluate(variable)
        case "coalesce":
            let candidates = if arguments.count == 1, case .array(let items) = arguments[0] { items } else { arguments }
            return candidates.compactMap { $0.evaluate(variable) }.first { !isEmpty($0) } ?? ""
        case "is_empty_val": return .boolean(isEmpty(arguments[0].evaluate(variable)))
        default:
            guard let texts = values(arguments, variable)?.map({ $0.string ?? $0.text }) else { return nil }
            if name == "not" { return Bool(texts[0]).map { .boolean(!$0) } }
            return name == "any_to_str"
                ? .string(texts[0]) : .boolean((texts[0].bytes == texts[1].bytes) == (name == "str_eq"))
        }
    }
}
