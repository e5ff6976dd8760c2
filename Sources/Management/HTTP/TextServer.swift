package import ConfigSchema
package import Logging
import NIOCore
import NIOHTTP1
import NIOPosix
import Synchronization

/// What is asked for by a path and answered with a text, without authentication.
package protocol TextPages: Sendable {
    /// The paths that there are, for those who ask for another one.
    var paths: [String] { get }
    /// Nil: there is no such page. On the server's thread.
    func answer(_ path: String) -> TextAnswer?
}

package struct TextAnswer: Sendable {
    var status = HTTPResponseStatus.ok
    var type = "text/plain; charset=utf-8"
    var text: String
}

/// An HTTP port for load balancers, supervisors and Prometheus: GET and HEAD, one answer for each connection.
package final class TextServer: Sendable {
    private static let mostConnections = 256
    private static let connectionSeconds: Int64 = 10

    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    private let answer: @Sendable (String) -> TextAnswer
    private let logger: Logger
    private let connections = OpenConnections()

    package init(_ pages: [any TextPages], logger: Logger) {
        self.logger = logger
        answer = { path in
            for page in pages { if let answer = page.answer(path) { return answer } }
            let paths = pages.flatMap(\.paths).joined(separator: ", ")
            return TextAnswer(status: .notFound, text: "there are \(paths)\n")
        }
    }

    /// - Throws: when the address can't be had.
    package func start(_ address: BindAddress) throws {
        let (answer, logger) = (answer, logger)
        let bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.backlog, value: 128)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelInitializer { [self] channel in
                // The oldest gives way, so that connections that ask nothing keep nobody out.
                connections.add(channel, most: Self.mostConnections)?.close(promise: nil)
                channel.closeFuture.whenComplete { _ in self.connections.remove(channel) }
                return channel.eventLoop.makeCompletedFuture {
                    // However slowly a request dribbles in.
                    let end = channel.eventLoop.scheduleTask(in: .seconds(Self.connectionSeconds)) {
                        channel.close(promise: nil)
                    }
                    channel.closeFuture.whenComplete { _ in end.cancel() }
                    try channel.pipeline.syncOperations.configureHTTPServerPipeline()
                    try channel.pipeline.syncOperations.addHandler(TextHandler(answer: answer, logger: logger))
                }
            }
        if let path = address.path {
            _ = try bootstrap.bind(unixDomainSocketPath: path, cleanupExistingSocketFile: true).wait()
        } else {
            _ = try bootstrap.bind(host: address.host, port: address.port).wait()
        }
    }

    package func stop() {
        do { try group.syncShutdownGracefully() } catch {
            logger.warning("An HTTP listener did not close in order.", metadata: ["error": "\(error)"])
        }
    }
}

/// Those there are, the oldest first.
private final class OpenConnections: Sendable {
    private let channels = Mutex<[any Channel]>([])

    /// - Returns: the oldest, when there are too many.
    func add(_ channel: any Channel, most: Int) -> (any Channel)? {
        channels.withLock {
            $0.append(channel)
            return $0.count > most ? $0.removeFirst() : nil
        }
    }

    func remove(_ channel: any Channel) { channels.withLock { $0.removeAll { $0 === channel } } }
}

/// One request, one answer, and the end of the connection.
private final class TextHandler: ChannelInboundHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let answer: @Sendable (String) -> TextAnswer
    private let logger: Logger
    /// The parser goes on through what has come, also behind the close.
    private var hasAnswered = false

    init(answer: @escaping @Sendable (String) -> TextAnswer, logger: Logger) {
        self.answer = answer
        self.logger = logger
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !hasAnswered, case .head(let request) = Self.unwrapInboundIn(data) else { return }
        hasAnswered = true
        let isHead = request.method == .HEAD
        let path = request.uri.prefix { $0 != "?" }
        let answer =
            isHead || request.method == .GET
            ? self.answer(String(path)) : TextAnswer(status: .methodNotAllowed, text: "only GET and HEAD\n")
        let headers: HTTPHeaders = [
            "content-type": answer.type, "content-length": "\(answer.text.utf8.count)",
            "cache-control": "no-store", "connection": "close",
        ]
        let head = HTTPResponseHead(version: request.version, status: answer.status, headers: headers)
        context.write(Self.wrapOutboundOut(.head(head)), promise: nil)
        if !isHead {
            context.write(Self.wrapOutboundOut(.body(.byteBuffer(ByteBuffer(string: answer.text)))), promise: nil)
        }
        let channel = context.channel
        context.writeAndFlush(Self.wrapOutboundOut(.end(nil))).whenComplete { _ in channel.close(promise: nil) }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        logger.debug("An HTTP request can't be read.", metadata: ["error": "\(error)"])
        context.close(promise: nil)
    }
}
