import Buffers
import TLS

/// Translates between a socket's bytes and MQTT's, through TLS, WebSocket or both. It does no I/O: what is to be sent is
/// appended to ``SocketBuffers/wire``.
///
/// Decoding consumes all of its input, so epoll's view of the socket is complete: no decoded byte waits in here.
final class StreamCodec {
    /// Why no more input is decoded.
    struct Ending {
        /// As the `client.disconnected` event reports it.
        let reason: String
        var error: String?
    }

    private let tls: TLSSession?
    private var frames: WebSocketDecoder?
    private let buffers: SocketBuffers
    private var closeCode = WebSocketCloseCode.normal
    private var isFinished = false
    private(set) var ending: Ending?

    init(tls: TLSSession?, frames: WebSocketDecoder?, buffers: SocketBuffers) {
        self.tls = tls
        self.frames = frames
        self.buffers = buffers
    }

    var isWebSocket: Bool { frames != nil }

    /// False once the peer has ended the stream in good order.
    var expectsInput: Bool { ending == nil || ending?.error != nil }

    /// - Returns: the MQTT bytes, which lie in `bytes` or in `plaintext`.
    func decode(_ bytes: MutableBytes, plaintext: OutputBuffer, answersPings: Bool) -> Bytes {
        guard ending == nil else { return Bytes(start: nil, count: 0) }
        guard let tls else { return decodeDecrypted(bytes, answersPings: answersPings) }
        plaintext.removeAll()
        tls.decrypt(Bytes(bytes), into: plaintext, wire: buffers.wire)
        return decodeDecrypted(MutableBytes(mutating: plaintext.bytes), answersPings: answersPings)
    }

    /// The part of ``decode(_:plaintext:answersPings:)`` that follows TLS.
    func decodeDecrypted(_ bytes: MutableBytes, answersPings: Bool) -> Bytes {
        if let tls, tls.hasEnded { ending = Ending(reason: "tcp_closed", error: tls.failure?.description) }
        let pongs = answersPings && !isFinished ? buffers.frames : nil
        guard let result = frames?.decode(bytes, pongs: pongs) else { return Bytes(bytes) }
        // A TLS failure here shows again in the next read or write.
        _ = flushFrames()
        switch result.end {
        case nil: break
        case .closed?: ending = Ending(reason: "normal_closure")
        case .violation(let code)?:
            closeCode = code
            ending = Ending(reason: code == .tooLarge ? "frame_too_large" : "protocol_error", error: frames?.failure)
        }
        return Bytes(rebasing: bytes[..<result.count])
    }

    /// - Returns: false when nothing can be sent any more.
    func encode(_ bytes: Bytes) -> Bool {
        guard !isFinished else { return false }
        guard isWebSocket else { return tls?.encrypt(bytes, wire: buffers.wire) ?? false }
        WebSocketOpcode.binary.appendFrame(bytes, to: tls == nil ? buffers.wire : buffers.frames)
        return flushFrames()
    }

    /// Encodes the close frame and TLS's close_notify, once.
    func finish() {
        guard !isFinished else { return }
        isFinished = true
        if isWebSocket {
            withUnsafeBytes(of: closeCode.rawValue.bigEndian) {
                WebSocketOpcode.close.appendFrame($0, to: buffers.frames)
            }
        }
        if flushFrames() { tls?.shutDown(wire: buffers.wire) }
    }

    private func flushFrames() -> Bool {
        let pending = buffers.frames
        guard !pending.isEmpty else { return true }
        defer { pending.removeAll() }
        if let tls { return tls.encrypt(pending.bytes, wire: buffers.wire) }
        buffers.wire.append(pending.bytes)
        return true
    }
}
