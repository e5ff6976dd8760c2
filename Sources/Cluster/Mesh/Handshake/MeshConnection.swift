import Glibc
import NIOCore
import NIOPosix
import TLSChannel

/// What uses a connection after the handshake. Called on the mesh's thread.
protocol ConnectionUser: AnyObject {
    func received(_ buffer: inout ByteBuffer)
    func readComplete()
    func writabilityChanged()
    /// Whether more may be read now.
    var mayRead: Bool { get }
    /// Exactly once; nothing comes after it.
    func closed(_ reason: String)
}

/// Why a connection that this node opened came to nothing.
struct DialFailure: Error {
    var refusal: MeshRefusal?
    var isConnectionRefused = false
    var text: String
}

/// One TLS connection of the mesh: the handshake of ``HandshakeMessages``, then whoever uses it.
///
/// Confined to the mesh's event loop, hence the unchecked conformance.
final class MeshConnection: ChannelDuplexHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// What a dialing node wants.
    struct Request {
        var hello: MeshHello
        /// Nil: whoever answers.
        var expected: NodeName?
        var done: (Result<MeshConnection, DialFailure>) -> Void
    }

    enum Stage {
        case tls
        case opening(nonce: [UInt8])
        case proving
        case deciding
        case established
        case ended
    }

    unowned let core: MeshCore
    var request: Request?
    var stage = Stage.tls
    private var accumulated = ByteBuffer()
    /// Messages 1, 2 and 3, as they went over the wire.
    var transcript: [[UInt8]] = []
    var certificate: [UInt8] = []
    private var timeout: Scheduled<Void>?
    private var isReadWanted = false
    private(set) var context: ChannelHandlerContext?
    /// Of the other end, once proven.
    var hello: MeshHello?
    let isDialer: Bool
    var user: (any ConnectionUser)?
    /// Fault injection: nothing goes out, and what comes in is forgotten.
    var isMuted = false
    /// Fault injection: whose hello was not answered.
    var unanswered: NodeName?

    init(core: MeshCore, request: Request?) {
        self.core = core
        self.request = request
        isDialer = request != nil
        if !isDialer { certificate = core.options.certificate.fingerprint }
    }

    var isOpen: Bool { context != nil }
    var isWritable: Bool { context?.channel.isWritable ?? false }
    var remoteAddress: String {
        guard let address = context?.remoteAddress, let host = address.ipAddress, let port = address.port else {
            return ""
        }
        return MeshAddress(host: host, port: port).description
    }

    // MARK: Channel

    func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        // Who dials has another try to make.
        let limit = TimeAmount.milliseconds(
            Int64(
                min(
                    core.options.handshakeMilliseconds,
                    isDialer ? max(1000, core.options.failureMilliseconds / 2) : .max)))
        timeout = context.eventLoop.scheduleTask(in: limit) { [weak self] in
            self?.fail(.malformed, "the handshake timed out", counts: \.timedOut)
        }
        if !isDialer { core.opened(self) }
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if isDialer, let handshake = event as? TLSHandshakeCompleted { open(handshake.peerCertificate) }
        context.fireUserInboundEventTriggered(event)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var buffer = unwrapInboundIn(data)
        if isMuted || self.context == nil { return }
        if let user { return user.received(&buffer) }
        accumulated.writeBuffer(&buffer)
        readMessages()
    }

    func channelReadComplete(context: ChannelHandlerContext) { user?.readComplete() }
    func channelWritabilityChanged(context: ChannelHandlerContext) { user?.writabilityChanged() }

    func read(context: ChannelHandlerContext) {
        if user?.mayRead ?? true { context.read() } else { isReadWanted = true }
    }

    /// Goes on reading after ``ConnectionUser/mayRead`` has become true.
    func resumeReading() {
        guard isReadWanted else { return }
        isReadWanted = false
        context?.read()
    }

    func channelInactive(context: ChannelHandlerContext) {
        fail(nil, "the peer closed the connection", counts: \.closed)
        context.fireChannelInactive()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        fail(.malformed, channelErrorText(error), counts: \.garbage)
    }

    func handlerRemoved(context: ChannelHandlerContext) { fail(nil, "the connection was closed", counts: \.closed) }

    func connectFailed(_ error: any Error) {
        let attempt = error as? NIOConnectionError
        let errors = attempt?.connectionErrors.map(\.error) ?? [error]
        let codes = errors.map { ($0 as? IOError)?.errnoCode }
        let text = errors.first.map(channelErrorText) ?? "cannot resolve \(attempt?.host ?? "the host")"
        finish(
            .failure(
                DialFailure(
                    isConnectionRefused: !codes.isEmpty && codes.allSatisfy { $0 == ECONNREFUSED }, text: text)))
        end(text)
    }

    // MARK: Writing and closing

    func write(_ buffer: ByteBuffer) {
        guard let context, !isMuted else { return }
        context.writeAndFlush(wrapOutboundOut(buffer), promise: nil)
    }

    /// Ends it; the user is told.
    func close(_ reason: String) { end(reason) }

    /// Ends it when what was written has left.
    func closeAfterFlush(_ reason: String) {
        guard let context else { return }
        let written = context.eventLoop.makePromise(of: Void.self)
        context.writeAndFlush(wrapOutboundOut(ByteBuffer()), promise: written)
        written.futureResult.assumeIsolated().whenComplete { [self] _ in end(reason) }
        // One that doesn't read keeps nothing open.
        context.eventLoop.scheduleTask(in: .seconds(1)) { [self] in end(reason) }
    }

    func end(_ reason: String) {
        guard let context else { return }
        self.context = nil
        stage = .ended
        timeout?.cancel()
        core.closed(self)
        context.close(promise: nil)
        let user = user
        self.user = nil
        user?.closed(reason)
        finish(.failure(DialFailure(text: reason)))
    }

    /// Ends a handshake, or a connection that has failed.
    func fail(
        _ refusal: MeshRefusal?, _ text: String, counts counter: WritableKeyPath<MeshCounters.Refused, Int>
    ) {
        guard context != nil else { return }
        switch stage {
        case .established, .ended: return end(text)
        default: break
        }
        if isDialer {
            finish(.failure(DialFailure(refusal: refusal == .malformed ? nil : refusal, text: text)))
        } else {
            core.counters.refused[keyPath: counter] += 1
            core.complain(refusal ?? .malformed, text, from: remoteAddress)
        }
        end(text)
    }

    func finish(_ result: Result<MeshConnection, DialFailure>) {
        let done = request?.done
        request = nil
        done?(result)
    }

    // MARK: Messages

    func send(_ message: [UInt8]) {
        var buffer = ByteBuffer()
        buffer.reserveCapacity(message.count + 2)
        buffer.writeInteger(UInt16(message.count))
        buffer.writeBytes(message)
        write(buffer)
    }

    func readMessages() {
        while let context, context.channel.isActive, user == nil {
            guard let length = accumulated.getInteger(at: accumulated.readerIndex, as: UInt16.self) else { return }
            guard length <= HandshakeMessages.largest else {
                return fail(.malformed, "a message is too long", counts: \.oversized)
            }
            guard accumulated.readableBytes >= Int(length) + 2 else { return }
            accumulated.moveReaderIndex(forwardBy: 2)
            read(message: accumulated.readBytes(length: Int(length)) ?? [])
        }
        if user != nil, accumulated.readableBytes > 0 {
            var rest = accumulated
            accumulated = ByteBuffer()
            user?.received(&rest)
        }
    }

    func read(message: [UInt8]) {
        switch (isDialer, stage) {
        case (false, .tls): answerOpening(message)
        case (true, .opening(let nonce)): prove(nonce, message)
        case (false, .proving): check(message)
        case (true, .proving): checkServer(message)
        case (false, .deciding): decided(message)
        default: fail(.malformed, "a message is out of order", counts: \.garbage)
        }
    }

    func establish(_ hello: MeshHello) {
        self.hello = hello
        stage = .established
        timeout?.cancel()
        transcript = []
        core.proven(self, hello)
    }
}

extension MeshRefusal {
    /// Nil for "accepted".
    static func from(_ verdict: UInt8) -> MeshRefusal? {
        verdict == 0 ? nil : MeshRefusal(rawValue: verdict) ?? .malformed
    }
}
