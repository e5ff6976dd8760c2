package import Access
package import NodeConfig

/// The two ends of a connection as text, and who the client has proved to be.
package struct Endpoints: Sendable {
    /// From 1, in the order in which the node has accepted its connections. Shards may see them in another one.
    package let number: UInt64
    package var peerHost: String
    package var peerPort: Int
    package var localName: String
    /// Nil where the client showed none, or none was asked for.
    package var certificate: PeerCertificate?
    /// Whether a trusted proxy took the client's bytes by TLS.
    package var isBehindTLS = false
    /// Whether a proxy has said that the client is not on this machine.
    package var isProxiedFromRemote = false

    package init(number: UInt64, peerHost: String, peerPort: Int, localName: String) {
        self.number = number
        self.peerHost = peerHost
        self.peerPort = peerPort
        self.localName = localName
    }

    package var peerName: String { Self.name(peerHost, peerPort) }

    package static func name(_ host: String, _ port: Int) -> String {
        // By bytes: the string's own search goes through Foundation, for each connection.
        host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}

extension Endpoints {
    /// What a trusted proxy says instead of what the socket does.
    mutating func replace(by header: ProxyHeader) {
        if let source = header.source {
            peerHost = source.address.text
            peerPort = Int(source.port)
            isProxiedFromRemote = !source.address.isLoopback
        }
        if let destination = header.destination {
            localName = Self.name(destination.address.text, Int(destination.port))
        }
        isBehindTLS = header.usesTLS
        if let name = header.commonName { certificate = PeerCertificate(commonName: name) }
    }
}

extension ListenerOptions {
    /// - Parameter port: the bound port, which the system chooses when 0 is configured.
    package func address(port: Int) -> String { path.map { "unix:\($0)" } ?? Endpoints.name(host, port) }
}
