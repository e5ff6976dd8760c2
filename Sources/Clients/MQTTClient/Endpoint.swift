/// Where a broker listens, and how it is reached.
package struct Endpoint: Sendable, Equatable {
    package enum Scheme: String, Sendable, CaseIterable {
        case mqtt, mqtts, ws, wss

        package var usesTLS: Bool { self == .mqtts || self == .wss }
        package var usesWebSocket: Bool { self == .ws || self == .wss }
        /// The port of a WebSocket URL that names none. [RFC 6455 §3]
        package var httpPort: Int { usesTLS ? 443 : 80 }

        package var defaultPort: Int {
            switch self {
            case .mqtt: 1883
            case .mqtts: 8883
            case .ws: 8083
            case .wss: 8084
            }
        }
    }

    /// An HTTP proxy, which is asked for a tunnel.
    package struct Proxy: Sendable, Equatable {
        let host: String
        let port: Int
        /// The value of `Proxy-Authorization`: a secret.
        let authorization: String?

        package init(host: String, port: Int, authorization: String?) {
            self.host = host
            self.port = port
            self.authorization = authorization
        }
    }

    package var scheme: Scheme
    package var host: String
    package var port: Int
    /// With the query, which may hold a secret.
    package var path = "/mqtt"
    package var caFile: String?
    package var certificateFile: String?
    package var keyFile: String?
    package var verifiesServer = true
    /// The name that is sent and that the certificate must have, if it is not the host.
    package var serverName: String?
    package var sendsServerName = true
    /// For ALPN.
    package var applicationProtocols: [String] = []
    package var proxy: Proxy?
    /// Published to the will's topic when a connection with a will is accepted.
    package var onlinePayload: [UInt8]?

    package init(scheme: Scheme, host: String, port: Int) {
        self.scheme = scheme
        self.host = host
        self.port = port
    }

    private var bracketedHost: String { host.contains(":") ? "[\(host)]" : host }
    var authority: String { "\(bracketedHost):\(port)" }
    /// [RFC 6455 §4.1]
    var hostHeader: String { port == scheme.httpPort ? bracketedHost : authority }
    /// Without the path.
    package var url: String { "\(scheme)://\(authority)" }
}
