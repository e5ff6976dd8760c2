/// A schema at its place in a file, with readers that check the values of its keywords.
struct Subschema {
    typealias Problem = JSONSchemaValidator.Problem

    var value: Value
    let file: String
    var pointer: [String] = []
    /// Nil where no `$schema` names one.
    var draft: JSONSchemaDraft?
    /// The position of its schema resource in ``JSONSchemaDocuments``.
    var resource: Int

    /// The address of its members; 1 for the schemas that accept everything, and 0 for `false`.
    var identity: UInt64 { value.kind == .object && value.count == 0 ? 1 : value.bits }

    /// Whether `$ref` hides the keywords beside it, as it does up to draft 7.
    var isOnlyReference: Bool { self["$ref"] != nil && draft.map { $0 <= .draft7 } == true }

    var keywords: [(name: String, value: Value)] {
        value.members.map { (String(decoding: $0.key, as: UTF8.self), $0.value) }
    }

    subscript(keyword: String) -> Value? {
        let member = Array(keyword.utf8).withUnsafeBytes { value.member($0) }
        return member.isUndefined ? nil : member
    }

    /// A value below it, which has its draft and its base URI.
    func child(_ value: Value, at steps: String...) -> Subschema {
        Subschema(value: value, file: file, pointer: pointer + steps, draft: draft, resource: resource)
    }

    func problem(_ keyword: String?, _ message: String, hint: String? = nil) -> Problem {
        Problem(file: file, pointer: pointer + (keyword.map { [$0] } ?? []), message: message, hint: hint)
    }

    static func isTexts(_ value: Value) -> Bool { value.kind == .array && value.elements.allSatisfy(\.isText) }

    /// Nil for a keyword that is absent or is not a string.
    func text(_ keyword: String) -> String? {
        self[keyword].flatMap { $0.kind == .string ? String(decoding: $0.bytes, as: UTF8.self) : nil }
    }

    /// The value of a keyword, which must be `expected` if it is there.
    func read(_ keyword: String, _ expected: String, hint: String? = nil, if isValid: (Value) -> Bool) throws -> Value?
    {
        guard let value = self[keyword] else { return nil }
        guard isValid(value) else { throw problem(keyword, "`\(keyword)` must be \(expected)", hint: hint) }
        return value
    }

    func size(min: String, max: String, defaultMin: Int = 0) throws -> JSONSchemaNode.Size {
        func count(_ keyword: String) throws -> Int? {
            try read(keyword, "an integer of 0 or more") {
                JSONSchemaKinds(of: $0) == .integer && Operators.numberOrder($0, .integer(0)) >= 0
            }.map { $0.kind == .integer ? $0.integer : $0.kind == .float ? Int(exactly: $0.float) ?? .max : .max }
        }
        return JSONSchemaNode.Size(min: try count(min) ?? defaultMin, max: try count(max) ?? .max)
    }

    func kinds() throws -> JSONSchemaKinds {
        guard
            let type = try read(
                "type", "a type or an array of types", if: { $0.isText || Self.isTexts($0) && $0.count > 0 })
        else { return .all }
        let known = JSONSchemaKinds.named.map(\.name)
        return try (type.isText ? [type] : Array(type.elements)).reduce(into: []) { kinds, entry in
            let name = String(decoding: entry.bytes, as: UTF8.self)
            guard let found = JSONSchemaKinds.named.first(where: { $0.name == name }) else {
                let hint = Suggestion.hint(for: name, among: known) ?? "the types are \(known.joined(separator: ", "))"
                throw problem("type", "there is no type `\(name)`", hint: hint)
            }
            kinds.formUnion(found.kinds)
        }
    }

    func numbers() throws -> JSONSchemaNumbers {
        let divisor = try read("multipleOf", "a number above 0") {
            $0.isNumber && Operators.numberOrder($0, .integer(0)) > 0
        }
        return JSONSchemaNumbers(
            lower: try bound("minimum", "exclusiveMinimum", stricter: 1),
            upper: try bound("maximum", "exclusiveMaximum", stricter: -1),
            divisor: divisor.map(JSONSchemaNumbers.Divisor.init))
    }

