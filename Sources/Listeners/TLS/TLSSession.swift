import Buffers
import CSSL

/// The server side of one TLS connection.
///
/// OpenSSL never sees the socket: a custom BIO reads from and appends to the buffers of the current call. So it makes no
/// system call, raises no SIGPIPE, and never has to retry a write. It frees its record buffers between calls.
///
/// Successive calls may come from different threads. No result depends on the thread's error queue, and a failure empties it.
final class TLSSession {
    private static let maxRecordSize = 16 * 1024

    private let ssl: OpaquePointer
    /// What the BIO reads and writes during a call.
    private var input = Bytes(start: nil, count: 0)
    private var output: OutputBuffer?
    /// The peer has sent close_notify, or the session has failed.
    private(set) var hasEnded = false
    private(set) var failure: String?

    init(_ context: TLSContext) throws(TLSError) {
        guard let ssl = SSL_new(context.defaultIdentity.pointer) else { throw .fromLibrary("no TLS session") }
        self.ssl = ssl
        guard let method = Self.bioMethod, let bio = BIO_new(method) else { throw .fromLibrary("no TLS session") }
        // Unretained: this object owns `ssl`, which owns the BIO.
        BIO_set_data(bio, Unmanaged.passUnretained(self).toOpaque())
        BIO_set_init(bio, 1)
        SSL_set_bio(ssl, bio, bio)
        SSL_set_accept_state(ssl)
    }

    deinit { SSL_free(ssl) }

    var peerCertificate: Certificate? { SSL_get1_peer_certificate(ssl).map { Certificate(owning: $0) } }

    /// - Returns: the bytes that follow the handshake; nil while it needs more.
    func handshake(_ bytes: Bytes, wire: OutputBuffer) throws(TLSError) -> Bytes? {
        (input, output) = (bytes, wire)
        defer {
            input = Bytes(start: nil, count: 0)
            ERR_clear_error()
        }
        if SSL_do_handshake(ssl) == 1 { return input }
        if SSL_want(ssl) == SSL_READING {
            // A resumption does not verify the client's chain, so it must not extend the session with another ticket.
            if SSL_session_reused(ssl) == 1, peerCertificate != nil { SSL_set_num_tickets(ssl, 0) }
            return nil
        }
        let result = SSL_get_verify_result(ssl)
        guard result != Int(X509_V_OK) else { throw .fromLibrary("protocol error") }
        throw TLSError("the client's certificate is invalid: \(String(cString: X509_verify_cert_error_string(result)))")
    }

    /// Appends the plaintext of all complete records. OpenSSL keeps an incomplete one.
    func decrypt(_ bytes: Bytes, into plaintext: OutputBuffer, wire: OutputBuffer) {
        (input, output) = (bytes, wire)
        // There is no read-ahead and room for a whole record, so OpenSSL holds no plaintext once the input is used up.
        while !input.isEmpty, !hasEnded {
            plaintext.reserve(Self.maxRecordSize)
            let unread = input.count
            let count = SSL_read(ssl, plaintext.writePointer, Int32(Self.maxRecordSize))
            if count > 0 {
                plaintext.advance(Int(count))
            } else if SSL_want(ssl) != SSL_READING || input.count == unread {
                endAfterRead()
            }
        }
        input = Bytes(start: nil, count: 0)
    }

    /// - Returns: false when the session has failed.
    func encrypt(_ bytes: Bytes, wire: OutputBuffer) -> Bool {
        guard failure == nil else { return false }
        output = wire
        var written = 0
        if SSL_write_ex(ssl, bytes.baseAddress, bytes.count, &written) == 1 { return true }
        fail("a TLS write failed")
        return false
    }

    /// Writes close_notify, unless the session has failed.
    func shutDown(wire: OutputBuffer) {
        guard failure == nil else { return }
        output = wire
        if SSL_shutdown(ssl) < 0 { fail("the TLS shutdown failed") }
    }

    private func endAfterRead() {
        hasEnded = true
        let isClean = SSL_get_shutdown(ssl) & SSL_RECEIVED_SHUTDOWN != 0 && SSL_in_init(ssl) == 0
        if isClean { ERR_clear_error() } else { fail("a TLS read failed") }
    }

    private func fail(_ problem: String) {
        hasEnded = true
        failure = TLSError.fromLibrary(problem).description
    }

    // MARK: The BIO

    /// Immutable once built, and never freed.
    nonisolated(unsafe) private static let bioMethod: OpaquePointer? = {
        guard let method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "sluice") else { return nil }
        BIO_meth_set_read(method) { bio, target, size in
            let count = TLSSession.owner(of: bio).takeInput(MutableBytes(start: target, count: Int(max(0, size))))
            BIO_clear_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY)
            if count > 0 { return Int32(count) }
            BIO_set_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY)
            return -1
        }
        BIO_meth_set_write(method) { bio, source, count in
            guard let output = TLSSession.owner(of: bio).output else { return -1 }
            output.append(Bytes(start: source, count: Int(max(0, count))))
            return count
        }
        BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
        return method
    }()

    private static func owner(of bio: OpaquePointer?) -> TLSSession {
        Unmanaged<TLSSession>.fromOpaque(BIO_get_data(bio)).takeUnretainedValue()
    }

    private func takeInput(_ target: MutableBytes) -> Int {
        let count = min(target.count, input.count)
        target.copyMemory(from: Bytes(rebasing: input[..<count]))
        input = Bytes(rebasing: input[count...])
        return count
    }
}
