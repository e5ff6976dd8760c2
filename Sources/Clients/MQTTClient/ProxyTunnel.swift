import NIOCore
import NIOHTTP1

/// Asks an HTTP proxy for a tunnel, and then leaves the pipeline empty. [RFC 9110 §9.3.6]
final class ProxyTunnel: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = HTTPClientResponsePart

    private let encoder = HTTPRequestEncoder()
    // The client speaks first in a tunnel, so nothing follows the response.
    private let decoder = ByteToMessageHandler(HTTPResponseDecoder(leftOverBytesStrategy: .dropBytes))
    private var completion: ((ClientError?) -> Void)?

    private init(_ completion: @escaping (ClientError?) -> Void) { self.completion = completion }

    /// - Parameter completion: gets nil when the tunnel is open. It is not called if the proxy closes the connection.
    static func open(
        to authority: String, through proxy: Endpoint.Proxy, on channel: any Channel,
        completion: @escaping (ClientError?) -> Void
    ) throws {
        let tunnel = ProxyTunnel(completion)
        try channel.pipeline.syncOperations.addHandlers(tunnel.encoder, tunnel.decoder, tunnel)
        var head = HTTPRequestHead(version: .http1_1, method: .CONNECT, uri: authority, headers: ["Host": authority])
        if let value = proxy.authorization { head.headers.add(name: "Proxy-Authorization", value: value) }
        channel.write(HTTPClientRequestPart.head(head), promise: nil)
        channel.writeAndFlush(HTTPClientRequestPart.end(nil), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        switch Self.unwrapInboundIn(data) {
        case .head(let head) where head.status.code / 100 != 2:
            completion.take()?(.proxyRefused(status: head.status.code))
        case .head, .body: break
        case .end:
            guard let completion = completion.take() else { return }
            let pipeline = context.pipeline.syncOperations
            let removals = [encoder, decoder, self].map { (handler: any RemovableChannelHandler) in
                pipeline.removeHandler(handler)
            }
            EventLoopFuture.andAllSucceed(removals, on: context.eventLoop).assumeIsolated().whenComplete {
                if case .failure(let error) = $0 { completion(ClientError(error)) } else { completion(nil) }
            }
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { completion.take()?(ClientError(error)) }
}