    /// - Parameter stricter: 1 if the greater of two limits applies, and -1 for the lesser.
    private func bound(_ name: String, _ exclusiveName: String, stricter: Int) throws -> JSONSchemaNumbers.Bound? {
        let limit = try read(name, "a number", if: \.isNumber)
        // In draft 4 it is a flag of the other keyword.
        let exclusive = try read(exclusiveName, "a number") { $0.isNumber || $0.kind == .boolean && limit != nil }
        if let exclusive, exclusive.isNumber, Operators.numberOrder(exclusive, limit ?? exclusive) * stricter >= 0 {
            return JSONSchemaNumbers.Bound(limit: exclusive, isExclusive: true)
        }
        return limit.map { JSONSchemaNumbers.Bound(limit: $0, isExclusive: exclusive?.isTrue == true) }
    }

    /// The values that both `enum` and `const` allow, in order.
    func allowedValues() throws -> [Value]? {
        let listed = try read("enum", "an array") { $0.kind == .array }?.elements
        guard let constant = self["const"] else { return listed?.sorted { Operators.order($0, $1) < 0 } }
        return listed?.contains { Operators.order($0, constant) == 0 } == false ? [] : [constant]
    }

    /// Refuses keywords that are misspelt, belong to another draft, or mean different things in different drafts.
    /// - Returns: warnings about the keywords that have no effect.
    func checkKeywords() throws -> [Problem] {
        var warnings: [Problem] = []
        for (name, value) in keywords {
            guard let keyword = JSONSchemaKeyword.named(name) else {
                let unknown = UnknownKeyword(name: name, value: value)
                let message = "`\(name)` is not a keyword of JSON Schema"
                if let intended = unknown.intendedKeyword {
                    throw problem(name, message, hint: "did you mean `\(intended)`? Name an annotation `x-\(name)`")
                }
                if let advice = unknown.advice {
                    warnings.append(problem(name, message + ", and has no effect", hint: advice))
                }
                continue
            }
            if let draft, !keyword.drafts.contains(draft) {
                let other = keyword.drafts.contains(.draft7) ? .draft7 : keyword.drafts.upperBound
                throw problem(
                    name, "`\(name)` is not a keyword of the draft that `$schema` names",
                    hint: "set `$schema` to \"\(other.uri)\", or remove the keyword")
            }
            if JSONSchemaKeyword.texts.contains(name) {
                let hint = value.kind == .object ? "describe a member of that name under `properties`" : nil
                _ = try read(name, "a string", hint: hint, if: \.isText)
            }
            if keyword.isAssertion, let warning = try lackOfEffect(name) { warnings.append(warning) }
        }
        return warnings
    }

    private func lackOfEffect(_ name: String) throws -> Problem? {
        if name != "$ref", self["$ref"] != nil {
            let hint = #"write "allOf": [{"$ref": …}] to apply both"#
            guard draft != nil else {
                throw problem(
                    name, "`\(name)` beside `$ref` applies in draft 2020-12, and is ignored up to draft 7",
                    hint: "\(hint), or name the draft with `$schema`")
            }
            if isOnlyReference {
                return problem(name, "`\(name)` has no effect beside `$ref` in this draft", hint: hint)
            }
        }
        let needed: String? =
            switch name {
            case "then", "else": self["if"] == nil ? "`if`" : nil
            case "minContains", "maxContains": self["contains"] == nil ? "`contains`" : nil
            // Beside one schema for all items, which generators write, no item is unchecked.
            case "additionalItems": self["items"] == nil ? "an array as `items`" : nil
            default: nil
            }
        return needed.map { problem(name, "`\(name)` has no effect without \($0)", hint: "add that, or remove it") }
    }
}
