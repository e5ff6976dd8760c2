package import NIOCore
import NIOHTTP1
import NIOPosix
import NIOWebSocket
import TLS
import TLSChannel

/// Opens TCP connections and puts a proxy's tunnel, TLS and WebSocket under a ``ClientConnection``. Confined to its event loop.
package final class Dialer {
    /// TLS cannot be set up.
    package struct SetupError: Error, CustomStringConvertible {
        package enum Part: Sendable { case authorities, identity, context }

        package let part: Part
        package let reason: String
        package var description: String { reason }
    }

    private let endpoint: Endpoint
    private let loop: any EventLoop
    private let tls: TLSContext?
    /// The address that answered first, so that the host name is resolved once.
    private var address: SocketAddress?

    package init(_ endpoint: Endpoint, loop: any EventLoop) throws(SetupError) {
        self.endpoint = endpoint
        self.loop = loop
        tls = endpoint.scheme.usesTLS ? try Self.context(endpoint) : nil
    }

    package func open(_ connection: ClientConnection) {
        let bootstrap = ClientBootstrap(group: loop).connectTimeout(.nanoseconds(Int64(connection.setupTimeout)))
        let host = endpoint.proxy?.host ?? endpoint.host
        let port = endpoint.proxy?.port ?? endpoint.port
        connection.isWaitingForProxy = endpoint.proxy != nil
        let opened = address.map { bootstrap.connect(to: $0) } ?? bootstrap.connect(host: host, port: port)
        opened.assumeIsolated().whenComplete { [self] result in
            do {
                let channel = try result.get()
                address = address ?? channel.remoteAddress
                guard connection.attach(channel) else { return }
                guard let proxy = endpoint.proxy else { return try configure(channel, for: connection) }
                try ProxyTunnel.open(to: endpoint.authority, through: proxy, on: channel) { [self] failure in
                    if let failure { return connection.fail(failure) }
                    connection.isWaitingForProxy = false
                    do { try configure(channel, for: connection) } catch { connection.fail(error) }
                }
            } catch {
                connection.fail(error)
            }
        }
    }

    private func configure(_ channel: any Channel, for connection: ClientConnection) throws {
        let pipeline = channel.pipeline.syncOperations
        if let tls {
            try pipeline.addHandler(
                TLSHandler(tls, host: endpoint.serverName ?? endpoint.host, sendsHost: endpoint.sendsServerName))
        }
        guard endpoint.scheme.usesWebSocket else { return try pipeline.addHandler(connection) }
        let upgrader = NIOWebSocketClientUpgrader(maxFrameSize: 1 << 28 + 5) { channel, _ in
            channel.pipeline.removeHandler(name: "refusal").flatMapThrowing {
                try channel.pipeline.syncOperations.addHandlers(WebSocketStreamHandler(), connection)
            }
        }
        try pipeline.addHTTPClientHandlers(withClientUpgrade: (upgraders: [upgrader], completionHandler: { _ in }))
        try pipeline.addHandler(UpgradeRefusalHandler(connection), name: "refusal")
        // [MQTT-6.0.0-3]
        let headers: HTTPHeaders = ["Host": endpoint.hostHeader, "Sec-WebSocket-Protocol": "mqtt"]
        let head = HTTPRequestHead(version: .http1_1, method: .GET, uri: endpoint.path, headers: headers)
        channel.write(HTTPClientRequestPart.head(head)).whenFailure { connection.fail($0) }
        channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
    }

    static func context(_ endpoint: Endpoint) throws(SetupError) -> TLSContext {
        var settings = TLSSettings(.client, identity: nil, trust: endpoint.verifiesServer ? .system : .unverified)
        settings.applicationProtocols = endpoint.applicationProtocols
        if let path = endpoint.caFile {
            let roots = try load(.authorities) { try TLSFile(path).certificates() }
            if endpoint.verifiesServer { settings.trust = .anchors(roots) }
        }
        if let certificateFile = endpoint.certificateFile, let keyFile = endpoint.keyFile {
            settings.identity = try load(.identity) {
                try TLSIdentity(certificateFile: certificateFile, keyFile: keyFile)
            }
        }
        return try load(.context) { try TLSContext(settings) }
    }

    private static func load<T>(_ part: SetupError.Part, _ read: () throws -> T) throws(SetupError) -> T {
        do { return try read() } catch { throw SetupError(part: part, reason: "\(error)") }
    }
}
