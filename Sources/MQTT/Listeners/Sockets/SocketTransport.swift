import Access
import Buffers
import Logging

/// A socket in a ``SocketTable``, from accept to close.
///
/// A ``ConnectionSetup`` takes the first bytes; the delegate exists once it has finished. Plain TCP then passes bytes through
/// without a copy. TLS and WebSocket pass them through a ``StreamCodec``, a chunk at a time, and stop when the socket is
/// full, so that the backlog stays with the delegate, which bounds it.
final class SocketTransport: Transport {
    /// Milliseconds that a closed transport waits for its peer to take the unsent bytes and to close.
    private static let lingerTimeout: Int64 = 5000
    /// Pings go unanswered while this many bytes are unsent.
    private static let maxUnsentForPongs = 2 * SocketBuffers.chunkSize
    /// Only a peer that provokes TLS alerts without reading them gets here. It is disconnected.
    private static let maxUnsent = 8 * SocketBuffers.chunkSize

    private var socket: Socket
    /// The owner, which closes all of its transports before it is released.
    private unowned(unsafe) let table: SocketTable
    private let listener: ListenerContext
    private var setup: ConnectionSetup?
    private var codec: StreamCodec?
    private var delegate: (any TransportDelegate)?
    private var place: AddressPlace?
    /// The peer's address, until its first bytes have been checked for an unexpected PROXY header.
    private var uncheckedPeer: String?
    /// Encoded bytes that the socket had no room for.
    private var unsent: OutputBuffer?
    private var hasSentUnsent = false
    /// Bytes that ``isExhausted()`` had to decode, for ``readRest(into:)``.
    private var decodedRest: OutputBuffer?
    /// The socket is half-closed as soon as nothing is unsent.
    private var hasEndedWriting = false
    private var isClosing = false
    /// Milliseconds that a WebSocket may be silent; `.max` for no limit.
    private var idleTimeout = Int64.max
    /// Monotonic milliseconds at which the setup stage, the idle timeout or the lingering ends.
    private(set) var deadline = Int64.max

    init(_ socket: Socket, table: SocketTable, listener: ListenerContext) {
        self.socket = socket
        self.table = table
        self.listener = listener
    }

    // MARK: Setup

    func start(_ setup: ConnectionSetup, now: Int64) {
        self.setup = setup
        if !setup.expectsProxyHeader { uncheckedPeer = setup.endpoints.peerHost }
        apply(setup.start(now: now), of: setup, now: now)
    }

    private func continueSetup(_ setup: ConnectionSetup, _ bytes: Bytes, now: Int64) {
        let wasInHandshake = setup.needsHandshake
        let progress = setup.feed(bytes, now: now)
        // A client without TCP_NODELAY holds back its CONNECT until its Finished is acknowledged, which takes 40 ms if delayed.
        if wasInHandshake, !setup.needsHandshake { socket.acknowledgeNow() }
        apply(progress, of: setup, now: now)
    }

    private func apply(_ progress: ConnectionSetup.Progress, of setup: ConnectionSetup, now: Int64) {
        guard sendWire(), (unsent?.count ?? 0) <= Self.maxUnsent else { return abort() }
        switch progress {
        case .needsMore: setDeadline(setup.deadline)
        case .refused: close()
        case .ready(var rest):
            self.setup = nil
            place = setup.place
            codec = setup.makeCodec()
            idleTimeout = setup.idleTimeout
            setDeadline(now.advanced(byTimeout: idleTimeout))
            delegate = table.makeDelegate(self, setup.endpoints, listener, setup.startedAt)
            rest.withUnsafeMutableBytes { bytes in
                if let codec { return deliver(codec.decodeDecrypted(bytes, answersPings: true), from: codec) }
                if !bytes.isEmpty { delegate?.receive(Bytes(bytes)) }
            }
        }
    }

    /// - Returns: false when the bytes begin with a PROXY header, which closes the connection.
    @inline(never)
    private func checkFirstBytes(_ bytes: Bytes, from peer: String) -> Bool {
        uncheckedPeer = nil
        guard ProxyHeaderParser.looksLikeHeader(bytes) else { return true }
        listener.sayUnexpectedHeader(from: peer)
        if let delegate { delegate.transportClosed("protocol_error") } else { close() }
        return false
    }

    // MARK: Reading

    /// Whether the delegate takes more input.
    var isReading: Bool { delegate != nil && socket.isReading }

    /// - Returns: whether the read filled the buffer, so that the socket probably has more.
    func read(now: Int64) -> Bool {
        guard socket.isOpen else { return false }
        if let setup, setup.needsHandshake, !table.takeHandshakeStep() { return false }
        let buffer = table.buffers.received
        guard let count = socket.receive(into: buffer) else {
            if isClosing { inputEndedWhileClosing() } else { peerGone() }
            return false
        }
        if count > 0, !isClosing { handle(MutableBytes(start: buffer.baseAddress, count: count), now: now) }
        return count == buffer.count
    }

    @inline(__always)
    private func handle(_ bytes: MutableBytes, now: Int64) {
        if let uncheckedPeer, !checkFirstBytes(Bytes(bytes), from: uncheckedPeer) { return }
        if let codec {
            deadline = now.advanced(byTimeout: idleTimeout)
            let answersPings = (unsent?.count ?? 0) < Self.maxUnsentForPongs
            deliver(codec.decode(bytes, plaintext: table.buffers.plaintext, answersPings: answersPings), from: codec)
        } else if let delegate {
            delegate.receive(Bytes(bytes))
        } else if let setup {
            continueSetup(setup, Bytes(bytes), now: now)
        }
    }

