package import ConfigSchema
import MQTTCodec
import Topics

/// `sources.mqtt.<name>`: a subscription at another broker. [EMQX mqtt source]
package struct MQTTSource: Sendable {
    package static let typeName = "mqtt"

    package let name: String
    package let connector: MQTTConnector
    package let isEnabled: Bool
    /// The column `server`.
    package let server: String
    /// As it is subscribed to.
    package let filter: String
    /// What is legal but probably not meant.
    package private(set) var warnings: [ConfigProblem] = []
    let options: SubscriptionOptions
    let fixedClientID: String?
    /// Where ``fixedClientID`` is written.
    package let clientIDNode: YAMLNode?

    package init(name: String, _ values: ConfigValues, connector: ConfigValues) {
        let parameters = values[Self.parameters]
        self.name = name
        self.connector = MQTTConnector(connector)
        isEnabled = values[DeliveryFields.enable] && connector[DeliveryFields.enable]
        server = connector[MQTTConnector.server].address
        filter = parameters[Self.topic]
        clientIDNode = values.node(MQTTConnector.clientID)
        fixedClientID = values[MQTTConnector.clientID]
        options = SubscriptionOptions(
            qos: parameters[Self.qos] == 0 ? .atMostOnce : .atLeastOnce,
            noLocal: parameters[Self.noLocal] && !filter.hasPrefix("$share/"), retainAsPublished: true,
            retainHandling: .ifNew)
        if values.node(MQTTConnector.clientID)?.uninterpolated?.contains("${node:") == true {
            warnings.append(
                values.problem(
                    .conflict,
                    "with a client id per node, a failover starts a new session and loses the queued messages",
                    severity: .warning, hint: "give all nodes the same one", at: MQTTConnector.clientID))
        }
        if parameters[Self.qos] == 2 {
            warnings.append(
                parameters.problem(
                    .notSupported, "a source subscribes at QoS 1 at most", severity: .warning, hint: "use 1",
                    at: Self.qos))
        }
    }

    package var id: String { "\(Self.typeName):\(name)" }

    /// Equal for sources that continue one session at the other broker.
    package var session: String { fixedClientID.map { "\(connector.broker) \($0)" } ?? id }

    /// The filter without the prefix of a shared subscription.
    package var topics: String { filter.replacing(/^(?:\$share\/[^\/]+|\$queue)\//, with: "") }

    private static let topic = Field(
        "topic",
        FieldType.nonEmptyString.limited("a topic filter") { text in
            Array(text.utf8).withUnsafeBytes { TopicSyntax.isFilter($0) && UTF8Text.isValid($0) }
        }, .required, hotReload: true, doc: "The topic filter on the remote broker.")
    private static let qos = Field("qos", .int(0...2), default: 1, hotReload: true, doc: "0 or 1.")
    private static let noLocal = Field("no_local", .bool, default: false, hotReload: true, doc: "MQTT 5 No Local.")
    private static let parameters = Field(
        group: "parameters", FieldSet("parameters", [topic, qos, noLocal]), hotReload: true, doc: "The subscription.")

    package static let fields = FieldSet(
        "sources.mqtt",
        [
            DeliveryFields.connector, DeliveryFields.enable, parameters, MQTTConnector.clientID,
            DeliveryFields.description,
            DeliveryFields.tags, DeliveryFields.createdAt, DeliveryFields.modifiedAt,
            IgnoredField("resource_opts", because: "a source has no buffer"),
        ])
}
