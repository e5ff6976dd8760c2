package import Logging
package import NodeConfig
package import TLS

/// A configured listener: its shared state, and the layers between its sockets and MQTT.
package final class Listener: Sendable {
    package let options: ListenerOptions
    package let context: ListenerContext
    /// Set for `ssl` and `wss`.
    let certificates: TLSCertificates?
    /// Set for `ws` and `wss`.
    let webSocket: WebSocketRules?

    /// Blocks on the certificate files.
    /// - Parameter isLocalOnly: whether the listener is open at present only because it is bound to loopback.
    /// - Throws: what is wrong with which file.
    package init(
        _ options: ListenerOptions, logger: Logger, isLocalOnly: @escaping @Sendable () -> Bool,
        maxPacketSize: @escaping @Sendable () -> Int
    ) throws {
        self.options = options
        context = ListenerContext(options, logger: logger)
        certificates = try options.tls.map { try TLSCertificates($0) }
        let isWebSocket = options.kind == .ws || options.kind == .wss
        webSocket = isWebSocket ? WebSocketRules(options, isLocalOnly: isLocalOnly, maxPacketSize: maxPacketSize) : nil
    }

    /// Of its active certificates and revocation lists; empty without TLS.
    package var validities: [Validity] { certificates?.current.validities ?? [] }
}
