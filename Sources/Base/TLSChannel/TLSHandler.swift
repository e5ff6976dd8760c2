import Buffers
package import NIOCore
package import TLS

/// The user event that a ``TLSHandler`` fires before the first plaintext.
package struct TLSHandshakeCompleted: Sendable {
    package let peerCertificate: Certificate?
}

/// Runs a ``TLSSession`` in a SwiftNIO pipeline. Confined to the channel's event loop.
///
/// Writes wait for the handshake. A failure is fired as a `TLSError` and closes the channel. A connection that ends without
/// close_notify is not an error: the protocols on top delimit their messages.
package final class TLSHandler: ChannelDuplexHandler {
    package typealias InboundIn = ByteBuffer
    package typealias InboundOut = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    private enum State {
        case handshaking, open
        /// close_notify is sent, and reading goes on.
        case outputClosed
        /// close_notify is sent. The socket stays open until the peer answers, so that it can read what was written.
        case closing(timeout: Scheduled<Void>)
        case closed
    }

    private static var closeTimeout: TimeAmount { .seconds(1) }

    private let session: TLSSession
    private let wire = Ciphertext()
    private var state = State.handshaking
    private var plaintext = ByteBuffer()
    /// Bounded by the callers, which write one request or greeting and then wait for its answer.
    private var earlyWrites: [(buffer: ByteBuffer, promise: EventLoopPromise<Void>?)] = []
    private var isInputClosed = false

    /// - Parameter host: for a client, the name or IP address that the server's certificate must have; nil for any.
    /// - Parameter sendsHost: whether a name is also sent to the server (SNI).
    package init(_ context: TLSContext, host: String? = nil, sendsHost: Bool = true) throws(TLSError) {
        session = try TLSSession(context, host: host, sendsHost: sendsHost)
    }

    // MARK: Inbound

    package func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { receive(Bytes(start: nil, count: 0), context) }
    }

    package func channelActive(context: ChannelHandlerContext) {
        context.fireChannelActive()
        receive(Bytes(start: nil, count: 0), context)
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        unwrapInboundIn(data).withUnsafeReadableBytes { receive($0, context) }
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .inputClosed? = event as? ChannelEvent else { return context.fireUserInboundEventTriggered(event) }
        peerEnded(context)
    }

    package func channelInactive(context: ChannelHandlerContext) {
        end()
        context.fireChannelInactive()
    }

    package func handlerRemoved(context: ChannelHandlerContext) { end() }

    /// Later handlers may write or close from within each event, so the state is read again after each.
    private func receive(_ bytes: Bytes, _ context: ChannelHandlerContext) {
        var rest = bytes
        if case .handshaking = state {
            guard let following = continueHandshake(bytes, context) else { return }
            rest = following
        }
        if case .closed = state { return }
        guard !rest.isEmpty, !session.hasEnded else { return }
        let decrypted = decrypt(rest)
        // Answers to a peer that does not read, such as refusals to renegotiate, would pile up.
        if !wire.isEmpty, !context.channel.isWritable { return fail(TLSError("the peer does not read"), context) }
        flushWire(context)
        switch state {
        case .open, .outputClosed:
            if decrypted.readableBytes > 0 { context.fireChannelRead(wrapInboundOut(decrypted)) }
        case .handshaking, .closing, .closed: break
        }
        if let failure = session.failure { fail(failure, context) } else if session.hasEnded { peerEnded(context) }
    }

    /// - Returns: the bytes that follow the handshake; nil unless it is complete.
    private func continueHandshake(_ bytes: Bytes, _ context: ChannelHandlerContext) -> Bytes? {
        let rest: Bytes?
        do { rest = try session.handshake(bytes, wire: wire) } catch {
            fail(error, context)
            return nil
        }
        flushWire(context)
        guard let rest, case .handshaking = state else { return nil }
        state = .open
        for write in exchange(&earlyWrites, with: []) { send(write.buffer, write.promise, context) }
        context.flush()
        context.fireUserInboundEventTriggered(TLSHandshakeCompleted(peerCertificate: session.peerCertificate))
        return rest
    }

    private func decrypt(_ bytes: Bytes) -> ByteBuffer {
        var rest = bytes
        plaintext.clear(minimumCapacity: bytes.count + TLSSession.maxRecordSize)
        while !rest.isEmpty, !session.hasEnded {
            plaintext.writeWithUnsafeMutableBytes(minimumWritableBytes: TLSSession.maxRecordSize) {
                session.decryptRecord(&rest, into: $0.baseAddress, wire: wire)
            }
        }
        return plaintext
    }

    /// The peer has sent close_notify or closed its side of the socket.
    private func peerEnded(_ context: ChannelHandlerContext) {
        switch state {
        case .closed: return
        case .open where allowsHalfClosure(context), .outputClosed where allowsHalfClosure(context):
            guard !exchange(&isInputClosed, with: true) else { return }
            context.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
        case .open:
            sendCloseNotify(context)
            closeNow(context, promise: nil)
        case .handshaking, .outputClosed, .closing: closeNow(context, promise: nil)
        }
    }

    private func allowsHalfClosure(_ context: ChannelHandlerContext) -> Bool {
        (try? context.channel.syncOptions?.getOption(.allowRemoteHalfClosure)) == true
    }

    // MARK: Outbound

    package func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        send(unwrapOutboundIn(data), promise, context)
    }

    package func close(context: ChannelHandlerContext, mode: CloseMode, promise: EventLoopPromise<Void>?) {
        switch (state, mode) {
        case (_, .input), (.outputClosed, .output): context.close(mode: mode, promise: promise)
        case (.open, .output):
            state = .outputClosed
            sendCloseNotify(context)
            context.close(mode: .output, promise: promise)
        case (.open, .all) where !isInputClosed:
            let timeout = context.eventLoop.assumeIsolated().scheduleTask(in: Self.closeTimeout) {
                self.closeNow(context, promise: nil)
            }
            state = .closing(timeout: timeout)
            context.channel.closeFuture.cascade(to: promise)
            sendCloseNotify(context)
            context.read()
        case (.open, .all):
            state = .outputClosed
            sendCloseNotify(context)
            closeNow(context, promise: promise)
        case (.closing, _): context.channel.closeFuture.cascade(to: promise)
        case (.handshaking, _), (.outputClosed, .all), (.closed, _): closeNow(context, promise: promise)
        }
    }

    private func send(_ buffer: ByteBuffer, _ promise: EventLoopPromise<Void>?, _ context: ChannelHandlerContext) {
        switch state {
        case .handshaking: return earlyWrites.append((buffer, promise))
        case .outputClosed, .closing, .closed:
            promise?.fail(ChannelError.ioOnClosedChannel)
            return
        case .open: break
        }
        if buffer.readableBytes > 0 {
            wire.reserve(forPlaintext: buffer.readableBytes)
            guard buffer.withUnsafeReadableBytes({ session.encrypt($0, wire: wire) }) else {
                let error = session.failure ?? TLSError("a TLS write failed")
                promise?.fail(error)
                return fail(error, context)
            }
        }
        context.write(wrapOutboundOut(wire.take()), promise: promise)
    }

    private func sendCloseNotify(_ context: ChannelHandlerContext) {
        session.shutDown(wire: wire)
        flushWire(context)
    }

    private func flushWire(_ context: ChannelHandlerContext) {
        if !wire.isEmpty { context.writeAndFlush(wrapOutboundOut(wire.take()), promise: nil) }
    }

    // MARK: The end

    /// Sends the alert, if there is one.
    private func fail(_ error: TLSError, _ context: ChannelHandlerContext) {
        if case .closed = state { return }
        end(failingWritesWith: error)
        flushWire(context)
        context.fireErrorCaught(error)
        context.close(promise: nil)
    }

    private func closeNow(_ context: ChannelHandlerContext, promise: EventLoopPromise<Void>?) {
        end()
        context.close(promise: promise)
    }

    private func end(failingWritesWith error: any Error = ChannelError.ioOnClosedChannel) {
        if case .closing(let timeout) = exchange(&state, with: .closed) { timeout.cancel() }
        for write in exchange(&earlyWrites, with: []) { write.promise?.fail(error) }
    }
}
