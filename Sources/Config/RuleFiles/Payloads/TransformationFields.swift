import ConfigSchema
import RuleEngine

/// An entry of `message_transformation.transformations`. [EMQX message_transformation]
enum TransformationFields {
    static let name = Field(
        "name", .nonEmptyString, .required, hotReload: true, doc: "Unique among the transformations.")
    static let decoder = Field(
        "payload_decoder", .object(CodecFields.all), hotReload: true,
        doc:
            "How the payload is read. Without this key and the next, it is auto if an operation uses a member of the payload."
    )
    static let encoder = Field(
        "payload_encoder", .object(CodecFields.all), hotReload: true, doc: "How the changed payload is written.")
    static let operations = Field(
        "operations",
        FieldType<[ConfigValues]>.list(.object(FieldSet("operations", [key, value])))
            .limited("at most 256 operations") { $0.count <= 256 },
        default: [], hotReload: true, doc: "Run in this order.")
    static let key = Field(
        "key", .nonEmptyString, .required, hotReload: true,
        doc: "What it sets: topic, qos, retain, user_property.NAME, payload, or payload.MEMBER."
    ).with(.plain)
    static let value = Field(
        "value", .nonEmptyString, .required, hotReload: true,
        doc: "An expression, such as clientid or concat([topic, '/v2'])."
    ).with(.plain)
    static let logFailure = Field(
        "log_failure", .object(FieldSet("log_failure", [level])), hotReload: true, doc: "How failures are logged.")
    static let level = Field(
        "level", FieldType<MessageTransformation.LogLevel>.choice, default: .info, hotReload: true,
        doc: "The level of the log line.")
    static let tests = Field(
        "tests", .list(.object(RuleTestFields.all)), default: [], hotReload: true, doc: "Inline tests.")

    static let all = FieldSet(
        "transformations",
        [
            name.with(.plain), ValidationFields.enable, PayloadFields.description.with(.plain),
            ValidationFields.tags.with(.plain), PayloadFields.topics.with(.plain), ValidationFields.failureAction,
            logFailure, decoder, encoder, operations, tests,
        ])
}

/// A transformation's `payload_decoder` or `payload_encoder`.
enum CodecFields {
    enum Kind: String, Sendable, CaseIterable { case none, auto, json, protobuf, cbor, msgpack, sparkplug }

    static let type = Field(
        "type", FieldType<Kind>.choice.refusingOtherCodecs(), default: Kind.none, hotReload: true,
        doc: "The format; auto is that of the topic's declaration, or else JSON.")
    static let schema = Field("schema", .nonEmptyString, hotReload: true, doc: "For protobuf: a schema's name.").with(
        .plain)

    static let all = FieldSet("codec", [type, schema, CheckFields.messageType.with(.plain)]) { values, context in
        if values[type] == .protobuf, !values.isSet(schema) {
            context.report(values.node.problem(.missingKey, "protobuf needs the key \"schema\""))
        }
        for field in [schema, CheckFields.messageType] where values[type] != .protobuf && values.isSet(field) {
            context.report(
                values.problem(.conflict, "only protobuf has \"\(field.name)\"", hint: "remove it", at: field))
        }
    }
}
