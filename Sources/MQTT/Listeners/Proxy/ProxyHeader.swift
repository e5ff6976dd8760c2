package import ConfigSchema

/// What a proxy says about a connection in front of its bytes. [PROXY protocol]
package struct ProxyHeader: Sendable, Equatable {
    package struct Endpoint: Sendable, Equatable {
        package var address: NetworkAddress
        package var port: UInt16
    }

    package var version: Int
    /// Nil where the proxy speaks for itself (a health check) or knows no address: the socket's own then counts.
    package var source: Endpoint?
    package var destination: Endpoint?
    /// Of the client certificate that the proxy has verified; version 2 alone.
    package var commonName: String?
    /// Whether the client reached the proxy by TLS; version 2 alone.
    package var usesTLS = false
}

/// Why a header is none.
package enum ProxyHeaderError: String, Error, Sendable {
    case absent = "the connection does not begin with a PROXY header"
    case tooLong = "the header is too long"
    case badLine = "the version 1 line is malformed"
    case badAddress = "an address or port is invalid"
    case badVersion = "the version or command is unknown"
    case badFamily = "the address family or transport is unknown"
    case tooShort = "the declared length is too short for the addresses"
    case badExtension = "an extension is malformed or extends beyond the header"
    case badChecksum = "the checksum is wrong"
}
