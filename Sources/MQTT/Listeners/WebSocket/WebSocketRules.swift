import Access
import Buffers
import ConfigSchema
import Cryptography
import NIOHTTP1
import NodeConfig

/// Decides which HTTP requests a listener upgrades to WebSocket, and writes the responses. [RFC 6455 §4.2]
struct WebSocketRules: Sendable {
    static let badRequest = response("400 Bad Request", body: "")
    private static let keySuffix = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"

    private let options: ListenerOptions
    private let isLocalOnly: @Sendable () -> Bool
    private let maxPacketSize: @Sendable () -> Int

    init(
        _ options: ListenerOptions, isLocalOnly: @escaping @Sendable () -> Bool,
        maxPacketSize: @escaping @Sendable () -> Int
    ) {
        self.options = options
        self.isLocalOnly = isLocalOnly
        self.maxPacketSize = maxPacketSize
    }

    /// Payload bytes, for a new connection. A frame may carry several packets. [MQTT-6.0.0-2]
    var maxFrameSize: Int { min(max(maxPacketSize() + 16, 1 << 20), options.maxFrameSize) }

    /// Why the request is refused, with the peer's text that is at fault; nil if it is upgraded.
    func objection(to head: HTTPRequestHead) -> (cause: RefusalCause, detail: String)? {
        // A query may hold a token.
        let path = head.uri.prefix { $0 != "?" }
        guard head.headers[canonicalForm: "Upgrade"].contains(where: { $0.lowercased() == "websocket" }),
            head.headers[canonicalForm: "Sec-WebSocket-Version"] == ["13"],
            head.headers[canonicalForm: "Sec-WebSocket-Key"].count == 1, !Self.hasBody(head)
        else { return (.notUpgrade, "\(head.method.rawValue) \(path)") }
        guard matchesPath(head) else { return (.wrongPath, "\(path) instead of \(options.webSocketPath)") }
        guard allowsOrigin(head) else {
            return (.wrongOrigin, head.headers.first(name: "Origin") ?? "no Origin header")
        }
        guard subprotocol(for: head) == nil, options.failsWithoutSubprotocol else { return nil }
        // Only the first, because some clients pass a token as a further subprotocol.
        let offered = head.headers[canonicalForm: "Sec-WebSocket-Protocol"].first.map(String.init)
        return (.wrongSubprotocol, JSONWebToken.hidden(inName: offered) ?? "no Sec-WebSocket-Protocol header")
    }

    /// For a request without an ``objection(to:)``.
    func upgradeResponse(to head: HTTPRequestHead) -> String {
        let key = head.headers[canonicalForm: "Sec-WebSocket-Key"].first ?? ""
        let protocolLine = subprotocol(for: head).map { "Sec-WebSocket-Protocol: \($0)\r\n" } ?? ""
        return "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: upgrade\r\n"
            + "Sec-WebSocket-Accept: \(Self.acceptValue(for: key))\r\n\(protocolLine)\r\n"
    }

    func refusal(of head: HTTPRequestHead) -> String {
        guard matchesPath(head) else {
            return Self.response("404 Not Found", body: "MQTT over WebSocket is at \(options.webSocketPath).\n")
        }
        guard allowsOrigin(head) else { return Self.response("400 Bad Request", body: "The origin is not allowed.\n") }
        return Self.response(
            "400 Bad Request", body: "MQTT over WebSocket: request an upgrade with the subprotocol \"mqtt\".\n")
    }

    /// Whether a proxy says that the request comes from another machine.
    func isFromRemote(_ head: HTTPRequestHead) -> Bool {
        ForwardedFor.namesRemoteHop(addressHeader: options.addressHeader) { head.headers[canonicalForm: $0] }
    }

    /// Replaces the peer's address with the client's, if a trusted proxy has named it.
    func applyForwardedAddress(
        of head: HTTPRequestHead, to endpoints: inout Endpoints, isTrusted: (NetworkAddress) -> Bool
    ) {
        let entries = head.headers[canonicalForm: options.addressHeader].map { String($0) }
        guard let peer = NetworkAddress(endpoints.peerHost),
            let client = ForwardedFor.client(entries, peer: peer, isTrusted: isTrusted)
        else { return }
        let port = head.headers.first(name: options.portHeader).flatMap { UInt16($0) }
        endpoints.peerHost = client.address.text
        endpoints.peerPort = Int(client.port ?? port ?? 0)
    }

    /// Some clients and proxies append a slash to the path.
    private func matchesPath(_ head: HTTPRequestHead) -> Bool {
        guard let path = head.uri.split(separator: "?", maxSplits: 1).first else { return false }
        return path == options.webSocketPath || path.dropLast() == options.webSocketPath && path.hasSuffix("/")
    }

    private func allowsOrigin(_ head: HTTPRequestHead) -> Bool {
        let origin = head.headers.first(name: "Origin")?.lowercased()
        switch options.origins {
        case .all: return true
        case .automatic: return origin.map { Self.isLoopback(origin: $0) || !isLocalOnly() } ?? true
        case .listed(let allowed, let allowsMissing): return origin.map { allowed.contains($0) } ?? allowsMissing
        }
    }

    /// The origin is not compared with `Host`: by DNS rebinding, a foreign page can make the two equal.
    private static func isLoopback(origin: String) -> Bool {
        guard let authority = origin.split(separator: "/").dropFirst().first,
            let host = ServerAddress(String(authority), defaultPort: 80)?.host
        else { return false }
        return host == "localhost" || host.hasSuffix(".localhost") || NetworkAddress(host)?.isLoopback == true
    }

    /// Prefers `mqtt` to the legacy names. [MQTT-6.0.0-3] [MQTT-6.0.0-4] [MQTT3-6.0.0-4]
    private func subprotocol(for head: HTTPRequestHead) -> String? {
        let offered = head.headers[canonicalForm: "Sec-WebSocket-Protocol"].map { String($0) }
        let supported = offered.filter { options.subprotocols.contains($0) }
        return supported.contains("mqtt") ? "mqtt" : supported.first
    }

    private static func hasBody(_ head: HTTPRequestHead) -> Bool {
        head.headers.contains(name: "Transfer-Encoding")
            || head.headers[canonicalForm: "Content-Length"].contains { Int($0) != 0 }
    }

    private static func acceptValue(for key: Substring) -> String {
        Base64.encode(HashFunction.sha1.hash(Array("\(key)\(keySuffix)".utf8)))
    }

    private static func response(_ status: String, body: String) -> String {
        "HTTP/1.1 \(status)\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Length: \(body.utf8.count)\r\n"
            + "Connection: close\r\n\r\n\(body)"
    }
}
