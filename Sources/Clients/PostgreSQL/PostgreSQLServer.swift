import Buffers
import CPostgreSQL
package import ConfigSchema
import Glibc

/// Where a database is, and how to log in to it. [EMQX postgresql]
package struct PostgreSQLServer: Sendable {
    /// One server, or those of which one is the primary.
    package let hosts: [ServerAddress]
    package let database: String
    package let username: String
    package let password: SecretString?
    package var tls: ClientTLSSettings
    /// Shared by the copies of this value.
    let lastAddress = PostgreSQLDialer.LastAddress()

    package static let hostsDoc = "The host, and the port unless it is 5432. Of several, the writable one is used."

    package static var hostsType: FieldType<String> { .hosts("a host or host:port, or several", defaultPort: 5432) }

    /// - Parameter hosts: a value of ``hostsType``.
    package init(hosts: String, database: String, username: String, password: SecretString?, tls: ClientTLSSettings) {
        self.hosts = Self.hosts(hosts) ?? []
        self.database = database
        self.username = username
        self.password = password
        self.tls = tls
    }

    package init(_ keys: KeySection) {
        hosts =
            Self.hosts(keys.declare("server", Self.hostsType.with(.destination), .required, doc: Self.hostsDoc)) ?? []
        database = keys.declare("database", .nonEmptyString, .required, doc: "The database's name.")
        username = keys.declare("username", .nonEmptyString, .required, doc: "The role to log in as.")
        password = keys.declare("password", .secret, doc: "The role's password.")
        tls = ClientTLSSettings(keys.group("ssl", doc: "TLS settings for the server."))
        keys.accept(IgnoredField("disable_prepared_statements", because: "no statement outlives its transaction"))
        keys.accept(IgnoredField("auto_reconnect", because: "connections are always reopened"))
    }

    /// Whether a connection to one can stand for a connection to the other.
    package func connects(like other: PostgreSQLServer) -> Bool {
        hosts == other.hosts && connectionOptions.elementsEqual(other.connectionOptions, by: ==)
    }

    /// Whether libpq refuses the file for its mode. [libpq, "Client Certificates"]
    package static func isTooOpen(keyFile: String) -> Bool {
        var status = stat()
        return stat(keyFile, &status) == 0 && status.st_mode & (status.st_uid == 0 ? 0o037 : 0o077) != 0
    }

    private static func hosts(_ text: String) -> [ServerAddress]? { ServerAddress.list(text, defaultPort: 5432) }

    /// Begins a connection, which `PQconnectPoll` continues. The host's name is for the check of its certificate.
    func startConnection(to address: PostgreSQLDialer.Address, needsWritable: Bool) throws(PostgreSQLError)
        -> OpaquePointer
    {
        var options: [(name: String, value: String)] =
            connectionOptions + [
                ("host", address.server.host), ("hostaddr", address.ip), ("port", "\(address.server.port)"),
                ("target_session_attrs", needsWritable ? "read-write" : "any"),
            ]
        if tls.isEnabled, tls.verifies, tls.caCertificateFile == nil {
            // Of two values for a keyword, the later one counts.
            do { options.append(("sslrootcert", try SystemAuthorities.file())) } catch {
                throw PostgreSQLError(.connection, error.description)
            }
        }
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
            ("dbname", database), ("user", username),
            ("password", password?.revealed ?? ""), ("passfile", noFile), ("application_name", "sluice"),
            ("client_encoding", "UTF8"), ("gssencmode", "disable"),
            ("sslmode", verifies ? "verify-full" : tls.isEnabled ? "require" : "disable"),
            ("sslrootcert", verifies ? tls.caCertificateFile ?? noFile : noFile),
            ("sslcert", tls.certificateFile ?? noFile), ("sslkey", tls.keyFile ?? noFile),
            // An encrypted key must fail instead of asking on the terminal.
            ("sslpassword", "none"),
        ]
    }
}