    private func inputEndedWhileClosing() {
        // A peer that has half-closed may still be reading.
        if unsent == nil { abort() } else { socket.isReading = false }
    }

    private func deliver(_ bytes: Bytes, from codec: StreamCodec) {
        // If this fails, epoll reports the broken socket after the remaining input.
        _ = sendWire()
        if !bytes.isEmpty { delegate?.receive(bytes) }
        if let ending = codec.ending {
            if let error = ending.error {
                table.lines.debug(
                    codec.isWebSocket ? "A WebSocket failed." : "A connection failed.",
                    metadata: ["listener.id": "\(listener.id)", "error": "\(error)"])
            }
            delegate?.peerEnded(ending.reason)
        } else if let unsent, unsent.count > Self.maxUnsent {
            delegate?.transportClosed("protocol_error")
        }
    }

    override func readRest(into buffer: OutputBuffer) {
        guard let codec else { return socket.receiveRest(into: buffer) }
        if let rest = decodedRest.take() { buffer.append(rest.bytes) }
        // The shared buffers may hold what another delegate is receiving.
        let (received, plaintext) = (OutputBuffer(), OutputBuffer())
        socket.receiveRest(into: received)
        withExtendedLifetime((received, plaintext)) {
            let bytes = MutableBytes(mutating: received.bytes)
            buffer.append(codec.decode(bytes, plaintext: plaintext, answersPings: false))
        }
        table.buffers.wire.removeAll()
    }

    override func failure() -> String? { codec?.ending?.error }

    override func hasPeerEnded() -> Bool { socket.hasPeerEnded }

    override func hasUnreadInput() -> Bool { socket.unreadBytes > 0 || decodedRest?.isEmpty == false }

    override func isExhausted() -> Bool {
        guard codec != nil, socket.isOpen else { return socket.isExhausted }
        guard socket.hasPeerEnded else { return false }
        // The unread bytes may be just a close frame or a close_notify.
        let rest = OutputBuffer()
        readRest(into: rest)
        decodedRest = rest
        return rest.isEmpty
    }

    override func pauseReading() { socket.isReading = false }

    override func resumeReading() { if !isClosing { socket.isReading = true } }

    // MARK: Writing

    override func write(_ out: OutputBuffer) -> Bool {
        guard socket.isOpen, !isClosing else { return false }
        guard let codec else { return socket.send(out) }
        while !out.isEmpty, !socket.awaitsRoom {
            let chunk = Bytes(rebasing: out.bytes.prefix(SocketBuffers.chunkSize))
            let isEncoded = codec.encode(chunk)
            guard sendWire(), isEncoded else { return false }
            out.consume(chunk.count)
        }
        return true
    }

    /// Empties the shared output buffer into the socket, or else into `unsent`.
    /// - Returns: false when the connection has ended.
    private func sendWire() -> Bool {
        let wire = table.buffers.wire
        guard !wire.isEmpty else { return true }
        defer { wire.removeAll() }
        if unsent == nil, !socket.send(wire) { return false }
        guard !wire.isEmpty else { return true }
        if unsent == nil { unsent = OutputBuffer(capacity: wire.count) }
        unsent?.append(wire.bytes)
        return true
    }

    func becameWritable() {
        guard socket.awaitsRoom else { return }
        socket.awaitsRoom = false
        if let unsent {
            let count = unsent.count
            guard socket.send(unsent) else { return peerGone() }
            if unsent.count < count { hasSentUnsent = true }
            guard unsent.isEmpty else { return }
            self.unsent = nil
        }
        guard hasEndedWriting else {
            delegate?.transportWritable()
            return
        }
        if !halfClose() { peerGone() }
    }

    override func hasSentMore() -> Bool { exchange(&hasSentUnsent, with: false) }

    // MARK: Closing

    override func endWriting() -> Bool {
        guard socket.isOpen, !isClosing else { return false }
        codec?.finish()
        return sendWire() && halfClose()
    }

    /// Keeps reading, and shuts down writing once nothing is unsent.
    /// - Returns: false when the connection has ended.
    private func halfClose() -> Bool {
        hasEndedWriting = true
        socket.isReading = true
        return unsent != nil || socket.shutDownWriting()
    }

    func peerGone() {
        if let delegate { return delegate.peerEnded("tcp_closed") }
        setup?.peerEnded()
        abort()
    }

    func timeOut(now: Int64) {
        guard let delegate else {
            setup?.timedOut()
            return abort()
        }
        deadline = now.advanced(byTimeout: idleTimeout)
        if !delegate.isKeptWaiting { delegate.peerEnded("idle_timeout") }
    }

    /// Closing a socket with unread input resets the connection and drops what the kernel has not delivered. So TLS and
    /// WebSocket linger, discarding input, until the peer closes.
    override func close() {
        guard socket.isOpen, !isClosing else { return }
        codec?.finish()
        guard sendWire(), unsent != nil || codec?.expectsInput == true, halfClose() else { return abort() }
        isClosing = true
        setDeadline(MonotonicClock.milliseconds + Self.lingerTimeout)
        (setup, codec, delegate) = (nil, nil, nil)
    }

    /// Closes the socket at once and drops the unsent bytes.
    func abort() {
        guard socket.isOpen else { return }
        socket.close()
        deadline = .max
        (setup, codec, place, unsent) = (nil, nil, nil, nil)
        listener.release()
        table.remove(token: socket.token)
        delegate = nil
    }

    private func setDeadline(_ deadline: Int64) {
        self.deadline = deadline
        table.schedule(deadline)
    }
}

extension Int64 {
    /// This time plus a timeout, where `.max` means never.
    func advanced(byTimeout timeout: Int64) -> Int64 { timeout > .max - self ? .max : self + timeout }
}
