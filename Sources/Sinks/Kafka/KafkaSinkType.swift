import Buffers
import ConfigSchema
import Dispatcher
import RowQueue

/// `actions.kafka_producer` and `connectors.kafka_producer`. [EMQX kafka action]
struct KafkaSinkType: SinkType {
    private typealias Connector = KafkaConnectorFields
    private typealias Action = KafkaActionFields

    let name = "kafka_producer"
    let aliases = ["kafka"]
    let label = SinkLabel("Kafka", "Produces a record for each row.")
    var connectorFields: FieldSet? { Connector.all }
    var actionFields: FieldSet { Action.all }
    let probeParameters: [String: String]? = ["topic": "probe"]

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] {
        let parameters = action.values[Action.parameters]
        let message = parameters[Action.message]
        // EMQX's files spell out the defaults, whose columns a rule need not select.
        let optional = [Action.key, Action.timestamp].map { message[$0] == $0.defaultText ? nil : message.node($0) }
        return optional + [
            parameters.node(Action.topic), message.node(Action.value), parameters.node(Action.headers),
            parameters.node(Action.extraHeaders), action.values.node(DeliveryFields.orderKey),
        ]
    }

    func expectedJSON(_ action: SinkConfiguration) -> ExpectedJSON? {
        ExpectedJSON(guessing: action.values[Action.parameters][Action.message].node(Action.value))
    }

    func destination(_ action: SinkConfiguration) -> String {
        [action.requiredConnector.node(Connector.hosts), action.values[Action.parameters].node(Action.topic)].written
    }

    func credentials(_ action: SinkConfiguration) -> String {
        [Connector.credentials(action.requiredConnector)?.node(Connector.username)].written
    }

    func maskedURL(_ action: SinkConfiguration) -> String? {
        "\(shownOrigin(action))/\(action.values[Action.parameters].shown(Action.topic))"
    }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        let parameters = action.values[Action.parameters]
        let message = parameters[Action.message]
        let value = message[Action.value].map { $0.text ?? $0.json } ?? "${.}"
        return (
            shownOrigin(action), [("topic", parameters[Action.topic]), ("key", message[Action.key]), ("value", value)]
        )
    }

    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        let (connector, parameters) = (action.requiredConnector, action.values[Action.parameters])
        let renderer = try KafkaRenderer(
            parameters, origin: shownOrigin(action),
            RecordTemplates(action, password: Connector.credentials(connector)?[Connector.password]))
        let settings = KafkaSettings(action, hasOneTopic: renderer.hasOneTopic)
        var definition = SinkDefinition(
            action, environment, type: name, renderer: renderer, origin: "kafka://\(settings.hosts)",
            connectTimeout: connector[Connector.connectTimeout]
        ) { poller, timeouts, _ in KafkaWriter(settings, poller, timeout: timeouts.answer) }
        definition.worker.stream = { row in
            stableHash(KafkaRecord(row.headers).key ?? Bytes(start: nil, count: 0), seed: stableHash(row.target))
        }
        return definition
    }

    private func shownOrigin(_ action: SinkConfiguration) -> String {
        let hosts = action.requiredConnector.node(Connector.hosts).map { TemplateMask.masked($0, key: "") }
        return "kafka://" + (hosts?.text ?? hosts?.items?.compactMap(\.text).joined(separator: ",") ?? "")
    }
}
