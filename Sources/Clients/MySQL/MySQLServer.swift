package import ConfigSchema

/// Where a database is, and how to log in to it. [EMQX mysql]
package struct MySQLServer: Sendable {
    package let address: ServerAddress
    package let database: String
    package let username: String
    package let password: SecretString?
    package var tls: ClientTLSSettings
    /// Whether a statement counts the rows that it finds, also if they keep their values.
    package var countsUnchangedRows = true

    package static let addressDoc = "The host, and the port unless it is 3306."

    package static var addressType: FieldType<String> {
        .scalar("a host or host:port") { text, _ in address(text) == nil ? nil : text }
    }

    /// - Parameter address: a value of ``addressType``.
    package init(address: String, database: String, username: String, password: SecretString?, tls: ClientTLSSettings) {
        // A configuration without a valid address is only described or rejected, and never connects.
        guard let address = Self.address(address) ?? Self.address("invalid") else {
            preconditionFailure("A word is a host's name.")
        }
        self.address = address
        self.database = database
        self.username = username
        self.password = password
        self.tls = tls
    }

    /// Declares the connection keys of an authenticator or an authorization source.
    package init(_ keys: KeySection) {
        self.init(
            address: keys.declare("server", Self.addressType.with(.destination), .required, doc: Self.addressDoc),
            database: keys.declare("database", .nonEmptyString, .required, doc: "The database's name."),
            username: keys.declare("username", .nonEmptyString, default: "root", doc: "The user to log in as."),
            password: keys.declare("password", .secret, doc: "The user's password."),
            tls: ClientTLSSettings(keys.group("ssl", doc: "TLS settings for the server.")))
        keys.accept(IgnoredField("auto_reconnect", because: "connections are always reopened"))
    }

    /// Whether a connection to one can stand for a connection to the other.
    package func connects(like other: MySQLServer) -> Bool { address == other.address && login == other.login }

    private var login: [String?] {
        let files = ["\(tls.verifies)", tls.caCertificateFile, tls.certificateFile, tls.keyFile]
        return [database, username, password?.revealed] + (tls.isEnabled ? files : [])
    }

    private static func address(_ text: String) -> ServerAddress? { ServerAddress(text, defaultPort: 3306) }
}
