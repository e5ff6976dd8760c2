import NIOCore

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
    /// The other end accepted the connection, and did not finish the handshake in time.
    var isTimeout = false
    var text: String
}

/// One TLS connection of the mesh: the handshake of ``HandshakeMessages``, then whoever uses it.
///
/// Confined to the mesh's event loop, hence the unchecked conformance.
final class MeshConnection: MeshSocketDelegate, @unchecked Sendable {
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
    private var socket: (any MeshSocket)?
    /// Of the other end, once proven.
    var hello: MeshHello?
    let isDialer: Bool
    var user: (any ConnectionUser)?
    /// Fault injection: nothing goes out, and what comes in is forgotten.
    var isMuted = false
    /// Fault injection: whose hello was not answered.
    var unanswered: NodeName?

    init(core: MeshCore, dialing request: Request) {
        self.core = core
        self.request = request
        isDialer = true
    }

    /// - Parameter fingerprint: of the certificate that this node presents.
    init(core: MeshCore, accepting fingerprint: [UInt8]) {
        self.core = core
        certificate = fingerprint
        isDialer = false
    }

    var isOpen: Bool { socket != nil }
    var isWritable: Bool { socket?.isWritable ?? false }
    var remoteAddress: String { socket?.remoteAddress?.description ?? "" }
    var carriesRaft: Bool { user is RaftStreamReader || user is RaftStreamWriter }

    // MARK: Socket

    func connected(_ socket: any MeshSocket) {
        self.socket = socket
        var limit = core.options.handshakeMilliseconds
        // An attempt to resume a link leaves time for another one before the peer is declared down.
        if let request, request.hello.intent == .link, request.expected.flatMap({ core.peers[$0] })?.isUp == true {
            limit = min(limit, max(1000, core.options.failureMilliseconds / 2))
        }
        timeout = core.loop.scheduleTask(in: .milliseconds(Int64(limit))) { [weak self] in
            self?.fail(nil, "the handshake timed out", counts: \.timedOut)
        }
        if !isDialer { core.opened(self) }
    }

    func connectFailed(_ reason: String, isRefused: Bool) {
        finish(.failure(DialFailure(isConnectionRefused: isRefused, text: reason)))
    }

    func received(_ buffer: inout ByteBuffer) {
        if isMuted || !isOpen { return }
        if let user { return user.received(&buffer) }
        accumulated.writeBuffer(&buffer)
        readMessages()
    }

    func readComplete() { user?.readComplete() }
    func writabilityChanged() { user?.writabilityChanged() }
    var mayRead: Bool { user?.mayRead ?? true }

    /// Goes on reading after ``ConnectionUser/mayRead`` has become true.
    func resumeReading() { socket?.resumeReading() }

    func disconnected(_ reason: String, isError: Bool) {
        fail(isError ? .malformed : nil, reason, counts: isError ? \.garbage : \.closed)
    }

    // MARK: Writing and closing

    func write(_ buffer: ByteBuffer) {
        if !isMuted { socket?.write(buffer) }
    }

    /// Ends it; the user is told.
    func close(_ reason: String) { end(reason) }

    /// Ends it when what was written has left.
    /// - Parameter timeout: after which it ends anyway, so that a peer that does not read cannot keep it open.
    func closeAfterFlush(_ reason: String, timeout: TimeAmount = .seconds(1)) {
        socket?.whenFlushed { [self] in end(reason) }
        guard isOpen else { return }
        core.loop.scheduleTask(in: timeout) { [weak self] in self?.end(reason) }
    }

    func end(_ reason: String) {
        guard let socket = socket.take() else { return }
        stage = .ended
        timeout?.cancel()
        core.closed(self)
        socket.close()
        let user = user
        self.user = nil
        user?.closed(reason)
        finish(.failure(DialFailure(text: reason)))
    }

    /// Ends a handshake, or a connection that has failed.
    /// - Parameter refusal: nil if nothing that the other end has sent was wrong.
    func fail(
        _ refusal: MeshRefusal?, _ text: String, counts counter: WritableKeyPath<MeshCounters.Refused, Int>
    ) {
        guard isOpen else { return }
        switch stage {
        case .established, .ended: return end(text)
        default: break
        }
        let isTimeout = counter == \MeshCounters.Refused.timedOut
        if isDialer {
            finish(
                .failure(DialFailure(refusal: refusal == .malformed ? nil : refusal, isTimeout: isTimeout, text: text)))
        } else {
            core.counters.refused[keyPath: counter] += 1
            if let refusal {
                core.complain(refusal, text, from: remoteAddress)
            } else {
                core.noteUnfinishedHandshake(
                    text, isTimeout: isTimeout, from: remoteAddress)
            }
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
        while isOpen, user == nil {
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
