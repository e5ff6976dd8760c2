package import ConfigSchema

/// Where a database is, and how to log in to it. [EMQX mysql]
package struct MySQLServer: Sendable {
    package let address: ServerAddress
    package let database: String
    package let username: String
    package let password: SecretString?
    package var tls: ClientTLSSettings

    /// Declares the connection keys of an authenticator or an authorization source.
    package init(_ keys: KeySection) { fatalError("placeholder") }

    /// Whether a connection to one can stand for a connection to the other.
    package func connects(like other: MySQLServer) -> Bool { fatalError("placeholder") }
}
