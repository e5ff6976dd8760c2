package import ConfigSchema
import RuleEngine
import Topics

/// `reply` of an http action. [ADR-0049]
package enum ReplyFields {
    /// The member that a reply's templates have besides the row's, and its own members.
    package static let responseColumn = "response"
    package static let responseMembers: Set = ["status", "headers", "body", "error"]

    package static let topic = Field(
        "topic", .nonEmptyString, doc: "Template; defaults to the message's Response Topic.")
    static let payload = Field(
        "payload", .any,
        doc: "A text template, or a mapping or list that becomes JSON; defaults to the response's body.")
    static let qos = Field("qos", .republishedQoS, default: .integer(1), doc: "Of the reply.")
    static let retain = Field(
        "retain", .republishedFlag, default: .boolean(false), doc: "A reply that reports an error is never retained.")
    static let properties = Field(
        "mqtt_properties", .map(.string), default: [], doc: "Templates, keyed by MQTT property name.")
    static let userProperties = Field(
        "user_properties", .string, default: "", doc: "A template that produces an object.")
    static let errors = Field(
        "errors", .bool, default: true, doc: "Whether failures are reported to the publisher too.")
    static let maxBytes = Field(
        "max_bytes", .byteSize(ByteSize(bytes: 1)...ByteSize.megabytes(8)), default: .kilobytes(256),
        doc: "Of the response's body and of the reply's payload.")
    static let allowTopics = Field(
        "allow_topics",
        .list(
            FieldType<String>.string.limited("a topic filter") { Array($0.utf8).withUnsafeBytes(TopicSyntax.isFilter) }),
        doc:
            "Filters for the topics of replies, which may have placeholders. They replace the authorization of Response Topics."
    )

    static let all = FieldSet(
        "reply", [topic, payload, qos, retain, properties, userProperties, errors, maxBytes, allowTopics]
    ) { values, context in
        RepublishCheck.check(properties: values[properties], &context)
        guard let name = values[topic] else { return }
        RepublishCheck.check(topic: name, at: topic, values, &context)
        if name.hasPrefix("${payload"), values[allowTopics] == nil {
            context.report(
                values.problem(
                    .conflict, "a publisher can choose this topic freely, and so make the broker publish anywhere",
                    severity: .warning, hint: "begin it with a fixed prefix, or set allow_topics", at: topic))
        }
    }

    /// `true` stands for an empty mapping.
    private static let type = FieldType<ConfigValues?>("true, false or a mapping", nested: all, show: { _ in "false" })
    {
        node, context in
        var mapping = node
        if node.kind != .mapping {
            guard let isEnabled = FieldType<Bool>.bool.read(node, &context) else { return nil }
            guard isEnabled else { return .some(nil) }
            mapping.content = .mapping([])
        }
        return all.read(mapping, &context).map { $0 }
    }.shaped(.anyOf([.boolean, .object(all)]))

    static let reply = Field<ConfigValues?>(
        "reply", type, default: nil, hotReload: true,
        doc: "Publishes the response, by default to the message's Response Topic."
    ).with(.plain)

    /// The reply of an action of any type; nil if it has none.
    package static func values(of action: SinkConfiguration, type: any SinkType) -> ConfigValues? {
        type is WebhookSinkType ? action.values[reply] : nil
    }

    /// The values that hold templates, by their keys.
    package static func templates(_ values: ConfigValues) -> [(name: String, node: YAMLNode)] {
        ([topic, payload, qos, retain, properties, userProperties, allowTopics] as [any ConfigField]).compactMap {
            field in
            values.node[field.name].map { (field.name, $0) }
        }
    }

    /// One response cannot answer the several publishers of a batch.
    static func check(action values: ConfigValues, _ context: inout ReadContext) {
        let size =
            values[DeliveryFields.batch][DeliveryFields.Batch.maximumMessages]
            ?? values[DeliveryFields.resource][DeliveryFields.Resource.batchSize] ?? 1
        guard values[reply] != nil, size > 1 else { return }
        context.report(
            values.problem(
                .conflict, "a reply needs one response for each row, but the action sends batches",
                hint: "set batch.max_messages to 1, or remove reply", at: reply))
    }
}
