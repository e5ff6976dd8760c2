import Access
import Broker
import ConfigSchema
import NodeConfig

/// What a client needs to connect to a listener of one node.
package struct ListenerDetails: ControlMessage {
    /// `on` if it refuses connections without a PROXY header; else `auto` or `off`.
    package var proxyProtocol: String
    package var needsClientCertificate: Bool
    /// Nil unless it speaks WebSocket.
    package var websocketPath: String?
    /// Whether it accepts every client once the node has no authenticator, instead of refusing them all.
    package var mayBeOpen: Bool
    /// The earliest end of its certificates and their chains; nil without TLS.
    package var certificateExpiresAt: String?

    init?(_ listener: ListenerStatus, among configured: [ListenerOptions]) {
        guard let options = configured.first(where: { $0.id == listener.id }) else { return nil }
        proxyProtocol = options.proxyMode.rawValue
        needsClientCertificate = options.tls?.failsWithoutPeerCertificate ?? false
        websocketPath = [.ws, .wss].contains(options.kind) ? options.webSocketPath : nil
        mayBeOpen = listener.login?.listener.mayBeOpen ?? true
        certificateExpiresAt = listener.certificateExpiresAt.map { Timestamp.rfc3339(milliseconds: $0 * 1000) }
    }
}
