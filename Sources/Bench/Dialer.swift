import Glibc
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import NIOWebSocket

/// Opens TCP connections and puts TLS and WebSocket under a ``ClientConnection``. Confined to the run's event loop.
final class Dialer {
    private let endpoint: Endpoint
    private let loop: any EventLoop
    private let tls: NIOSSLContext?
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
        if let tls {
            // SNI takes no IP address; without a name the certificate is checked against the peer's address.
            let isAddress = (try? SocketAddress(ipAddress: endpoint.host, port: 0)) != nil
            try pipeline.addHandler(NIOSSLClientHandler(context: tls, serverHostname: isAddress ? nil : endpoint.host))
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
        let headers: HTTPHeaders = ["Host": endpoint.authority, "Sec-WebSocket-Protocol": "mqtt"]
        let head = HTTPRequestHead(version: .http1_1, method: .GET, uri: endpoint.path, headers: headers)
        channel.write(HTTPClientRequestPart.head(head)).whenFailure { connection.fail($0) }
        channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
    }

    private static func context(_ endpoint: Endpoint) throws(BenchError) -> NIOSSLContext {
        var settings = TLSConfiguration.makeClientConfiguration()
        settings.shutdownTimeout = .seconds(1)
        if !endpoint.verifiesServer {
            (settings.certificateVerification, settings.trustRoots) = (.none, .certificates([]))
        }
        if let roots = try load("--ca", endpoint.caFile, NIOSSLCertificate.fromPEMFile) {
            settings.trustRoots = .certificates(roots)
        }
        if let chain = try load("--cert", endpoint.certificateFile, NIOSSLCertificate.fromPEMFile) {
            settings.certificateChain = chain.map { .certificate($0) }
        }
        if let key = try load("--key", endpoint.keyFile, { try NIOSSLPrivateKey(file: $0, format: .pem) }) {
            settings.privateKey = .privateKey(key)
        }
        do { return try NIOSSLContext(configuration: settings) } catch {
            throw BenchError("Cannot set up TLS: \(error). Check that --key belongs to --cert.")
        }
    }

    private static func load<T>(_ flag: String, _ file: String?, _ read: (String) throws -> T) throws(BenchError) -> T?
    {
        guard let file else { return nil }
        guard access(file, R_OK) == 0 else {
            throw BenchError("Cannot read \(flag) \(file): \(String(cString: strerror(errno))).")
        }
        do { return try read(file) } catch {
            throw BenchError("Cannot load \(flag) \(file): it must be an unencrypted PEM file (\(error)).")
        }
    }
}
