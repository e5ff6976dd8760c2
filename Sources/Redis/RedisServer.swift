package import ConfigSchema

/// Where a Redis server or its sentinels are, and how to log in. [EMQX redis]
package struct RedisServer: Sendable {
    package var tls: ClientTLSSettings

    /// Declares the connection keys of an authenticator or an authorization source.
    package init(_ keys: KeySection) { fatalError("placeholder") }

    /// Whether a connection to one can stand for a connection to the other.
    package func connects(like other: RedisServer) -> Bool { fatalError("placeholder") }
}
