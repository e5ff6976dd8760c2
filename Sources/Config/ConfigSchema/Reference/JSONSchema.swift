import JSONTree

/// Renders declared fields as a JSON Schema (draft 7, which editors support best).
///
/// The schema accepts every file that the loader accepts. No key is required, because a variable or the `defaults` of
/// another file may supply it. Every value may be null, which counts as absent, and every scalar may be a `${…}` reference.
package struct JSONSchema {
    private static let reference = #"\$\{"#

    /// The mappings, each once.
    private var definitions: [String: JSONValue] = [:]

    /// The schema of a file with these root keys, as indented JSON.
    package static func text(title: String, _ roots: FieldSet) -> String {
        var generator = JSONSchema()
        var schema = generator.object(roots)
        schema["$schema"] = "http://json-schema.org/draft-07/schema#"
        schema["title"] = .string(title)
        schema["definitions"] = .object(generator.definitions)
        return JSONIndentation.indented(schema.text)
    }

    private mutating func schema(_ shape: ValueShape) -> JSONValue {
        switch shape {
        case .any: return [:]
        case .scalar: return ["type": ["string", "number", "boolean", "null"]]
        case .boolean: return Self.scalar("boolean", quoted: Self.anyCase(["true", "false"]))
        case .integer(let range):
            var schema = Self.scalar("integer", quoted: "[-+0-9][0-9A-Fa-fox]*")
            schema["minimum"] = .integer(range.lowerBound)
            schema["maximum"] = range.upperBound == .max ? nil : .integer(range.upperBound)
            return schema
        case .number(let range):
            var schema = Self.scalar("number", quoted: "[-+.0-9][-+.0-9Ee]*")
            schema["minimum"] = .number(range.lowerBound)
            schema["maximum"] = .number(range.upperBound)
            return schema
        case .words(let words):
            let other = Self.scalar("string", quoted: Self.anyCase(words))
            return ["anyOf": [["enum": .array(words.map(Self.plainValue))], other]]
        case .list(let shape):
            let element = schema(shape)
            return ["anyOf": [["type": "array", "items": element], element]]
        case .map(let shape): return Self.mapping(others: schema(shape))
        case .object(let fields): return define(object(fields), as: fields.name)
        case .anyOf(let shapes): return ["anyOf": .array(shapes.map { schema($0) })]
        }
    }

    private mutating func object(_ set: FieldSet) -> JSONValue {
        var properties: [String: JSONValue] = [:]
        for field in set.fields {
            let property = property(field)
            for name in [field.name] + field.aliases { properties[name] = property }
        }
        var schema = Self.mapping(others: false)
        schema["properties"] = .object(properties)
        return schema
    }

    private mutating func property(_ field: any ConfigField) -> JSONValue {
        var property = schema(field.shape)
        // Draft 7 ignores keywords beside a reference.
        if property["$ref"] != nil { property = ["allOf": [property]] }
        property["description"] = .string(Self.description(field))
        if let noEffect = field.noEffect {
            // Two keywords of the YAML language server.
            property["doNotSuggest"] = true
            property["deprecationMessage"] = .string("No effect: \(noEffect).")
        }
        return property
    }

    /// Adds a definition unless an equal one exists. Different mappings with the same name are numbered.
    private mutating func define(_ schema: JSONValue, as name: String) -> JSONValue {
        let base = name.split { !$0.isLetter && !$0.isNumber && $0 != "_" }.joined(separator: ".")
        var (key, number) = (base, 1)
        while let existing = definitions[key], existing != schema {
            number += 1
            key = "\(base).\(number)"
        }
        definitions[key] = schema
        return ["$ref": "#/definitions/\(key)"]
    }

    private static func description(_ field: any ConfigField) -> String {
        var sentences = field.doc.isEmpty ? [] : [field.doc]
        if case .scalar = field.shape, field.expectation != FieldType<YAMLNode>.any.expectation {
            sentences.append("Takes \(field.expectation).")
        }
        if field.isRequired { sentences.append("Required.") }
        if let text = field.defaultText, !text.isEmpty { sentences.append("Default: \(text).") }
        return sentences.joined(separator: " ")
    }

    private static func mapping(others: JSONValue) -> JSONValue {
        ["type": ["object", "null"], "patternProperties": ["^x-": true], "additionalProperties": others]
    }

    /// A value of a JSON type, or a string that spells such a value or contains a reference.
    private static func scalar(_ type: JSONValue, quoted pattern: String) -> JSONValue {
        [
            "type": type == "string" ? [type, "null"] : [type, "string", "null"],
            "pattern": "^(\(pattern))$|\(reference)",
        ]
    }

    /// JSON Schema's patterns have no flag for ignoring case.
    private static func anyCase(_ words: [String]) -> String {
        words.map { word in
            word.map { $0.isLetter ? "[\($0.lowercased())\($0.uppercased())]" : $0 == "." ? "[.]" : "\($0)" }.joined()
        }.joined(separator: "|")
    }

    /// What YAML makes of the unquoted word.
    private static func plainValue(_ word: String) -> JSONValue {
        switch YAMLScalar(plain: word) {
        case .bool(let value): .boolean(value)
        case .int(let value): .integer(Int(value))
        default: .string(word)
        }
    }
}
