import Control
import Dispatch
import HummingbirdCore
import Logging
import NIOCore
import NIOPosix
import Synchronization
import TLS
import TLSChannel

/// A Hummingbird server on threads of its own, so that neither shards nor the cluster's tasks wait for it.
final class HTTPListener: Sendable {
    private let responder: HTTPResponder
    private let setup: ConnectionSetup
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let executor = QueueExecutor()
    private let server = Mutex<Server<ConnectionSetup>?>(nil)
    private let running = DispatchGroup()
    private let logger: Logger

    init(_ responder: HTTPResponder, idleTimeout: TimeAmount, logger: Logger) {
        self.responder = responder
        self.logger = logger
        let channel = HTTP1Channel(
            responder: { try await responder.respond(to: $0, with: $1, on: $2) },
            configuration: .init(idleTimeout: idleTimeout))
        setup = ConnectionSetup(http: channel, connections: responder.connections)
    }

    /// New connections use these PEM files.
    func useCertificate(_ certificateFile: String, keyFile: String) throws -> TLSIdentity {
        let identity = try TLSIdentity(certificateFile: certificateFile, keyFile: keyFile)
        let context = try TLSContext(TLSSettings(.server, identity: identity, trust: .unverified))
        setup.tls.withLock { $0 = context }
        return identity
    }

    /// Blocks until the address is bound.
    func start(_ address: HummingbirdCore.BindAddress) throws {
        let bound = group.next().makePromise(of: Void.self)
        // Hummingbird announces each listener at the level info; the node does that itself.
        var quiet = Logger(label: "http") { _ in SwiftLogNoOpLogHandler() }
        quiet.logLevel = .critical
        let server = Server(
            childChannelSetup: setup,
            configuration: ServerConfiguration(address: address, backlog: responder.connections.limit),
            onServerRunning: { _ in bound.succeed() },
            eventLoopGroup: group, logger: quiet)
        self.server.withLock { $0 = server }
        running.enter()
        Task.detached(executorPreference: executor) { [self] in
            defer { running.leave() }
            do {
                try await server.run()
                if self.server.withLock({ $0 != nil }) {
                    logger.error("An HTTP listener has failed. Restart the node.")
                }
            } catch { bound.fail(error) }
        }
        try bound.futureResult.wait()
    }

    /// Waits for the requests that are running, and up to a second for their responses to be read.
    func stop() {
        let server = server.withLock { $0.take() }
        running.enter()
        Task.detached(executorPreference: executor) { [self] in
            defer { running.leave() }
            do { try await server?.shutdownGracefully() } catch { report(error) }
        }
        responder.workers.stop()
        while running.wait(timeout: .now() + 1) == .timedOut { responder.connections.closeAll() }
        do { try group.syncShutdownGracefully() } catch { report(error) }
    }

    private func report(_ error: any Error) {
        logger.warning("An HTTP listener did not close cleanly.", metadata: ["error": "\(error)"])
    }
}

private final class ConnectionSetup: ServerChildChannel {
    /// Nil for plain HTTP.
    let tls = Mutex<TLSContext?>(nil)
    private let http: HTTP1Channel
    private let connections: ConnectionTable

    init(http: HTTP1Channel, connections: ConnectionTable) {
        self.http = http
        self.connections = connections
    }

    func setup(channel: any Channel, logger: Logger) -> EventLoopFuture<HTTP1Channel.Value> {
        http.setup(channel: channel, logger: logger).flatMapThrowing { value in
            let pipeline = channel.pipeline.syncOperations
            try LastRequestHandler.add(to: pipeline)
            if let context = self.tls.withLock({ $0 }) {
                try pipeline.addHandler(TLSHandler(context), position: .first)
            }
            return value
        }
    }

    func handle(value: HTTP1Channel.Value, logger: Logger) async {
        connections.add(value.channel)
        await http.handle(value: value, logger: logger)
    }
}

private final class QueueExecutor: TaskExecutor {
    private let queue = DispatchQueue(label: "http")

    func enqueue(_ job: consuming ExecutorJob) {
        let job = UnownedJob(job)
        queue.async { job.runSynchronously(on: self.asUnownedTaskExecutor()) }
    }
}
