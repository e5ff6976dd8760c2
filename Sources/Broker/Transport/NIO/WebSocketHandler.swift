import Buffers
import NIOCore
import NIOHTTP1
import NIOWebSocket

/// The WebSocket stage of a connection: frames in and out of it.
final class WebSocketHandler: ChannelInboundHandler {
    typealias InboundIn = WebSocketFrame
    typealias OutboundOut = WebSocketFrame

    private let loop: NIOShardLoop
    private let listener: ListenerContext
    private let endpoints: Endpoints
    private var connection: Connection?
    private var transport: NIOTransport?
    private var frames = WebSocketFrames()
    private var isFlushDue = false
    private let idleTimeout: Int64
    private var idle: IdleDeadline?
    private let limit: ReceivingLimitHandler
    private let acceptedAt: Int64

    /// - Parameters:
    ///   - limit: in front of the frames' decoder, until the client has introduced itself.
    ///   - idleTimeout: milliseconds between two frames; `.max` for any time.
    ///   - acceptedAt: monotonic milliseconds at which the wait for the HTTP request began.
    init(
        loop: NIOShardLoop, listener: ListenerContext, endpoints: Endpoints, limit: ReceivingLimitHandler,
        idleTimeout: Int64, acceptedAt: Int64
    ) {
        self.loop = loop
        self.listener = listener
        self.endpoints = endpoints
        self.limit = limit
        self.idleTimeout = idleTimeout
        self.acceptedAt = acceptedAt
    }

    func handlerAdded(context: ChannelHandlerContext) {
        loop.beginTick()
        if idleTimeout != .max {
            idle = IdleDeadline(on: context.eventLoop, timeout: .milliseconds(idleTimeout)) { [unowned self] in
                if self.connection?.isKeptWaiting == true { idle?.restart() } else { end("idle_timeout", context) }
            }
        }
        let transport = NIOTransport(context: context, isWebSocket: true)
        self.transport = transport
        let connection = Connection(
            shard: loop.shard, transport: transport, endpoints: endpoints, listener: listener, acceptedAt: acceptedAt)
        self.connection = connection
        limit.isOver = { [weak connection] in connection?.isOpening != true }
    }

    func handlerRemoved(context: ChannelHandlerContext) { idle?.cancel() }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        loop.beginTick()
        idle?.noteActivity()
        let frame = Self.unwrapInboundIn(data)
        switch frames.read(frame) {
        case .data:
            frame.unmaskedData.withUnsafeReadableBytes { connection?.receive($0) }
        case .ping:
            // Not for a client that takes nothing: pongs would gather.
            guard context.channel.isWritable else { return }
            let pong = WebSocketFrame(fin: true, opcode: .pong, data: frame.unmaskedData)
            context.write(Self.wrapOutboundOut(pong), promise: nil)
            flushBehindFrames(context)
        case .nothing: break
        case .end: end("normal_closure", context)
        case .violation(let code): refuse(context, code)
        }
    }

    /// A write that fails ends the connection: the frames that have come are read before.
    private func flushBehindFrames(_ context: ChannelHandlerContext) {
        guard !isFlushDue else { return }
        isFlushDue = true
        context.eventLoop.assumeIsolated().execute {
            self.isFlushDue = false
            if context.channel.isActive { context.flush() }
        }
    }

    private func refuse(_ context: ChannelHandlerContext, _ code: WebSocketErrorCode) {
        transport?.closeCode = code
        end("protocol_error", context)
    }

    func channelWritabilityChanged(context: ChannelHandlerContext) {
        if context.channel.isWritable, let connection { loop.writeSoon(connection) }
    }

    func channelInactive(context: ChannelHandlerContext) {
        end("tcp_closed", context)
        transport = nil
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        loop.shard.lines.debug(
            "A WebSocket failed.", metadata: ["listener.id": "\(listener.id)", "error": "\(error)"])
        end("protocol_error", context)
    }

    /// The connection answers with a close frame of its own and closes.
    private func end(_ reason: String, _ context: ChannelHandlerContext) {
        loop.beginTick()
        idle?.cancel()
        if let connection {
            self.connection = nil
            connection.peerEnded(reason)
        } else {
            context.close(promise: nil)
        }
    }
}
