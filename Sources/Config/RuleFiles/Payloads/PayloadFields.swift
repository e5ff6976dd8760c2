import ConfigSchema
import RuleEngine

/// `schema_registry.schemas.<name>`. [EMQX schema_registry]
enum SchemaFields {
    enum Language: String, Sendable, CaseIterable { case protobuf, json }

    static let type = Field(
        "type", FieldType<Language>.choice.refusingOtherCodecs(), .required, hotReload: true,
        doc: "protobuf for a .proto file, json for a JSON Schema.")
    static let file = Field(
        "file", .nonEmptyString, hotReload: true, doc: "A .proto, .json or .yaml file; relative to the rule file.")
    static let source = Field(
        "source", .any, hotReload: true, doc: "The schema's text, instead of a file. A JSON Schema may be a mapping.")

    static let all = FieldSet("schemas", [type, file, source, PayloadFields.description]) { values, context in
        if values.isSet(file) == values.isSet(source) {
            context.report(values.node.problem(.conflict, "a schema needs either \"file\" or \"source\""))
        } else if let node = values[source], node.text == nil, values[type] == .protobuf {
            context.under(source.name) { $0.reportWrongType(node, "the text of a .proto file") }
        }
    }
}

/// `payloads.<name>`. Beyond EMQX.
enum PayloadFields {
    static let topics = Field(
        "topics", .payloadTopics, .required, hotReload: true, doc: "A topic filter, or a list of them.")
    static let format = Field(
        "format", FieldType<PayloadDeclaration.Format>.choice.refusingOtherCodecs(), hotReload: true,
        doc: "How the payloads are encoded; by default, the type of the schema.")
    static let schema = Field(
        "schema", .nonEmptyString, hotReload: true,
        doc: "The name of a schema. A JSON Schema also checks CBOR and MessagePack.")
    static let message = Field(
        "message", .nonEmptyString, hotReload: true,
        doc: "The protobuf message; optional if the schema's file has only one at its top level.")
    static let onInvalid = Field(
        "on_invalid", FieldType<PayloadDeclaration.InvalidAction>.choice, default: .pass, hotReload: true,
        doc: "What happens to a message that is malformed or breaks the schema.")
    static let integerKeys = Field(
        "integer_keys", .bool, default: true, hotReload: true,
        doc: "For CBOR: whether a key such as \"-2\" is encoded as an integer, as in SenML, or as text.")
    static let description = Field("description", .string, default: "", hotReload: true, doc: "A note for people.")

    static let all = FieldSet("payloads", [topics, format, schema, message, onInvalid, integerKeys, description])
}

/// An entry of `schema_validation.validations`. [EMQX schema_validation]
enum ValidationFields {
    enum FailureAction: String, Sendable, CaseIterable {
        case drop, disconnect, ignore

        var action: PayloadDeclaration.InvalidAction {
            switch self {
            case .drop: .reject
            case .disconnect: .disconnect
            case .ignore: .pass
            }
        }
    }

    static let name = Field("name", .nonEmptyString, .required, hotReload: true, doc: "Unique among the validations.")
    static let enable = Field("enable", .bool, default: true, hotReload: true, doc: "Whether it is enabled.")
    static let tags = Field("tags", .list(.string), default: [], hotReload: true, doc: "Notes for people.")
    static let strategy = Field(
        "strategy", FieldType<PayloadValidation.Strategy>.choice, .required, hotReload: true,
        doc: "Whether all checks must pass, or one.")
    static let failureAction = Field(
        "failure_action", FieldType<FailureAction>.choice, .required, hotReload: true,
        doc: "What happens to a message that fails.")
    static let checks = Field(
        "checks",
        FieldType<[ConfigValues]>.list(.object(CheckFields.all)).limited("1 to 64 checks") {
            (1...64).contains($0.count)
        }, .required, hotReload: true, doc: "Run in this order.")
    private static let logFailure = IgnoredField(
        "log_failure", because: "failures are counted, and raise the event schema_validation_failed")

    static let all = FieldSet(
        "validations",
        [
            name, enable, PayloadFields.description, tags, PayloadFields.topics, strategy, failureAction, logFailure,
            checks,
        ])
}

/// An entry of a validation's `checks`.
enum CheckFields {
    enum Kind: String, Sendable, CaseIterable { case sql, json, protobuf }

    static let type = Field(
        "type", FieldType<Kind>.choice.refusingOtherCodecs(), .required, hotReload: true, doc: "The kind of check.")
    static let sql = Field(
        "sql", .nonEmptyString, hotReload: true, doc: "For sql: a SELECT without FROM. It passes if it selects a row.")
    static let schema = Field(
        "schema", .nonEmptyString, hotReload: true, doc: "For json and protobuf: a schema's name.")
    static let messageType = Field(
        "message_type", .nonEmptyString, hotReload: true, doc: "For protobuf: the message of the schema.")

    static let all = FieldSet("checks", [type, sql, schema, messageType]) { values, context in
        let kind = values[type]
        let needed = kind == .sql ? sql : schema
        if !values.isSet(needed) {
            context.report(values.node.problem(.missingKey, "a \(kind) check needs the key \"\(needed.name)\""))
        }
        for field in [sql, schema, messageType] where values.isSet(field) && field.name != needed.name {
            if kind == .protobuf, field.name == messageType.name { continue }
            context.report(
                values.problem(.conflict, "a \(kind) check has no \"\(field.name)\"", hint: "remove it", at: field))
        }
    }
}

extension FieldType {
    /// The same type, which says of EMQX's other schema types that they are not supported.
    func refusingOtherCodecs() -> FieldType {
        let (read, expectation) = (read, expectation)
        return FieldType(expectation, show: show) { node, context in
            guard let word = node.text?.lowercased(), ["avro", "external_http"].contains(word) else {
                return read(node, &context)
            }
            context.report(node.problem(.notSupported, "\(word) is not supported", hint: "use \(expectation)"))
            return nil
        }.shaped(shape)
    }
}
