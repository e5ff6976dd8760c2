import ConfigSchema
import Dispatcher
import MQTTClient
import RowQueue
import Topics

/// `actions.mqtt`. [EMQX mqtt action]
struct MQTTSinkType: SinkType {
    private typealias Fields = MQTTActionFields

    let name = "mqtt"
    let label = SinkLabel("MQTT", "Publishes each row to another broker.")
    var connectorFields: FieldSet? { MQTTConnector.fields }
    var actionFields: FieldSet { Fields.all }
    let probeParameters: [String: String]? = ["topic": "probe"]

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] {
        let parameters = action.values[Fields.parameters]
        return [
            parameters.node(Fields.topic), parameters.node(Fields.qos), parameters.node(Fields.retain),
            parameters.node(Fields.payload), action.values.node(DeliveryFields.orderKey),
        ]
    }

    func expectedJSON(_ action: SinkConfiguration) -> ExpectedJSON? {
        ExpectedJSON(guessing: action.values[Fields.parameters].node(Fields.payload))
    }

    func destination(_ action: SinkConfiguration) -> String {
        [action.requiredConnector.node(MQTTConnector.server), action.values[Fields.parameters].node(Fields.topic)]
            .written
    }

    func credentials(_ action: SinkConfiguration) -> String {
        [action.requiredConnector.node(MQTTConnector.username)].written
    }

    func maskedURL(_ action: SinkConfiguration) -> String? {
        "\(MQTTConnector.shownURL(action.requiredConnector))/\(action.values[Fields.parameters].shown(Fields.topic))"
    }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        let parameters = action.values[Fields.parameters]
        let payload = parameters[Fields.payload].map { $0.text ?? $0.json } ?? "${.}"
        return (
            MQTTConnector.shownURL(action.requiredConnector),
            [("topic", parameters[Fields.topic]), ("payload", payload)]
        )
    }

    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        let connector = MQTTConnector(action.requiredConnector)
        let renderer = try MQTTRenderer(
            action.values[Fields.parameters], origin: MQTTConnector.shownURL(action.requiredConnector),
            hasProperties: connector.firstVersion == .v5, RecordTemplates(action, password: connector.password))
        let publication = MQTTPublication(action, of: self)
        // A probe must not take over the session of a running action or source.
        let fixedID = environment.mqttSessions == nil ? nil : publication?.clientID?.text
        let replicates = publication?.replicates == true && environment.hasStore
        var definition = SinkDefinition(
            action, environment, type: name, renderer: renderer, origin: connector.endpoint.url,
            connectTimeout: connector.connectTimeout, limitsRateOfRows: true
        ) { [name = action.name] poller, timeouts, _ throws(SinkFailure) in
            let action = MQTTPublisher.Action(
                name: name, connector, fixedID: fixedID, connectTimeout: timeouts.connect,
                hasOneTopic: renderer.hasOneTopic, replicates: replicates, runtime: environment.runtime)
            return try MQTTWriter(poller) {
                MQTTPublisher(action, sessions: environment.mqttSessions as? MQTTSessions, $0)
            }
        }
        definition.clientCertificateFile = connector.clientCertificateFile
        definition.check = { () throws(SinkFailure) in try connector.check() }
        return definition
    }
}

enum MQTTActionFields {
    static let topic = Field(
        "topic",
        FieldType.nonEmptyString.limited("a topic without + and #, or a template") { text in
            Array(text.replacing(/\$\{[^}]*\}/, with: "x").utf8).withUnsafeBytes { TopicSyntax.isName($0) }
        }, .required, hotReload: true, doc: "Template."
    ).with(.plain)
    static let qos = Field(
        "qos", wordOrTemplate("0, 1, 2 or a template", ["0", "1", "2"]), default: "1", hotReload: true,
        doc: "0, 1, 2 or a template; a missing value is 1."
    ).with(.plain, .prominent)
    static let retain = Field(
        "retain", wordOrTemplate("true, false or a template", ["true", "false"]), default: "false", hotReload: true,
        doc: "true, false or a template; a missing value is false."
    ).with(.plain, .prominent)
    static let payload = Field(
        "payload", .any, hotReload: true,
        doc: "A text template, or a mapping or list that becomes JSON; defaults to the whole row."
    ).with(.prominent)
    static let parameters = Field(
        group: "parameters", FieldSet("parameters", [topic, qos, retain, payload]), hotReload: true, doc: "The message."
    )
    static let all = ServerFields.action("mqtt", [parameters, MQTTConnector.clientID])

    private static func wordOrTemplate(_ expectation: String, _ words: [String]) -> FieldType<String> {
        .scalar(expectation) { text, _ in words.contains(text) || text.contains("${") ? text : nil }
    }
}
