import ConfigSchema
import Dispatcher
import PostgreSQL
import RowQueue

/// `actions.pgsql` and `connectors.pgsql`. [EMQX pgsql action]
struct PostgreSQLSinkType: SinkType {
    private typealias Fields = PostgreSQLFields

    let name = "pgsql"
    let aliases = ["timescale"]
    let label = SinkLabel("PostgreSQL", "Runs an SQL statement for each row, in PostgreSQL or TimescaleDB.")
    var connectorFields: FieldSet? { Fields.connector }
    var actionFields: FieldSet { Fields.action }
    let probeParameters: [String: String]? = ["sql": "SELECT 1"]

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] {
        [action.values[Fields.parameters].node(Fields.sql), action.values.node(DeliveryFields.orderKey)]
    }

    func problems(_ action: SinkConfiguration) -> [ConfigProblem] {
        SQLMistake.problems(in: action.values[Fields.parameters].node(Fields.sql)) { () throws(SQLMistake) in
            let statement = try SQLTemplate(sql(action), syntax: action.syntax)
            return .timeOfWriting(
                at: statement.tokens.insertedTime, of: sql(action), parameters: statement.parameters,
                hint:
                    "use the message's time, to_timestamp(${timestamp}::bigint / 1000.0), or statement_timestamp() if "
                    + "the time of writing is intended")
        }
    }

    func fileProblems(_ action: SinkConfiguration) -> [ConfigProblem] {
        let tls = ClientTLSSettings(connector: action.requiredConnector)
        guard tls.isEnabled, let file = tls.keyFile, PostgreSQLServer.isTooOpen(keyFile: file) else { return [] }
        return [
            action.requiredConnector[ConnectorFields.tls].problem(
                .badValue, "PostgreSQL's client refuses a key file that other users can access", severity: .warning,
                hint: "give it the mode 0600, or 0640 if root owns it", at: ConnectorFields.TLS.key)
        ]
    }

    /// With the table, so that the queue follows an edit of the columns.
    func destination(_ action: SinkConfiguration) -> String {
        let table = sql(action).firstMatch(of: #/(?i)\b(?:into|update|from|call)\s+([^\s(]+)/#)?.1 ?? ""
        return [action.requiredConnector.node(Fields.server), action.requiredConnector.node(Fields.database)].written
            + table
    }

    func credentials(_ action: SinkConfiguration) -> String { [action.requiredConnector.node(Fields.username)].written }

    func maskedURL(_ action: SinkConfiguration) -> String? {
        let connector = action.requiredConnector
        let list = connector.node(Fields.server).flatMap { TemplateMask.masked($0, key: Fields.server.name).items }
        let hosts = list?.compactMap(\.text).joined(separator: ",") ?? connector.shown(Fields.server)
        return "postgresql://\(hosts)/\(connector.shown(Fields.database))"
    }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        (maskedURL(action) ?? "", [("sql", sql(action))])
    }

    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        let connector = action.requiredConnector
        let server = PostgreSQLServer(
            hosts: connector[Fields.server], database: connector[Fields.database], username: connector[Fields.username],
            password: connector[Fields.password], tls: ClientTLSSettings(connector: connector))
        let statement: SQLTemplate
        do { statement = try SQLTemplate(sql(action), syntax: action.syntax) } catch {
            throw SinkFailure(error.message)
        }
        let renderer = try SQLRenderer(
            sql: statement.sql, statement.parameters.map { SQLRenderer.Source(text: $0) }, marking: .strings,
            url: maskedURL(action) ?? "", RecordTemplates(action, password: server.password))
        let hosts = server.hosts.map(\.description).joined(separator: ",")
        var definition = SinkDefinition(
            action, environment, type: name, renderer: renderer,
            origin: "postgresql://\(hosts)/\(server.database)",
            connectTimeout: connector[Fields.connectTimeout]
        ) { poller, timeouts, logger in
            PostgreSQLWriter(server, statement, timeouts, poller, logger)
        }
        SQLFields.configure(&definition.worker, for: action)
        return definition
    }

    private func sql(_ action: SinkConfiguration) -> String { action.values[Fields.parameters][Fields.sql] }
}

private enum PostgreSQLFields {
    static let server = Field(
        "server", PostgreSQLServer.hostsType, .required, hotReload: true, doc: PostgreSQLServer.hostsDoc
    ).with(.plain, .destination)
    static let database = Field("database", .nonEmptyString, .required, hotReload: true, doc: "The database's name.")
        .with(.plain)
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
            values, authority: values[server], isSecure: ClientTLSSettings(connector: values).isEnabled,
            &context)
    }

    static let sql = Field(
        "sql", .nonEmptyString, .required, hotReload: true, doc: "One statement; placeholders become its parameters."
    ).with(.plain, .multiline)
    static let parameters = Field(
        group: "parameters", FieldSet("parameters", [sql]), hotReload: true, doc: "The statement.")
    static let action = ServerFields.action("pgsql", [parameters, SQLFields.allowUnaffected])
}
