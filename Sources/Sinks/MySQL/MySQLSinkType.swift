import ConfigSchema
import Dispatcher
import MySQL
import RowQueue

/// `actions.mysql` and `connectors.mysql`. [EMQX mysql action]
struct MySQLSinkType: SinkType {
    private typealias Fields = MySQLFields

    let name = "mysql"
    let label = SinkLabel("MySQL", "Runs an SQL statement for each row, in MySQL or MariaDB.")
    let placeholderNames = TemplateSyntax.Names.wide
    var connectorFields: FieldSet? { Fields.connector }
    var actionFields: FieldSet { Fields.action }
    let probeParameters: [String: String]? = ["sql": "SELECT 1"]

    func templateNodes(_ action: SinkConfiguration) -> [YAMLNode?] {
        [sqlNode(action), action.values.node(DeliveryFields.orderKey)]
    }

    func problems(_ action: SinkConfiguration) -> [ConfigProblem] {
        SQLMistake.problems(in: sqlNode(action)) { () throws(SQLMistake) in
            let statement = try statement(action)
            return .timeOfWriting(
                at: statement.shape.insertedTime, of: sql(action), parameters: statement.parameters.map(\.text),
                hint:
                    "use the message's time, FROM_UNIXTIME(${timestamp} / 1000); if the time of writing is intended, use "
                    + "the default of a column that is in no unique key")
        }
    }

    /// With the table, so that the queue follows an edit of the columns.
    func destination(_ action: SinkConfiguration) -> String {
        let place = [Fields.server, Fields.database].map { action.requiredConnector.node($0) }.written
        let procedure = sql(action).firstMatch(of: #/(?i)\bcall\s+([^\s(]+)/#).map { String($0.1) }
        let table = (try? statement(action))?.shape.table.map { "\($0.database ?? "").\($0.name)" }
        return place + (table ?? procedure ?? "")
    }

    func credentials(_ action: SinkConfiguration) -> String { [action.requiredConnector.node(Fields.username)].written }

    func maskedURL(_ action: SinkConfiguration) -> String? {
        "mysql://\(action.requiredConnector.shown(Fields.server))/\(action.requiredConnector.shown(Fields.database))"
    }

    func explanation(_ action: SinkConfiguration) -> (target: String, templates: [(name: String, text: String)]) {
        (maskedURL(action) ?? "", [("sql", sql(action))])
    }

    func definition(_ action: SinkConfiguration, _ environment: SinkEnvironment) throws(SinkFailure) -> SinkDefinition {
        let connector = action.requiredConnector
        var server = MySQLServer(
            address: connector[Fields.server], database: connector[Fields.database],
            username: connector[Fields.username], password: connector[Fields.password],
            tls: ClientTLSSettings(connector: connector))
        let statement: MySQLTemplate
        do { statement = try self.statement(action) } catch { throw SinkFailure(error.message) }
        // Otherwise a skipped duplicate would count like a new row.
        server.countsUnchangedRows = statement.shape.upsert == nil
        let isStrict = action.values[Fields.parameters][Fields.strict]
        let renderer = try SQLRenderer(
            sql: statement.sql, statement.parameters, marking: .allText, url: maskedURL(action) ?? "",
            RecordTemplates(action, password: server.password))
        var definition = SinkDefinition(
            action, environment, type: name, renderer: renderer, origin: "mysql://\(server.address)/\(server.database)",
            connectTimeout: connector[Fields.connectTimeout]
        ) { [server] poller, timeouts, _ in MySQLWriter(server, statement, isStrict: isStrict, timeouts, poller) }
        SQLFields.configure(&definition.worker, for: action)
        return definition
    }

    private func sql(_ action: SinkConfiguration) -> String { action.values[Fields.parameters][Fields.sql] }
    private func sqlNode(_ action: SinkConfiguration) -> YAMLNode? { action.values[Fields.parameters].node(Fields.sql) }

    private func statement(_ action: SinkConfiguration) throws(SQLMistake) -> MySQLTemplate {
        try MySQLTemplate(sql(action), syntax: action.syntax)
    }
}

private enum MySQLFields {
    static let server = Field(
        "server", MySQLServer.addressType, .required, hotReload: true, doc: MySQLServer.addressDoc
    ).with(.plain, .destination)
    static let database = Field("database", .nonEmptyString, .required, hotReload: true, doc: "The database's name.")
        .with(.plain)
    static let username = Field(
        "username", .nonEmptyString, default: "root", hotReload: true, doc: "The user to log in as."
    ).with(.prominent)
    static let password = Field("password", .secret, hotReload: true, doc: "The user's password.")
    static let connectTimeout = ConnectorFields.connectTimeout(default: 15)

    static let connector = FieldSet(
        "connectors.mysql",
        [
            server, database, username, password, connectTimeout, ServerFields.poolSize,
            IgnoredField("auto_reconnect", because: "connections are always reopened"),
        ] + ConnectorFields.common
    ) { values, context in
        let isSecure = ClientTLSSettings(connector: values).isEnabled
        ConnectorFields.checkTLS(values, authority: values[server], isSecure: isSecure, &context)
    }

    static let sql = Field(
        "sql", .nonEmptyString,
        default: "insert into t_mqtt_msg(msgid, topic, qos, payload, arrived) "
            + "values (${id}, ${topic}, ${qos}, ${payload}, FROM_UNIXTIME(${timestamp}/1000))", hotReload: true,
        doc: "One statement; placeholders become its parameters."
    ).with(.plain, .prominent, .multiline)
    static let strict = Field(
        "strict", .bool, default: true, hotReload: true,
        doc: "Refuses a row that the server would change to fit. Otherwise the server's sql_mode applies.")
    /// Differs from EMQX, which by default stores the word `undefined`.
    private static let undefinedAsNull = Field(
        "undefined_vars_as_null", .bool, default: true, noEffect: "a missing value is always NULL",
        doc: "Accepted for EMQX compatibility.")
    static let parameters = Field(
        group: "parameters", FieldSet("parameters", [sql, strict, undefinedAsNull]), hotReload: true,
        doc: "The statement.")
    static let action = ServerFields.action("mysql", [parameters, SQLFields.allowUnaffected])
}
