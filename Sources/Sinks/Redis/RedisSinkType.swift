import ConfigSchema
import Dispatcher
import Problems
import Redis
import RowQueue

/// `actions.redis` and `connectors.redis`. [EMQX redis action]
struct RedisSinkType: SinkType {
    private typealias Fields = RedisActionFields

    let name = "redis"
    let label = SinkLabel("Redis", "Runs a command for each row.")
    let placeholderNames = TemplateSyntax.Names.wide
    var connectorFields: FieldSet? { Fields.connector }
    var actionFields: FieldSet { Fields.action }
    let probeParameters: [String: String]? = ["command_template": "PING"]

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] {
        [commandNode(action), action.values.node(DeliveryFields.orderKey)]
    }

    func expectedJSON(_ action: SinkConfiguration) -> ExpectedJSON? {
        commandNode(action)?.items?.lazy.compactMap { ExpectedJSON(guessing: $0) }.first
    }

    func problems(_ action: SinkConfiguration) -> [ConfigProblem] {
        commandNode(action).map { CommandCheck(command(action), at: $0).problems } ?? []
    }

    /// With the first key, so that the queue follows an edit of the values.
    func destination(_ action: SinkConfiguration) -> String {
        let place = action.requiredConnector[Fields.server]
        let key = commandNode(action)?.items?.dropFirst(command(action).isScript ? 3 : 1).first
        return [hostsNode(action), place.node(RedisFields.sentinel), place.node(RedisFields.database), key].written
    }

    func credentials(_ action: SinkConfiguration) -> String {
        [action.requiredConnector[Fields.server].node(RedisFields.username)].written
    }

    func maskedURL(_ action: SinkConfiguration) -> String? {
        let place = action.requiredConnector[Fields.server]
        let hosts = hostsNode(action).map { TemplateMask.masked($0, key: "server") }
        let shown = hosts?.text ?? hosts?.items?.compactMap(\.text).joined(separator: ",") ?? ""
        let primary = place.isSet(RedisFields.sentinel) ? place.shown(RedisFields.sentinel) : nil
        return Self.url(shown, primary, database: place[RedisFields.database])
    }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        (maskedURL(action) ?? "", [("command_template", commandNode(action)?.json ?? "")])
    }

    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        let connector = action.requiredConnector
        let server = RedisServer(connector[Fields.server], tls: ClientTLSSettings(connector: connector))
        let renderer = try RedisRenderer(
            command(action), url: maskedURL(action) ?? "",
            RecordTemplates(action, password: connector[Fields.server][RedisFields.password]))
        let keepsOrder = action.values[DeliveryFields.order] != .none
        let waits = server.primaryName != nil && action.values[Fields.waitsForReplicas]
        let id = "\(name):\(action.name)"
        let hosts = server.hosts.map(\.description).joined(separator: ",")
        var definition = SinkDefinition(
            action, environment, type: name, renderer: renderer,
            origin: Self.url(hosts, server.primaryName, database: server.database),
            connectTimeout: connector[Fields.connectTimeout]
        ) { [setAlarm = environment.setAlarm] poller, timeouts, logger in
            // Each answer to WAIT is progress for the transfer.
            let timeout = min(1000, max(1, Int64(timeouts.answer / 3 / .milliseconds(1))))
            let alarm = Alarms.actions.redisReplication
            let report = { (cause: String?) in
                setAlarm(alarm.id(of: id), cause.map { alarm((action: id, cause: $0)) })
            }
            let replicaWait = waits ? ReplicaWait(timeout: timeout, setAlarm: report) : nil
            return RedisWriter(server, renderer, keepsOrder: keepsOrder, replicaWait, timeouts, poller, logger)
        }
        definition.worker.reportsUnaffectedRows = !action.values[SQLFields.allowUnaffected]
        // The rows for a forbidden key hold up no others.
        if renderer.command.hasOneKey, !renderer.command.hasLiteralKeys {
            definition.worker.stream = { row in
                var fields = RecordFields(row.headers)
                return fields.next().map { stableHash($0) } ?? 0
            }
        } else if !keepsOrder {
            definition.worker.stream = { $0.id.low }
        }
        return definition
    }

    private static func url(_ hosts: String, _ primaryName: String?, database: Int) -> String {
        primaryName.map { "redis-sentinel://\(hosts)/\($0)/\(database)" } ?? "redis://\(hosts)/\(database)"
    }

    private func hostsNode(_ action: SinkConfiguration) -> YAMLNode? {
        let place = action.requiredConnector[Fields.server]
        return place.node(RedisFields.server) ?? place.node(RedisFields.servers)
    }

    private func commandNode(_ action: SinkConfiguration) -> YAMLNode? {
        action.values[Fields.parameters].node(Fields.command)
    }

    private func command(_ action: SinkConfiguration) -> CommandTemplate {
        CommandTemplate(action.values[Fields.parameters][Fields.command], syntax: action.syntax)
    }
}

private enum RedisActionFields {
    static let server = Field(
        group: "parameters",
        FieldSet("parameters", RedisFields.all + [ServerFields.poolSize], check: RedisFields.check),
        hotReload: true, doc: "The server and the login.")
    static let connectTimeout = ConnectorFields.connectTimeout(default: 15)
    static let connector = FieldSet("connectors.redis", [server, connectTimeout] + ConnectorFields.common) {
        values, context in
        ConnectorFields.checkTLS(
            values, authority: values[server][RedisFields.server] ?? "",
            isSecure: ClientTLSSettings(connector: values).isEnabled, &context)
    }

    static let command = Field(
        "command_template",
        FieldType<[String]>.list(.string).limited("a command and its arguments") { !$0.isEmpty }, .required,
        hotReload: true, doc: "The command and its arguments. Each item is a template for one argument."
    ).with(.plain, .multiline)
    static let parameters = Field(
        group: "parameters",
        FieldSet("parameters", [command, IgnoredField("redis_type", because: "the connector's applies")]),
        hotReload: true, doc: "The command.")
    static let waitsForReplicas = Field(
        "wait_for_replicas", .bool, default: true, hotReload: true,
        doc: "With Sentinel, a row is delivered only when the working replicas have it.")
    static let action = ServerFields.action("redis", [parameters, waitsForReplicas, SQLFields.allowUnaffected])
}
