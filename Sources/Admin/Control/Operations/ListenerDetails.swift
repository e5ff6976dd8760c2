import Access
import Broker
import ConfigSchema
import NodeConfig
import TLS

/// What a client needs to connect to a listener of one node.
package struct ListenerDetails: ControlMessage {
    /// The certificate that clients see at a proxy.
    package struct PublicCertificate: ControlMessage {
        package var file: String
        /// Nil if the file cannot be read, like the next.
        package var subject: String?
        /// The earliest end in its chain.
        package var expiresAt: String?
        /// Why the file cannot be read.
        package var problem: String?

        /// Blocks on the file.
        fileprivate init(file: String) {
            self.file = file
            do throws(TLSError) {
                let chain = try TLSFile(file).validities()
                subject = chain.first?.subject.escaped
                expiresAt = chain.map(\.end).min().map(Validity.text(ofSeconds:))
            } catch { problem = error.description }
        }
    }

    /// `on` if it refuses connections without a PROXY header; else `auto` or `off`.
    package var proxyProtocol: String
    package var needsClientCertificate: Bool
    /// Nil unless it speaks WebSocket.
    package var websocketPath: String?
    /// Whether it accepts every client once the node has no authenticator, instead of refusing them all.
    package var mayBeOpen: Bool
    /// The earliest end of its certificates and their chains; nil without TLS.
    package var certificateExpiresAt: String?
    /// Where clients connect; nil if the configuration does not say.
    package var publicUrls: [String]?
    package var publicCertificate: PublicCertificate?

    init?(_ listener: ListenerStatus, among configured: [ListenerOptions]) {
        guard let options = configured.first(where: { $0.id == listener.id }) else { return nil }
        proxyProtocol = options.proxyMode.rawValue
        needsClientCertificate =
            options.tls?.failsWithoutPeerCertificate == true || listener.login?.reliesOnCertificate == true
        websocketPath = [.ws, .wss].contains(options.kind) ? options.webSocketPath : nil
        mayBeOpen = listener.login?.listener.mayBeOpen ?? true
        certificateExpiresAt = listener.certificateExpiresAt.map { Timestamp.rfc3339(milliseconds: $0 * 1000) }
        publicUrls = options.publicEndpoint.urls.isEmpty ? nil : options.publicEndpoint.urls
        publicCertificate = options.publicEndpoint.certificateFile.map(PublicCertificate.init)
    }
}
