package import ConfigSchema

/// Where a database is, and how to log in to it. [EMQX postgresql]
package struct PostgreSQLServer: Sendable {
    package let host: String
    package let port: Int
    package let database: String
    package let username: String
    package let password: SecretString?
    package var tls: ClientTLSSettings
    /// False behind a pooler in transaction mode, where a connection has no state of its own.
    package let preparesStatements: Bool

    private static let defaultPort = 5432

    package init(_ keys: KeySection) {
        let address = FieldType.nonEmptyString.limited("a host, or host:port") { Self.address($0) != nil }
        let server = keys.declare("server", address, .required, doc: "The host, and the port unless it is 5432.")
        host = Self.address(server)?.host ?? ""
        port = Self.address(server)?.port ?? Self.defaultPort
        database = keys.declare("database", .nonEmptyString, .required, doc: "The database's name.")
        username = keys.declare("username", .nonEmptyString, .required, doc: "The role to log in as.")
        password = keys.declare("password", .secret, doc: "The role's password.")
        tls = ClientTLSSettings(keys.group("ssl", doc: "TLS to the server."), isOptional: true)
        preparesStatements = !keys.declare(
            "disable_prepared_statements", .bool, default: false,
            doc: "For PgBouncer in transaction mode: the statement is sent with each query.")
        keys.accept(IgnoredField("auto_reconnect", because: "connections are always reopened"))
    }

    /// `db`, `db:5433` or `[::1]:5433`. A comma would make a list of hosts in libpq.
    private static func address(_ text: String) -> (host: String, port: Int)? {
        guard !text.contains(where: { $0 == "," || $0 == "/" || $0 == "@" || $0.isWhitespace }) else { return nil }
        let hasPort = text.contains(":") && !text.hasSuffix("]")
        guard !text.hasPrefix(":"), let address = BindAddress(hasPort ? text : "\(text):\(defaultPort)"),
            address.path == nil, address.port != 0
        else { return nil }
        return (address.host, address.port)
    }

    /// libpq's keywords. They name no file of the user's home, which libpq would otherwise read.
    var connectionOptions: [(name: String, value: String)] {
        let noFile = "/nonexistent"
        let verifies = tls.isEnabled && tls.verifies
        return [
            ("host", host), ("port", "\(port)"), ("dbname", database), ("user", username),
            ("password", password?.revealed ?? ""), ("passfile", noFile), ("application_name", "sluice"),
            ("client_encoding", "UTF8"), ("gssencmode", "disable"),
            ("sslmode", verifies ? "verify-full" : tls.isEnabled ? "require" : "disable"),
            ("sslrootcert", verifies ? tls.caCertificateFile ?? "/etc/ssl/certs/ca-certificates.crt" : noFile),
            ("sslcert", tls.certificateFile ?? noFile), ("sslkey", tls.keyFile ?? noFile),
            // An encrypted key must fail instead of asking on the terminal.
            ("sslpassword", "none"),
        ]
    }
}
