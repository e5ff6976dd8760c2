import NIOCore
import NIOEmbedded
import NIOHTTP1
import NIOWebSocket

/// What a WebSocket client sends, through the stages of a listener. The first byte says whether the request is part of it, and in
/// what pieces it comes: MQTT gets the same bytes of it however it is cut.
@_cdecl("LLVMFuzzerTestOneInput")
public func fuzz(_ start: UnsafePointer<UInt8>, _ count: Int) -> CInt {
    guard count >= 2 else { return 0 }
    let input = Array(UnsafeBufferPointer(start: start + 1, count: count - 1))
    let first = start[0] & 1 == 0 ? request : []
    let whole = receive([first + input])
    let pieces = receive([first] + cut(input, Int(start[0] >> 1) + 1))
    // More than a request may have is refused when it comes before the answer.
    let isTooMuch = first.count + input.count > maxRequestSize
    guard whole == pieces || isTooMuch && whole.isEmpty else { fatalError("in one: \(whole), in pieces: \(pieces)") }
    guard whole.count <= input.count else { fatalError("\(whole.count) bytes of \(input.count)") }
    return 0
}

/// Pieces of that length; a long input's end is one, since each costs a turn of the whole pipeline.
private func cut(_ input: [UInt8], _ length: Int) -> [[UInt8]] {
    let end = min(input.count, length * 64)
    let pieces = stride(from: 0, to: end, by: length).map { Array(input[$0..<min(end, $0 + length)]) }
    return end < input.count ? pieces + [Array(input[end...])] : pieces
}

private let request = Array(
    """
    GET /mqtt HTTP/1.1\r
    Host: localhost\r
    Upgrade: websocket\r
    Connection: Upgrade\r
    Sec-WebSocket-Version: 13\r
    Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r
    Sec-WebSocket-Protocol: mqtt\r
    \r

    """.utf8)

private let maxRequestSize = 2048

private let rules = WebSocketRules(
    path: "/mqtt", failsWithoutSubprotocol: true, subprotocols: ["mqtt", "mqtt-v5"],
    origins: ["https://example.org"], allowsMissingOrigin: true)

/// - Returns: what MQTT gets.
private func receive(_ pieces: [[UInt8]]) -> [UInt8] {
    let channel = EmbeddedChannel()
    let reader = Reader()
    let bound = NIOLoopBound(reader, eventLoop: channel.eventLoop)
    do {
        try channel.connect(to: SocketAddress(ipAddress: "127.0.0.1", port: 1)).wait()
        try rules.addStages(to: channel, maxRequestSize: maxRequestSize, maxFrameSize: 1024, timeout: .hours(1)) {
            channel, head, limit in
            limit.isOver = { true }
            _ = head.headers[canonicalForm: "X-Forwarded-For"]
            try channel.pipeline.syncOperations.addHandler(bound.value)
        }
        for piece in pieces where channel.isActive && !piece.isEmpty {
            try channel.writeInbound(ByteBuffer(bytes: piece))
            channel.embeddedEventLoop.run()
        }
    } catch {
        // What is no HTTP or no frame ends the connection.
    }
    _ = try? channel.finish(acceptAlreadyClosed: true)
    return reader.data
}

/// As the listener's handler, without a connection behind it.
private final class Reader: ChannelInboundHandler {
    typealias InboundIn = WebSocketFrame

    private(set) var data: [UInt8] = []
    private var frames = WebSocketFrames()
    private var hasEnded = false

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard !hasEnded else { return }
        let frame = Self.unwrapInboundIn(data)
        switch frames.read(frame) {
        case .data: self.data += frame.unmaskedData.readableBytesView
        case .ping, .nothing: break
        case .end, .violation: end(context)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { end(context) }

    private func end(_ context: ChannelHandlerContext) {
        hasEnded = true
        context.close(promise: nil)
    }
}
