import Buffers
import ConfigSchema
import MQTTCodec
import Topics

/// The `will` of an MQTT connector.
enum MQTTWillFields {
    private static let topic = Field(
        "topic",
        FieldType.nonEmptyString.limited("a topic without + and #") { text in
            Array(text.utf8).withUnsafeBytes { $0.count <= 65_535 && TopicSyntax.isName($0) && UTF8Text.isValid($0) }
        }, .required, doc: "The topic on the remote broker."
    ).with(.plain)
    private static let payload = Field("payload", payloadType, doc: "A text, or a mapping or list that becomes JSON.")
    private static let qos = Field("qos", .int(0...2), default: 1, doc: "0, 1 or 2.")
    private static let retain = Field("retain", .bool, default: false, doc: "Whether the broker retains it.")
    private static let online = Field(
        "online_payload", payloadType,
        doc: "Published to the topic at each connection. With it, a graceful stop publishes the will too.")

    private static let fields = FieldSet("will", [topic, payload, qos, retain, online]) { values, context in
        for field in [topic, payload, online] as [any ConfigField]
        where values.node(field)?.json.hasSubstring("${") == true {
            context.report(
                values.problem(
                    .badValue, "a will has no row, so a placeholder in \(field.name) is sent as it is written",
                    severity: .warning, hint: "use ${node:name} or ${env:NAME}", at: field))
        }
    }
    static let will = Field(
        "will", .object(fields), hotReload: true,
        doc: "The message that the remote broker publishes when the connection is lost.")

    static func message(_ connector: ConfigValues) -> WillMessage? {
        connector[will].map {
            WillMessage(
                topic: $0[topic], payload: $0[payload].map(bytes) ?? [],
                qos: QoS(rawValue: UInt8($0[qos])) ?? .atLeastOnce, retain: $0[retain])
        }
    }

    static func onlinePayload(_ connector: ConfigValues) -> [UInt8]? { connector[will]?[online].map(bytes) }

    private static var payloadType: FieldType<YAMLNode> {
        FieldType.any.limited("at most 65535 bytes") { bytes($0).count <= 65_535 }
    }

    private static func bytes(_ node: YAMLNode) -> [UInt8] { Array((node.text ?? node.json).utf8) }
}
