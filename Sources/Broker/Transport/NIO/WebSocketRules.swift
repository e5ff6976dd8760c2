import NIOCore
import NIOHTTP1
import NIOWebSocket

/// What a WebSocket listener asks of a request before it becomes a WebSocket.
struct WebSocketRules: Sendable {
    let path: String
    let failsWithoutSubprotocol: Bool
    let subprotocols: [String]
    /// Empty for all.
    let origins: [String]
    let allowsMissingOrigin: Bool

    /// - Returns: the headers of the answer, nil to refuse.
    func accept(_ head: HTTPRequestHead) -> HTTPHeaders? {
        guard Self.leads(head, to: path), allowsOrigin(head), !Self.hasBody(head) else { return nil }
        return chosen(head)
    }

    private static func hasBody(_ head: HTTPRequestHead) -> Bool {
        head.headers.contains(name: "Transfer-Encoding")
            || head.headers[canonicalForm: "Content-Length"].contains { Int($0) != 0 }
    }

    /// Some clients and proxies write a slash behind the path.
    static func leads(_ head: HTTPRequestHead, to path: String) -> Bool {
        guard let asked = head.uri.split(separator: "?", maxSplits: 1).first else { return false }
        return asked == path || asked.dropLast() == path && asked.hasSuffix("/")
    }

    private func allowsOrigin(_ head: HTTPRequestHead) -> Bool {
        guard !origins.isEmpty else { return true }
        guard let origin = head.headers.first(name: "Origin") else { return allowsMissingOrigin }
        // Scheme and host have no case.
        return origins.contains { $0.lowercased() == origin.lowercased() }
    }

    /// The protocol's own name if it is offered; others are older habits. [MQTT-6.0.0-3] [MQTT-6.0.0-4] [MQTT3-6.0.0-4]
    private func chosen(_ head: HTTPRequestHead) -> HTTPHeaders? {
        let known = head.headers[canonicalForm: "Sec-WebSocket-Protocol"].map(String.init).filter(subprotocols.contains)
        if let first = known.first { return ["Sec-WebSocket-Protocol": known.contains("mqtt") ? "mqtt" : first] }
        return failsWithoutSubprotocol ? nil : HTTPHeaders()
    }
}

extension WebSocketRules {
    /// Adds the stages that make a WebSocket of one HTTP request or answer it.
    /// - Parameters:
    ///   - timeout: for the whole request.
    ///   - upgraded: adds what reads the frames, and tells the handler that bounds what is received when the client is known.
    func addStages(
        to channel: any Channel, maxRequestSize: Int, maxFrameSize: Int, timeout: TimeAmount,
        upgraded: @escaping @Sendable (any Channel, HTTPRequestHead, ReceivingLimitHandler) throws -> Void
    ) throws {
        let refusal = NoWebSocketHandler(path: path, timeout: timeout)
        let limit = ReceivingLimitHandler(limit: maxRequestSize)
        let request = RequestEndHandler()
        let bound = NIOLoopBound((refusal: refusal, limit: limit, request: request), eventLoop: channel.eventLoop)
        let upgrader = NIOWebSocketServerUpgrader(
            maxFrameSize: maxFrameSize, automaticErrorHandling: true,
            shouldUpgrade: { channel, head in
                bound.value.request.hasEnded = true
                return channel.eventLoop.makeSucceededFuture(accept(head))
            },
            upgradePipelineHandler: { channel, head in
                channel.eventLoop.makeCompletedFuture {
                    let (refusal, limit, request) = bound.value
                    channel.pipeline.syncOperations.removeHandler(refusal, promise: nil)
                    // A client's first packet may be as large, and come in one piece with the next.
                    limit.restart(limit: 2 * maxRequestSize)
                    try upgraded(channel, head, limit)
                    channel.pipeline.syncOperations.removeHandler(request, promise: nil)
                }
            })
        let pipeline = channel.pipeline.syncOperations
        try pipeline.addHandlers(limit, request)
        try pipeline.configureHTTPServerPipeline(
            withServerUpgrade: (upgraders: [upgrader], completionHandler: { _ in }))
        try pipeline.addHandler(refusal)
    }
}

