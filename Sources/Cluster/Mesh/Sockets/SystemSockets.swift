import Buffers
import Glibc
import NIOCore
import NIOPosix
import Synchronization
import TLSChannel

/// TCP and TLS 1.3 on one event-loop thread, `mesh`. Thread-safe.
final class SystemSockets: MeshSockets {
    /// One size, so that a channel reuses one buffer.
    private static var receiveAllocator: FixedSizeRecvByteBufferAllocator { .init(capacity: 128 * 1024) }
    private static var waterMark: ChannelOptions.Types.WriteBufferWaterMark {
        .init(low: 256 * 1024, high: 1024 * 1024)
    }

    let loop: any EventLoop
    private let group: MultiThreadedEventLoopGroup
    private let tls: Mutex<MeshTLS>
    private let listener = Mutex<(any Channel)?>(nil)

    init(certificate: MeshCertificate) throws {
        tls = Mutex(try MeshTLS(certificate))
        group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        loop = group.next()
        loop.execute { NamedThread.nameCurrent("mesh") }
    }

    func use(_ certificate: MeshCertificate) throws {
        let renewed = try MeshTLS(certificate)
        tls.withLock { $0 = renewed }
    }

    func listen(
        on address: MeshAddress, accept: @escaping @Sendable ([UInt8]) -> any MeshSocketDelegate
    ) throws -> Int {
        let channel = try ServerBootstrap(group: loop)
            .serverChannelOption(.backlog, value: 128)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.writeBufferWaterMark, value: Self.waterMark)
            .childChannelOption(.recvAllocator, value: Self.receiveAllocator)
            .childChannelInitializer { [self] channel in
                let tls = tls.withLock { $0 }
                return channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers(
                        TLSHandler(tls.server), MeshSocketHandler(accept(tls.fingerprint), isDialer: false))
                }
            }
            .bind(host: address.host, port: address.port).wait()
        listener.withLock { $0 = channel }
        return channel.localAddress?.port ?? address.port
    }

    func stopListening() {
        // An error means that it is already closed.
        try? listener.withLock { $0.take() }?.close().wait()
    }

    func connect(to address: MeshAddress, timeout: TimeAmount, delegate: any MeshSocketDelegate) {
        let context = tls.withLock { $0.client }
        ClientBootstrap(group: loop)
            .connectTimeout(timeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.writeBufferWaterMark, value: Self.waterMark)
            .channelOption(.recvAllocator, value: Self.receiveAllocator)
            .connect(host: address.host, port: address.port).assumeIsolated()
            .whenComplete { result in
                // Not in an initializer: a name's addresses are tried in parallel, each on its own channel.
                do {
                    try result.get().pipeline.syncOperations.addHandlers(
                        TLSHandler(context), MeshSocketHandler(delegate, isDialer: true))
                } catch {
                    Self.report(error, to: delegate)
                }
            }
    }

    private static func report(_ error: any Error, to delegate: any MeshSocketDelegate) {
        let attempt = error as? NIOConnectionError
        let errors = attempt?.connectionErrors.map(\.error) ?? [error]
        delegate.connectFailed(
            errors.first.map(channelErrorText) ?? "cannot resolve \(attempt?.host ?? "the host")",
            isRefused: !errors.isEmpty && errors.allSatisfy { ($0 as? IOError)?.errnoCode == ECONNREFUSED })
    }

    func wait<Value: Sendable>(for future: EventLoopFuture<Value>) throws -> Value { try future.wait() }

    func shutDown() {
        // An error means that a channel could not be closed; the thread has ended all the same.
        try? group.syncShutdownGracefully()
    }
}
