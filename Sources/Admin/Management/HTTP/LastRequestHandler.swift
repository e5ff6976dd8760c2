import NIOCore
import NIOHTTP1

/// Recognizes the last request of a connection, marks it for ``HTTPResponder``, and discards the input that follows it.
///
/// A request is the last one if its client asks for that, uses HTTP/1.0, or offers another protocol. After such an offer
/// SwiftNIO's decoder stops parsing and would buffer all further input. Confined to the channel's event loop.
final class LastRequestHandler: ChannelDuplexHandler {
    typealias InboundIn = HTTPServerRequestPart
    typealias InboundOut = HTTPServerRequestPart
    typealias OutboundIn = HTTPServerResponsePart
    typealias OutboundOut = HTTPServerResponsePart

    /// The value of `Connection` in the last request.
    static let mark = "close"

    private let gate = InputGate()
    /// Of the last request, once its head has arrived.
    private var version: HTTPVersion?

    /// - Parameter pipeline: has SwiftNIO's HTTP server handlers.
    static func add(to pipeline: ChannelPipeline.SynchronousOperations) throws {
        let decoder = try pipeline.handler(type: ByteToMessageHandler<HTTPRequestDecoder>.self)
        let handler = LastRequestHandler()
        try pipeline.addHandler(handler.gate, position: .before(decoder))
        try pipeline.addHandler(handler, position: .after(decoder))
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard gate.isOpen else { return }
        gate.undecodedBytes = 0
        switch unwrapInboundIn(data) {
        case .head(var head) where Self.isLast(head):
            version = head.version
            head.headers.replaceOrAdd(name: "connection", value: Self.mark)
            return context.fireChannelRead(wrapInboundOut(.head(head)))
        case .end where version != nil: gate.isOpen = false
        default: break
        }
        context.fireChannelRead(data)
    }

    /// An HTTP/1.0 client cannot read chunks, and the encoder goes by the response's version.
    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        guard version == .http1_0, case .head(var head) = unwrapOutboundIn(data),
            !head.headers.contains(name: "content-length"), head.status.mayHaveResponseBody
        else { return context.write(data, promise: promise) }
        head.version = .http1_0
        context.write(wrapOutboundOut(.head(head)), promise: promise)
    }

    private static func isLast(_ head: HTTPRequestHead) -> Bool {
        head.version != .http1_1 || !head.isKeepAlive || head.method == .CONNECT
            || head.headers.contains(name: "upgrade")
    }
}

/// Bounds what the decoder stores. Once closed it discards input, since unread input would reset the connection before the
/// response is read.
private final class InputGate: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    /// The decoder's own limit of 80 KiB for a request's head does not count white space.
    private static let maxUndecodedBytes = 256 * 1024

    var isOpen = true
    /// Received since the decoder last produced a part of a request.
    var undecodedBytes = 0

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard isOpen else { return }
        undecodedBytes += unwrapInboundIn(data).readableBytes
        context.fireChannelRead(data)
        guard undecodedBytes > Self.maxUndecodedBytes else { return }
        isOpen = false
        context.close(promise: nil)
    }
}
