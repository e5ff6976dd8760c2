package import ConfigSchema

package struct ListenerOptions: Sendable {
    package enum Kind: String, Sendable, CaseIterable { case tcp, ssl, ws, wss }
    package enum ProxyMode: Sendable { case off, on, auto }

    /// Whether the authenticators are asked, and whether clients without credentials are refused before.
    package enum Authentication: Sendable { case on, off, quickDeny }

    /// By which clients find the listener when another node sends them here.
    package enum Reference: Sendable, Equatable {
        /// Where it listens.
        case automatic
        case fixed(String)
        /// Nothing that clients could use: they are behind a proxy.
        case hidden
    }

    package var kind: Kind
    package var name: String
    package var host: String
    package var port: Int
    /// Of a unix socket, instead of host and port.
    package var path: String?
    package var proxyMode = ProxyMode.off
    /// Milliseconds.
    package var proxyTimeout: Int64 = 3000
    package var trustedAddresses: [AddressRange] = []
    package var connectionRate: TokenBucket.Rate?
    /// Of each client.
    package var clientRates = ReceiveRates()
    /// Of all clients together.
    package var totalRates = ReceiveRates()
    package var reference = Reference.automatic
    package var authentication = Authentication.on
    package var maxConnections = Int.max
    package var maxConnectionsPerAddress = Int.max
    package var backlog = 1024
    package var noDelay = true
    /// Bytes that a client has not taken, from which on messages wait in its session.
    package var highWaterMark = 1024 * 1024
    /// Milliseconds that a full socket may go without its client taking a byte; `.max` for any time.
    package var sendTimeout: Int64 = 15_000
    package var receiveBuffer: Int?
    package var sendBuffer: Int?
    /// Seconds until the first probe, between probes, and how many.
    package var keepAlive: (idle: Int, interval: Int, probes: Int)?
    package var webSocketPath = "/mqtt"
    package var failsWithoutSubprotocol = true
    package var subprotocols = ["mqtt", "mqtt-v3", "mqtt-v3.1.1", "mqtt-v5"]
    /// Origins that may connect; empty for all.
    package var origins: [String] = []
    package var allowsMissingOrigin = true
    package var maxFrameSize = Int.max
    /// Milliseconds that a WebSocket may go without a frame from its client; `.max` for any time.
    package var webSocketIdleTimeout: Int64 = 7_200_000
    /// Lower case.
    package var addressHeader = "x-forwarded-for"
    package var portHeader = "x-forwarded-port"
    package var tls: TLSOptions?

    package init(kind: Kind, name: String, host: String, port: Int) {
        self.kind = kind
        self.name = name
        self.host = host
        self.port = port
    }

    package var id: String { "\(kind.rawValue):\(name)" }

    package func address(port: Int) -> String { path.map { "unix:\($0)" } ?? Endpoints.name(host, port) }
}