/// Keeps what follows a request for a WebSocket from the HTTP parser, until it is removed.
///
/// The parser stops by itself only where it takes the request for an upgrade, and NIO upgrades others as well, such as one without
/// `Connection: Upgrade`. A second request would then come to the frames' decoder as HTTP, which traps. So the parser gets a line at a time: a
/// request's head ends with one.
final class RequestEndHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer

    /// Set while the head's last line is being read.
    var hasEnded = false
    /// Bounded by the ``ReceivingLimitHandler`` in front.
    private var rest: ByteBuffer?

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = Self.unwrapInboundIn(data)
        while !hasEnded, context.channel.isActive, let line = Self.takeLine(of: &bytes) {
            context.fireChannelRead(Self.wrapInboundOut(line))
        }
        if bytes.readableBytes > 0 { rest.setOrWriteBuffer(&bytes) }
    }

    /// - Returns: a line with its end, or as much of it as is there; nil when nothing is.
    private static func takeLine(of bytes: inout ByteBuffer) -> ByteBuffer? {
        guard bytes.readableBytes > 0 else { return nil }
        let end = bytes.readableBytesView.firstIndex(of: UInt8(ascii: "\n")).map { $0 + 1 } ?? bytes.writerIndex
        return bytes.readSlice(length: end - bytes.readerIndex)
    }

    func removeHandler(context: ChannelHandlerContext, removalToken: ChannelHandlerContext.RemovalToken) {
        if let rest = rest.take() {
            context.fireChannelRead(Self.wrapInboundOut(rest))
            context.fireChannelReadComplete()
        }
        context.leavePipeline(removalToken: removalToken)
    }
}

/// Answers requests that do not become a WebSocket.
final class NoWebSocketHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias OutboundOut = HTTPServerResponsePart

    private let path: String
    private let timeout: TimeAmount
    private var deadline: Scheduled<Void>?

    /// - Parameter timeout: from accept, or the end of the TLS handshake, to the upgrade.
    init(path: String, timeout: TimeAmount) {
        self.path = path
        self.timeout = timeout
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        deadline = context.eventLoop.scheduleTask(in: timeout) { channel.close(promise: nil) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { deadline?.cancel() }

    /// What is not HTTP has been answered by now; a refused upgrade comes as a request next.
    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        if error is HTTPServerUpgradeErrors || error is NIOWebSocketUpgradeError { return }
        context.close(promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .head(let head) = Self.unwrapInboundIn(data) else { return }
        let isPath = WebSocketRules.leads(head, to: path)
        let text =
            isPath
            ? "MQTT over WebSocket: ask for an upgrade with the subprotocol \"mqtt\".\n"
            : "MQTT over WebSocket is at \(path).\n"
        var body = context.channel.allocator.buffer(capacity: text.utf8.count)
        body.writeString(text)
        let headers: HTTPHeaders = [
            "Content-Type": "text/plain; charset=utf-8", "Content-Length": String(body.readableBytes),
            "Connection": "close",
        ]
        let answer = HTTPResponseHead(version: .http1_1, status: isPath ? .badRequest : .notFound, headers: headers)
        context.write(Self.wrapOutboundOut(.head(answer)), promise: nil)
        context.write(Self.wrapOutboundOut(.body(.byteBuffer(body))), promise: nil)
        let context = NIOLoopBound(context, eventLoop: context.eventLoop)
        context.value.writeAndFlush(Self.wrapOutboundOut(.end(nil))).whenComplete { _ in
            context.value.close(promise: nil)
        }
    }
}

/// Bounds what a client may send before it is known: the HTTP stage keeps headers, however many, and the next one frames, until they are
/// whole.
final class ReceivingLimitHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer

    private var limit: Int
    private var received = 0
    /// Whether the client is known by now, so that it may send as much as it likes.
    var isOver: () -> Bool = { false }

    /// - Parameter limit: bytes in all.
    init(limit: Int) { self.limit = limit }

    /// Counts from nothing again.
    func restart(limit: Int) { (self.limit, received) = (limit, 0) }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        received = isOver() ? 0 : received + Self.unwrapInboundIn(data).readableBytes
        if received > limit {
            context.close(promise: nil)
        } else {
            context.fireChannelRead(data)
        }
    }
}
