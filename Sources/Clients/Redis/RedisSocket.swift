import Buffers
import ConfigSchema
import Glibc
import TLS

/// A non-blocking TCP connection, with or without TLS. Confined to one thread at a time.
///
/// It has no state for connecting: until then Linux answers `send` and `recv` with `EAGAIN`, or with the reason for the failure.
final class RedisSocket {
    private static var readSize: Int { 32 << 10 }

    let descriptor: Int32
    /// What ``flush()`` sends.
    let output: OutputBuffer
    private(set) var isShakingHands: Bool
    private let server: ServerAddress
    private let tls: TLSSession?
    /// Without TLS it is ``output``.
    private let wire: OutputBuffer
    private let received = OutputBuffer()
    private let plaintext = OutputBuffer()
    private var isConnected = false
    private var hasReceived = false

    init(_ endpoint: Endpoint, tls context: TLSContext?) throws(RedisError) {
        server = endpoint.server
        do throws(TLSError) {
            if let context { tls = try TLSSession(context, host: endpoint.server.host) } else { tls = nil }
        } catch { throw RedisError(.connection, error.description) }
        output = OutputBuffer()
        wire = context == nil ? output : OutputBuffer()
        isShakingHands = context != nil
        let type = SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue
        descriptor = socket(endpoint.family, Int32(type), 0)
        guard descriptor >= 0 else { throw failure(errno) }
        var enabled: Int32 = 1
        guard setsockopt(descriptor, Int32(IPPROTO_TCP), TCP_NODELAY, &enabled, 4) == 0 else { throw failure(errno) }
        TCPKeepAlive.enable(on: descriptor)
        let code = endpoint.address.withUnsafeBytes { [descriptor] in
            let address = $0.baseAddress?.assumingMemoryBound(to: sockaddr.self)
            return connect(descriptor, address, socklen_t($0.count)) == 0 ? 0 : errno
        }
        guard code == 0 || code == EINPROGRESS else { throw failure(code) }
        _ = try decrypt(Bytes(start: nil, count: 0))
    }

    deinit { if descriptor >= 0 { close(descriptor) } }

    var wantsWrite: Bool { !wire.isEmpty }

    /// Sends as much as the socket takes.
    func flush() throws(RedisError) {
        if let tls, !isShakingHands, !output.isEmpty {
            guard tls.encrypt(output.bytes, wire: wire) else { throw end(of: tls) }
            output.removeAll()
        }
        while !wire.isEmpty {
            let count = send(descriptor, wire.bytes.baseAddress, wire.count, Int32(MSG_NOSIGNAL))
            if count >= 0 {
                isConnected = true
                wire.consume(count)
            } else if errno == EAGAIN {
                return
            } else if errno == EPIPE || errno == ECONNRESET {
                // A server may say why it closes the connection, so `receive` reports the end.
                wire.removeAll()
            } else if errno != EINTR {
                throw failure(errno)
            }
        }
    }

    /// - Returns: nil if nothing has arrived. The bytes are valid until the next call.
    func receive() throws(RedisError) -> Bytes? {
        if let tls, tls.hasEnded { throw end(of: tls) }
        received.reserve(Self.readSize)
        let count = recv(descriptor, received.writePointer, Self.readSize, 0)
        if count < 0, errno == EAGAIN || errno == EINTR { return nil }
        guard count > 0 else { throw count == 0 ? hangUp : failure(errno) }
        hasReceived = true
        return try decrypt(Bytes(start: received.writePointer, count: count))
    }

    private func decrypt(_ bytes: Bytes) throws(RedisError) -> Bytes {
        guard let tls else { return bytes }
        var rest: Bytes? = bytes
        if isShakingHands {
            do { rest = try tls.handshake(bytes, wire: wire) } catch {
                throw RedisError(.connection, "the TLS handshake with \(server) failed: \(error)")
            }
            isShakingHands = rest == nil
        }
        plaintext.removeAll()
        if let rest { tls.decrypt(rest, into: plaintext, wire: wire) }
        return plaintext.bytes
    }

    private var hangUp: RedisError {
        let advice = tls == nil && !hasReceived ? "; if it requires TLS, set ssl.enable" : ""
        return RedisError(hangUp: "\(server) closed the connection" + advice)
    }

    private func end(of tls: TLSSession) -> RedisError {
        tls.failure.map { RedisError(.connection, "the connection to \(server) was lost: \($0)") } ?? hangUp
    }

    private func failure(_ code: Int32) -> RedisError {
        guard code != ECONNRESET else { return hangUp }
        let problem = isConnected ? "the connection to \(server) was lost" : "cannot connect to \(server)"
        return RedisError(.connection, "\(problem): \(String(cString: strerror(code)))")
    }
}
