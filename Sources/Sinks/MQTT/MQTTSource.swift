package import ConfigSchema
import MQTTCodec
import RowQueue
package import RuleEngine
import Topics

/// `sources.mqtt.<name>`: a subscription at another broker. [EMQX mqtt source]
package struct MQTTSource: MessageSource {
    package static let typeName = "mqtt"
    package static let title = "MQTT"
    package static let event = EventName.bridgeMessage

    package let name: String
    package let connector: MQTTConnector
    package let isEnabled: Bool
    /// The column `server`.
    package let server: String
    /// As it is subscribed to.
    package let filter: String
    package private(set) var warnings: [ConfigProblem] = []
    let options: SubscriptionOptions
    /// `no_local` is set, and the subscription is not a shared one.
    var asksForNoLocal: Bool { options.noLocal }
    package let node: YAMLNode
    package var fixedClientID: String? { clientIDNode?.text }
    /// Where ``fixedClientID`` is written.
    package let clientIDNode: YAMLNode?

    package init(name: String, _ values: ConfigValues, connector: ConfigValues) {
        let parameters = values[Self.parameters]
        self.name = name
        self.connector = MQTTConnector(connector)
        isEnabled = values[DeliveryFields.enable] && connector[DeliveryFields.enable]
        server = connector[MQTTConnector.server].address
        filter = parameters[Self.topic]
        node = values.node
        clientIDNode = MQTTConnector.clientIDNode(in: values) ?? MQTTConnector.clientIDNode(in: connector)
        options = SubscriptionOptions(
            qos: parameters[Self.qos] == 0 ? .atMostOnce : .atLeastOnce,
            noLocal: parameters[Self.noLocal] && !filter.hasPrefix("$share/"), retainAsPublished: true,
            retainHandling: .ifNew)
        if let clientIDNode, clientIDNode.uninterpolated?.contains("${node:") == true {
            warnings.append(
                clientIDNode.problem(
                    .conflict,
                    "with a client id per node, a failover starts a new session and loses the queued messages",
                    severity: .warning, hint: "give all nodes the same one"))
        }
        if parameters[Self.qos] == 2 {
            warnings.append(
                parameters.problem(
                    .notSupported, "a source subscribes at QoS 1 at most", severity: .warning, hint: "use 1",
                    at: Self.qos))
        }
    }

    package var clientCertificateFile: String? { connector.clientCertificateFile }

    /// Equal for sources that continue one session at the other broker.
    package var session: String { fixedClientID.map(connector.session(of:)) ?? id }

    /// Whether it does not get the messages of its own connection.
    package var isNoLocal: Bool { asksForNoLocal || connector.connect.isBridge }

    /// Tells its messages from those of other subscriptions of its connection. [MQTT5 §3.8.2.1.2]
    var subscriptionIdentifier: UInt32 { UInt32(stableHash(text: filter) % 0x0FFF_FFFF) + 1 }

    /// The filter without the prefix of a shared subscription.
    package var topics: String { Self.topics(of: filter) }

    static func topics(of filter: String) -> String { filter.replacing(/^(?:\$share\/[^\/]+|\$queue)\//, with: "") }

    private static let topic = Field(
        "topic",
        FieldType.nonEmptyString.limited("a topic filter") { text in
            Array(text.utf8).withUnsafeBytes { TopicSyntax.isFilter($0) && UTF8Text.isValid($0) }
        }, .required, hotReload: true, doc: "The topic filter on the remote broker."
    ).with(.plain)
    private static let qos = Field(
        "qos", .int(0...2), default: 1, hotReload: true,
        doc: "The QoS of the subscription; 2 counts as 1, with a warning.")
    private static let noLocal = Field(
        "no_local", .bool, default: false, hotReload: true,
        doc: "Lets the connector's actions publish to the same topics without an echo.")
    private static let parameters = Field(
        group: "parameters", FieldSet("parameters", [topic, qos, noLocal]), hotReload: true, doc: "The subscription.")

    package static let fields = FieldSet(
        "sources.mqtt",
        [
            DeliveryFields.connector, DeliveryFields.enable, parameters, MQTTConnector.clientID,
            DeliveryFields.description,
            DeliveryFields.tags, DeliveryFields.createdAt, DeliveryFields.modifiedAt,
            IgnoredField("resource_opts", because: "a source has no buffer").with(.plain),
        ])
}
