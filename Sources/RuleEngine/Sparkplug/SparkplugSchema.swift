/// The message types of a Sparkplug B payload. [Sparkplug 3.0 §6.4]
enum SparkplugSchema {
    private typealias Field = ProtobufFieldDescriptor

    static let schema = ProtobufSchema(messages: messages, enums: [], topLevelNames: ["Payload"])
    static let payload = codec("Payload", of: schema)
    /// Reads only the name, alias and datatype of each metric.
    static let outline = codec(
        "Payload",
        of: ProtobufSchema(
            messages: [
                message("Payload", [Field("metrics", 2, .message("Payload.Metric"), .repeated)]),
                message("Payload.Metric", definition),
            ], enums: []))

    private static let definition = [
        Field("name", 1, .string), Field("alias", 2, .uint64), Field("datatype", 4, .uint32),
    ]

    private static let messages = [
        message(
            "Payload",
            [
                Field("timestamp", 1, .uint64), Field("metrics", 2, .message("Payload.Metric"), .repeated),
                Field("seq", 3, .uint64), Field("uuid", 4, .string), Field("body", 5, .bytes),
            ]),
        message(
            "Payload.Metric",
            definition + [
                Field("timestamp", 3, .uint64), Field("is_historical", 5, .bool), Field("is_transient", 6, .bool),
                Field("is_null", 7, .bool), Field("metadata", 8, .message("Payload.MetaData")),
                Field("properties", 9, .message("Payload.PropertySet")),
            ]
                + values(
                    from: 10,
                    [
                        ("bytes_value", .bytes), ("dataset_value", .message("Payload.DataSet")),
                        ("template_value", .message("Payload.Template")),
                    ])),
        message(
            "Payload.MetaData",
            [
                Field("is_multi_part", 1, .bool), Field("content_type", 2, .string), Field("size", 3, .uint64),
                Field("seq", 4, .uint64), Field("file_name", 5, .string), Field("file_type", 6, .string),
                Field("md5", 7, .string), Field("description", 8, .string),
            ]),
        message(
            "Payload.PropertySet",
            [Field("keys", 1, .string, .repeated), Field("values", 2, .message("Payload.PropertyValue"), .repeated)]),
        message("Payload.PropertySetList", [Field("propertyset", 1, .message("Payload.PropertySet"), .repeated)]),
        message(
            "Payload.PropertyValue",
            [Field("type", 1, .uint32), Field("is_null", 2, .bool)]
                + values(
                    from: 3,
                    [
                        ("propertyset_value", .message("Payload.PropertySet")),
                        ("propertysets_value", .message("Payload.PropertySetList")),
                    ])),
        message(
            "Payload.DataSet",
            [
                Field("num_of_columns", 1, .uint64), Field("columns", 2, .string, .repeated),
                Field("types", 3, .uint32, .repeated), Field("rows", 4, .message("Payload.DataSet.Row"), .repeated),
            ]),
        message("Payload.DataSet.Row", [Field("elements", 1, .message("Payload.DataSet.DataSetValue"), .repeated)]),
        message("Payload.DataSet.DataSetValue", values(from: 1)),
        message(
            "Payload.Template",
            [
                Field("version", 1, .string), Field("metrics", 2, .message("Payload.Metric"), .repeated),
                Field("parameters", 3, .message("Payload.Template.Parameter"), .repeated),
                Field("template_ref", 4, .string), Field("is_definition", 5, .bool),
            ]),
        message(
            "Payload.Template.Parameter", [Field("name", 1, .string), Field("type", 2, .uint32)] + values(from: 3)),
        message("Payload.ValueExtension", []),
    ]

    /// Each `oneof value` has the same six scalars, then its own members, and then an extension.
    private static func values(from first: Int, _ own: [(String, Field.Kind)] = []) -> [Field] {
        let scalars: [(String, Field.Kind)] = [
            ("int_value", .uint32), ("long_value", .uint64), ("float_value", .float), ("double_value", .double),
            ("boolean_value", .bool), ("string_value", .string),
        ]
        let members = scalars + own + [("extension_value", .message("Payload.ValueExtension"))]
        return members.enumerated().map { Field($1.0, first + $0, $1.1, oneof: "value") }
    }

    private static func message(_ name: String, _ fields: [Field]) -> ProtobufMessageDescriptor {
        ProtobufMessageDescriptor(name: name, fields: fields.sorted { $0.number < $1.number })
    }

    private static func codec(_ name: String, of schema: ProtobufSchema) -> ProtobufCodec {
        guard let codec = schema.codec(named: name) else { preconditionFailure("The schema has its own messages.") }
        return codec
    }
}
