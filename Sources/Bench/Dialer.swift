import NIOCore
import NIOHTTP1
import NIOPosix
import NIOWebSocket
import TLS
import TLSChannel

/// Opens TCP connections and puts TLS and WebSocket under a ``ClientConnection``. Confined to the run's event loop.
final class Dialer {
    private let endpoint: Endpoint
    private let loop: any EventLoop
    private let tls: TLSContext?
    /// The address that answered first, so that the host name is resolved once.
    private var address: SocketAddress?

    init(_ endpoint: Endpoint, loop: any EventLoop) throws(BenchError) {
        self.endpoint = endpoint
        self.loop = loop
        tls = endpoint.scheme.usesTLS ? try Self.context(endpoint) : nil
    }

    func open(_ connection: ClientConnection) {
        let bootstrap = ClientBootstrap(group: loop).connectTimeout(.nanoseconds(Int64(ClientConnection.setupTimeout)))
        let opened =
            address.map { bootstrap.connect(to: $0) } ?? bootstrap.connect(host: endpoint.host, port: endpoint.port)
        opened.assumeIsolated().whenComplete { [self] result in
            do {
                let channel = try result.get()
                address = address ?? channel.remoteAddress
                if connection.attach(channel) { try configure(channel, for: connection) }
            } catch {
                connection.fail(error)
            }
        }
    }

    private func configure(_ channel: any Channel, for connection: ClientConnection) throws {
        let pipeline = channel.pipeline.syncOperations
        if let tls { try pipeline.addHandler(TLSHandler(tls, host: endpoint.host)) }
        guard endpoint.scheme.usesWebSocket else { return try pipeline.addHandler(connection) }
        let upgrader = NIOWebSocketClientUpgrader(maxFrameSize: 1 << 28 + 5) { channel, _ in
            channel.pipeline.removeHandler(name: "refusal").flatMapThrowing {
                try channel.pipeline.syncOperations.addHandlers(WebSocketStreamHandler(), connection)
            }
        }
        try pipeline.addHTTPClientHandlers(withClientUpgrade: (upgraders: [upgrader], completionHandler: { _ in }))
        try pipeline.addHandler(UpgradeRefusalHandler(connection), name: "refusal")
        // [MQTT-6.0.0-3]
        let headers: HTTPHeaders = ["Host": endpoint.authority, "Sec-WebSocket-Protocol": "mqtt"]
        let head = HTTPRequestHead(version: .http1_1, method: .GET, uri: endpoint.path, headers: headers)
        channel.write(HTTPClientRequestPart.head(head)).whenFailure { connection.fail($0) }
        channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
    }

    private static func context(_ endpoint: Endpoint) throws(BenchError) -> TLSContext {
        var settings = TLSSettings(.client, identity: nil, trust: endpoint.verifiesServer ? .system : .unverified)
        if let path = endpoint.caFile {
            let roots = try load("--ca") { try TLSFile(path).certificates() }
            if endpoint.verifiesServer { settings.trust = .anchors(roots) }
        }
        if let certificateFile = endpoint.certificateFile, let keyFile = endpoint.keyFile {
            settings.identity = try load("--cert and --key") {
                try TLSIdentity(certificateFile: certificateFile, keyFile: keyFile)
            }
        }
        do { return try TLSContext(settings) } catch { throw BenchError("Cannot set up TLS: \(error).") }
    }

    private static func load<T>(_ flags: String, _ read: () throws -> T) throws(BenchError) -> T {
        do { return try read() } catch {
            throw BenchError("Cannot load \(flags): \(error). Name readable, unencrypted PEM files.")
        }
    }
}
