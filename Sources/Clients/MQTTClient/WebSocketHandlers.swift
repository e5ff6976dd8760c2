import NIOCore
import NIOHTTP1
import NIOWebSocket

/// Turns WebSocket frames into a byte stream and back. Packets need not align with frames. [MQTT-6.0.0-2]
final class WebSocketStreamHandler: ChannelDuplexHandler {
    typealias InboundIn = WebSocketFrame
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = WebSocketFrame

    private var hasSentClose = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let frame = Self.unwrapInboundIn(data)
        switch frame.opcode {
        case .binary, .continuation: context.fireChannelRead(Self.wrapInboundOut(frame.unmaskedData))
        // Answers to a peer that does not read would pile up.
        case .ping where context.channel.isWritable:
            context.writeAndFlush(masked(.pong, frame.unmaskedData), promise: nil)
        case .ping, .pong: break
        case .connectionClose: close(context: context, mode: .all, promise: nil)
        // [MQTT-6.0.0-1]
        default: context.fireErrorCaught(ClientError.violation("A WebSocket frame is not binary."))
        }
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        context.write(masked(.binary, Self.unwrapOutboundIn(data)), promise: promise)
    }

    /// [RFC 6455 §5.5.1]
    func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        if !exchange(&hasSentClose, with: true) {
            var status = ByteBuffer()
            status.write(webSocketErrorCode: .normalClosure)
            context.writeAndFlush(masked(.connectionClose, status), promise: nil)
        }
        context.close(mode: mode, promise: promise)
    }

    private func masked(_ opcode: WebSocketOpcode, _ data: ByteBuffer) -> NIOAny {
        Self.wrapOutboundOut(WebSocketFrame(fin: true, opcode: opcode, maskKey: .random(), data: data))
    }
}

/// Fails the connection when the answer to the upgrade request is anything but an upgrade.
final class UpgradeRefusalHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPClientResponsePart

    private let connection: ClientConnection

    init(_ connection: ClientConnection) { self.connection = connection }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard case .head(let head) = Self.unwrapInboundIn(data) else { return }
        connection.fail(ClientError.upgradeRefused(status: head.status.code))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { connection.fail(error) }
}
