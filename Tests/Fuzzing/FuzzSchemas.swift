/// What the fuzzer of payloads reads them by. `seed-payloads.py` has the same field numbers.
enum FuzzSchemas {
    /// They overlap, end at containers, and continue into text.
    static let paths: [[JSONPathStep]] = [
        [.key("optional1")], [.key("implicit14")], [.key("optional14"), .key("a")], [.key("repeated4"), .index(2)],
        [.key("child"), .key("optional3")], [.key("child"), .key("child")],
        [.key("child"), .key("child"), .key("implicit6")], [.key("children"), .index(1), .key("optional2")],
        [.key("children"), .index(-1), .key("number")], [.key("named"), .key("a"), .key("text")],
        [.key("numbered"), .key("-2")], [.key("group"), .key("id")], [.key("text")], [.key("node"), .key("text")],
        [.key("")], [.index(1)], [.index(-2), .index(1)],
    ]

    /// A recursive message with each kind of field: optional from 1, implicit from 21, repeated from 41, packed from 61.
    static let protobuf: ProtobufCodec = {
        typealias Field = ProtobufFieldDescriptor
        let scalars: [Field.Kind] = [
            .double, .float, .int32, .int64, .uint32, .uint64, .sint32, .sint64, .fixed32, .fixed64, .sfixed32,
            .sfixed64, .bool, .string, .bytes, .enumeration("Color"),
        ]
        var fields = [
            Field("child", 17, .message("Node")), Field("children", 18, .message("Node"), .repeated),
            Field("named", 19, .message("Named"), .repeated), Field("numbered", 20, .message("Numbered"), .repeated),
            Field("group", 37, .group("Group")), Field("groups", 38, .group("Group"), .repeated),
            Field("number", 57, .sint64, oneof: "choice"), Field("text", 58, .string, oneof: "choice"),
            Field("node", 536_870_911, .message("Node"), oneof: "choice"),
        ]
        for (number, kind) in zip(1..., scalars) {
            var packed = Field("packed\(number)", 60 + number, kind, .repeated)
            packed.isPacked = kind != .string && kind != .bytes
            fields += [
                Field("optional\(number)", number, kind), Field("implicit\(number)", 20 + number, kind, .implicit),
                Field("repeated\(number)", 40 + number, kind, .repeated), packed,
            ]
        }
        func entry(_ name: String, _ key: Field.Kind, _ value: Field.Kind) -> ProtobufMessageDescriptor {
            ProtobufMessageDescriptor(
                name: name, fields: [Field("key", 1, key), Field("value", 2, value)], isMapEntry: true)
        }
        let group = [Field("id", 1, .int32, .required), Field("child", 2, .message("Node"))]
        let schema = ProtobufSchema(
            messages: [
                ProtobufMessageDescriptor(name: "Node", fields: fields),
                ProtobufMessageDescriptor(name: "Group", fields: group),
                entry("Named", .string, .message("Node")), entry("Numbered", .sint32, .enumeration("Color")),
            ],
            enums: [ProtobufEnumDescriptor(name: "Color", values: [("NONE", 0), ("RED", 1), ("BLUE", -1)])])
        guard let codec = schema.codec(named: "Node") else { fatalError("the schema has no Node") }
        return codec
    }()

    static let json: JSONSchemaValidator = {
        let text = """
            {"$schema": "https://json-schema.org/draft/2020-12/schema", "type": "object", "required": ["id"],
             "properties": {
               "id": {"type": "integer", "minimum": 0, "exclusiveMaximum": 1e30, "multipleOf": 0.5},
               "name": {"type": "string", "minLength": 1, "maxLength": 8, "pattern": "^[a-zé]+$"},
               "kind": {"enum": [null, 1.0, "a", [1], {"a": 1}]},
               "list": {"prefixItems": [{"const": 1}], "contains": {"type": "string"}, "maxContains": 2,
                        "uniqueItems": true, "unevaluatedItems": {"$ref": "#"}},
               "either": {"oneOf": [{"type": "number"}, {"type": "integer"}, {"$ref": "#"}], "not": {"const": 0.5}}},
             "patternProperties": {"^x-": {"anyOf": [{"type": "array", "items": {"$ref": "#"}}, {"type": "null"}]}},
             "propertyNames": {"maxLength": 10}, "dependentRequired": {"name": ["kind"]},
             "if": {"required": ["list"]}, "then": {"properties": {"more": true}}, "else": {"maxProperties": 5},
             "unevaluatedProperties": false}
            """
        do { return try JSONSchemaValidator(main: "main", files: ["main": Array(text.utf8)]) } catch {
            fatalError("the schema does not compile: \(error)")
        }
    }()
}
