import CPostgreSQL
package import ConfigSchema

/// Where a database is, and how to log in to it. [EMQX postgresql]
package struct PostgreSQLServer: Sendable {
    package let host: String
    package let port: Int
    package let database: String
    package let username: String
    package let password: SecretString?
    package var tls: ClientTLSSettings

    package static let defaultPort = 5432

    package init(
        _ address: ServerAddress, database: String, username: String, password: SecretString?, tls: ClientTLSSettings
    ) {
        (host, port) = (address.host, address.port)
        (self.database, self.username, self.password, self.tls) = (database, username, password, tls)
    }

    package init(_ keys: KeySection) {
        let address = FieldType.nonEmptyString.limited("a host, or host:port") { Self.address($0) != nil }
        let server = keys.declare("server", address, .required, doc: "The host, and the port unless it is 5432.")
        host = Self.address(server)?.host ?? ""
        port = Self.address(server)?.port ?? Self.defaultPort
        database = keys.declare("database", .nonEmptyString, .required, doc: "The database's name.")
        username = keys.declare("username", .nonEmptyString, .required, doc: "The role to log in as.")
        password = keys.declare("password", .secret, doc: "The role's password.")
        tls = ClientTLSSettings(keys.group("ssl", doc: "TLS settings for the server."), isOptional: true)
        keys.accept(IgnoredField("disable_prepared_statements", because: "no statement outlives its transaction"))
        keys.accept(IgnoredField("auto_reconnect", because: "connections are always reopened"))
    }

    /// Whether a connection to one can stand for a connection to the other.
    package func connects(like other: PostgreSQLServer) -> Bool {
        connectionOptions.elementsEqual(other.connectionOptions, by: ==)
    }

    private static func address(_ text: String) -> ServerAddress? { ServerAddress(text, defaultPort: defaultPort) }

    /// Begins a connection, which `PQconnectPoll` continues. It blocks for the look-up of the host's name.
    func startConnection() throws(PostgreSQLError) -> OpaquePointer {
        let options = connectionOptions
        let started = withCStrings(options.map { Array($0.name.utf8) }) { names in
            withCStrings(options.map { Array($0.value.utf8) }) { PQconnectStartParams(names, $0, 0) }
        }
        guard let started else { throw PostgreSQLError(.connection, "out of memory for a connection") }
        // libpq would write the server's notices to standard error.
        PQsetNoticeProcessor(started, { _, _ in }, nil)
        return started
    }

    /// libpq's keywords. They name no file of the user's home, which libpq would otherwise read.
    private var connectionOptions: [(name: String, value: String)] {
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
