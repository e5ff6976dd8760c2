import Buffers
import ConfigSchema
import MQTTClient

/// The connector's `server`.
struct BrokerURL: Sendable {
    let scheme: Endpoint.Scheme
    /// The host, with the port if one is written.
    let address: String
    /// Of a WebSocket, with the query; nil if none is written.
    let path: String?

    init?(_ text: String) {
        let written = Endpoint.Scheme.allCases.first { text.hasPrefix("\($0)://") }
        scheme = written ?? .mqtt
        let rest = text.dropFirst(written.map { $0.rawValue.count + 3 } ?? 0)
        let target = scheme.usesWebSocket ? rest.drop { $0 != "/" && $0 != "?" } : ""
        address = String(rest.dropLast(target.count))
        path = target.isEmpty ? nil : (target.hasPrefix("?") ? "/" : "") + target
        guard ServerAddress(address, defaultPort: 1883) != nil,
            target.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F && $0 != UInt8(ascii: "#") })
        else { return nil }
    }

    /// - Parameter isSecure: whether TLS is used although the scheme does not say so.
    func endpoint(isSecure: Bool) -> Endpoint {
        let used: Endpoint.Scheme = isSecure ? (scheme.usesWebSocket ? .wss : .mqtts) : scheme
        let port = used.usesWebSocket ? used.httpPort : used.defaultPort
        let resolved = ServerAddress(address, defaultPort: port)
        var endpoint = Endpoint(scheme: used, host: resolved?.host ?? address, port: resolved?.port ?? port)
        endpoint.path = path ?? endpoint.path
        return endpoint
    }
}

extension Endpoint.Proxy {
    /// `http://[user:password@]host[:port]`, read as libcurl does for webhooks.
    init?(url: String) {
        guard let parts = url.wholeMatch(of: #/(?i)http://(?:([^/?#:]*)(?::([^/?#]*))?@)?([^/?#@]+)/?/#),
            let address = ServerAddress(String(parts.3), defaultPort: 1080)
        else { return nil }
        let login = parts.1.map { PercentEncoding.decodeLeniently("\($0):\(parts.2 ?? "")".utf8) }
        self.init(
            host: address.host, port: address.port, authorization: login.map { "Basic " + Base64.encode($0) })
    }
}
