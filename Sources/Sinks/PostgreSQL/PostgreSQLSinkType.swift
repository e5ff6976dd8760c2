import ConfigSchema
import Dispatcher
import PostgreSQL
import RowQueue

/// `actions.pgsql` and `connectors.pgsql`. [EMQX pgsql action]
struct PostgreSQLSinkType: SinkType {
    private typealias Fields = PostgreSQLFields

    let name = "pgsql"
    let aliases = ["timescale"]
    var connectorFields: FieldSet? { Fields.connector }
    var actionFields: FieldSet { Fields.action }
    let probeParameters: [String: String]? = ["sql": "SELECT 1"]

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] {
        [action.values[Fields.parameters].node(Fields.sql), action.values.node(DeliveryFields.orderKey)]
    }

    func expectedJSON(_ action: SinkConfiguration) -> ExpectedJSON? { nil }

    func problems(_ action: SinkConfiguration) -> [ConfigProblem] {
        guard let node = action.values[Fields.parameters].node(Fields.sql) else { return [] }
        do throws(SQLTemplate.Mistake) { _ = try SQLTemplate(sql(action), extensions: action.extensions) } catch {
            let place = node.place(of: error.span)
            return [
                ConfigProblem(
                    .badValue, error.message, hint: error.hint, in: node.source, at: place.start, length: place.length)
            ]
        }
        return []
    }

    /// With the table, so that the queue follows an edit of the columns.
    func destination(_ action: SinkConfiguration) -> String {
        let table = sql(action).firstMatch(of: #/(?i)\b(?:into|update|from|call)\s+([^\s(]+)/#)?.1 ?? ""
        return [action.requiredConnector.node(Fields.server), action.requiredConnector.node(Fields.database)].written
            + table
    }

    func credentials(_ action: SinkConfiguration) -> String { [action.requiredConnector.node(Fields.username)].written }

    func maskedURL(_ action: SinkConfiguration) -> String? {
        "postgresql://\(action.requiredConnector.shown(Fields.server))/\(action.requiredConnector.shown(Fields.database))"
    }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        (maskedURL(action) ?? "", [("sql", sql(action))])
    }

    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        let connector = action.requiredConnector
        let server = PostgreSQLServer(
            connector[Fields.server], database: connector[Fields.database], username: connector[Fields.username],
            password: connector[Fields.password], tls: ClientTLSSettings(connector: connector))
        let renderer = try PostgreSQLRenderer(
            sql(action), url: maskedURL(action) ?? "", RecordTemplates(action, password: server.password))
        return SinkDefinition(
            action, environment, type: name, renderer: renderer,
            origin: "postgresql://\(connector[Fields.server])/\(server.database)",
            connectTimeout: connector[Fields.connectTimeout]
        ) { poller, timeouts in
            PostgreSQLWriter(server, sql: renderer.sql, timeout: timeouts.answer, poller)
        }
    }

    private func sql(_ action: SinkConfiguration) -> String { action.values[Fields.parameters][Fields.sql] }
}

private enum PostgreSQLFields {
    static let server = Field(
        "server", .serverAddress(defaultPort: PostgreSQLServer.defaultPort), .required, hotReload: true,
        doc: "The host, and the port unless it is 5432.")
    static let database = Field("database", .nonEmptyString, .required, hotReload: true, doc: "The database's name.")
    static let username = Field("username", .nonEmptyString, .required, hotReload: true, doc: "The role to log in as.")
    static let password = Field("password", .secret, hotReload: true, doc: "The role's password.")
    static let connectTimeout = ConnectorFields.connectTimeout(default: 15)

    static let connector = FieldSet(
        "connectors.pgsql",
        [
            server, database, username, password, connectTimeout, ServerFields.poolSize,
            IgnoredField("disable_prepared_statements", because: "no statement outlives its transaction"),
            IgnoredField("auto_reconnect", because: "connections are always reopened"),
        ] + ConnectorFields.common
    ) { values, context in
        ConnectorFields.checkTLS(
            values, authority: values[server].description, isSecure: ClientTLSSettings(connector: values).isEnabled,
            &context)
    }

    static let sql = Field(
        "sql", .nonEmptyString, .required, hotReload: true, doc: "One statement; placeholders become its parameters.")
    static let parameters = Field(
        group: "parameters", FieldSet("parameters", [sql]), hotReload: true, doc: "The statement.")
    static let action = ServerFields.action("pgsql", [parameters])
}
