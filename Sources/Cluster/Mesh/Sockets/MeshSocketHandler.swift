import NIOCore
import TLS
import TLSChannel

/// A channel as a ``MeshSocket``: the last handler of its pipeline, after the TLS handler.
final class MeshSocketHandler: ChannelDuplexHandler, MeshSocket {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    private let delegate: any MeshSocketDelegate
    private let isDialer: Bool
    private var context: ChannelHandlerContext?
    private var isReadPending = false

    init(_ delegate: any MeshSocketDelegate, isDialer: Bool) {
        self.delegate = delegate
        self.isDialer = isDialer
    }

    // MARK: Socket

    var remoteAddress: MeshAddress? {
        guard let address = context?.remoteAddress, let host = address.ipAddress, let port = address.port else {
            return nil
        }
        return MeshAddress(host: host, port: port)
    }

    var isWritable: Bool { context?.channel.isWritable ?? false }

    func write(_ buffer: ByteBuffer) { context?.writeAndFlush(wrapOutboundOut(buffer), promise: nil) }

    func whenFlushed(_ body: @escaping () -> Void) {
        guard let context else { return body() }
        context.writeAndFlush(wrapOutboundOut(ByteBuffer())).assumeIsolated().whenComplete { _ in body() }
    }

    func resumeReading() {
        guard isReadPending else { return }
        isReadPending = false
        context?.read()
    }

    func close() { context?.close(promise: nil) }

    // MARK: Channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        delegate.connected(self)
    }

    func handlerRemoved(context: ChannelHandlerContext) {
        delegate.disconnected("the connection was closed", isError: false)
        self.context = nil
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if isDialer, let handshake = event as? TLSHandshakeCompleted {
            delegate.secured(fingerprint: (try? handshake.peerCertificate?.der()).map(MeshCertificate.fingerprint))
        }
        context.fireUserInboundEventTriggered(event)
    }

    func read(context: ChannelHandlerContext) {
        if delegate.mayRead { context.read() } else { isReadPending = true }
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var buffer = unwrapInboundIn(data)
        delegate.received(&buffer)
    }

    func channelReadComplete(context: ChannelHandlerContext) { delegate.readComplete() }
    func channelWritabilityChanged(context: ChannelHandlerContext) { delegate.writabilityChanged() }

    func channelInactive(context: ChannelHandlerContext) {
        delegate.disconnected("the peer closed the connection", isError: false)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        delegate.disconnected(channelErrorText(error), isError: !(error is IOError))
    }
}
