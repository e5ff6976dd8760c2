package import Buffers
import CSSL

/// Takes the bytes that a ``TLSSession`` has for its peer.
package protocol TLSOutput: AnyObject {
    func append(_ bytes: Bytes)
}

extension OutputBuffer: TLSOutput {}

/// One side of a TLS connection.
///
/// OpenSSL never sees the socket: a custom BIO reads from and appends to the buffers of the current call. So it makes no
/// system call, raises no SIGPIPE, and never has to retry a write. It frees its record buffers between calls.
///
/// Successive calls may come from different threads. No result depends on the thread's error queue, and a failure empties it.
package final class TLSSession {
    /// The most plaintext that one record holds.
    package static var maxRecordSize: Int { 16 * 1024 }

    private let ssl: OpaquePointer
    /// Its callbacks run during the handshake.
    private let context: TLSContext
    /// What the BIO reads and writes during a call.
    private var input = Bytes(start: nil, count: 0)
    private var output: (any TLSOutput)?
    private var refusedCertificate: Certificate?
    /// The peer has sent close_notify, or the session has failed.
    package private(set) var hasEnded = false
    package private(set) var failure: TLSError?

    /// - Parameter host: for a client, the name or IP address that the server's certificate must have; nil for any.
    /// - Parameter sendsHost: whether a name is also sent to the server (SNI).
    package init(_ context: TLSContext, host: String? = nil, sendsHost: Bool = true) throws(TLSError) {
        guard let ssl = SSL_new(context.pointer) else { throw .fromLibrary("cannot create a TLS session") }
        self.ssl = ssl
        self.context = context
        guard let method = Self.bioMethod, let bio = BIO_new(method) else {
            throw .fromLibrary("cannot create a TLS session")
        }
        // Unretained: this object owns `ssl`, which owns the BIO.
        BIO_set_data(bio, Unmanaged.passUnretained(self).toOpaque())
        BIO_set_init(bio, 1)
        SSL_set_bio(ssl, bio, bio)
        if context.role == .server { SSL_set_accept_state(ssl) } else { SSL_set_connect_state(ssl) }
        if let host { try expect(host, sends: sendsHost) }
    }

    deinit { SSL_free(ssl) }

    private func expect(_ host: String, sends: Bool) throws(TLSError) {
        // An IP address is not sent as a server name. [RFC 6066 §3]
        if X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(ssl), host) == 1 { return }
        ERR_clear_error()
        guard SSL_set1_host(ssl, host) == 1, !sends || sluice_ssl_set_server_name(ssl, host) == 1 else {
            throw .fromLibrary("\(host) is not a host name")
        }
    }

    package var peerCertificate: Certificate? { SSL_get1_peer_certificate(ssl).map { Certificate(owning: $0) } }

    /// A client begins with a call without bytes.
    /// - Returns: the bytes that follow the handshake; nil while it needs more.
    package func handshake(_ bytes: Bytes, wire: some TLSOutput) throws(TLSError) -> Bytes? {
        input = bytes
        output = wire
        ERR_clear_error()
        defer {
            input = Bytes(start: nil, count: 0)
            ERR_clear_error()
        }
        let status = SSL_do_handshake(ssl)
        if status == 1 { return input }
        // `SSL_want` also says "reading" after a malformed record.
        if SSL_get_error(ssl, status) == SSL_ERROR_WANT_READ {
            // A resumption does not verify the client's chain, so it must not extend the session with another ticket.
            if SSL_session_reused(ssl) == 1, peerCertificate != nil { SSL_set_num_tickets(ssl, 0) }
            return nil
        }
        let result = Int32(truncatingIfNeeded: SSL_get_verify_result(ssl))
        guard context.verifiesPeer, result != X509_V_OK else { throw .fromLibrary("protocol error") }
        let isOtherHost = result == X509_V_ERR_HOSTNAME_MISMATCH || result == X509_V_ERR_IP_ADDRESS_MISMATCH
        throw TLSError(
            "the peer's certificate is invalid: \(String(cString: X509_verify_cert_error_string(Int(result))))",
            kind: isOtherHost ? .hostMismatch : .certificateRefused(subject: refusedCertificate?.subject))
    }

    /// Called while OpenSSL verifies a chain, because the session does not store a certificate that failed.
    static func noteRefusal(in verification: OpaquePointer?) {
        guard let ssl = X509_STORE_CTX_get_ex_data(verification, SSL_get_ex_data_X509_STORE_CTX_idx()),
            let certificate = X509_STORE_CTX_get0_cert(verification), X509_up_ref(certificate) == 1
        else { return }
        owner(of: SSL_get_rbio(OpaquePointer(ssl))).refusedCertificate = Certificate(owning: certificate)
    }

    /// Appends the plaintext of all complete records. OpenSSL keeps an incomplete one.
    package func decrypt(_ bytes: Bytes, into plaintext: OutputBuffer, wire: OutputBuffer) {
        var rest = bytes
        while !rest.isEmpty, !hasEnded {
            plaintext.reserve(Self.maxRecordSize)
            plaintext.advance(decryptRecord(&rest, into: plaintext.writePointer, wire: wire))
        }
    }

    /// Consumes `bytes` up to the end of the next record with data. Call it until they are used up or the session has
    /// ended: there is no read-ahead, so OpenSSL then holds no plaintext.
    /// - Parameter target: has room for ``maxRecordSize`` bytes.
    /// - Returns: the number of bytes stored there.
    package func decryptRecord(_ bytes: inout Bytes, into target: UnsafeMutableRawPointer?, wire: some TLSOutput) -> Int
    {
        input = bytes
        output = wire
        let count = SSL_read(ssl, target, Int32(Self.maxRecordSize))
        if count <= 0, SSL_want(ssl) != SSL_READING || input.count == bytes.count { endAfterRead() }
        bytes = input
        input = Bytes(start: nil, count: 0)
        return Int(max(0, count))
    }

    /// - Returns: false when the session has failed.
    package func encrypt(_ bytes: Bytes, wire: some TLSOutput) -> Bool {
        guard failure == nil else { return false }
        output = wire
        var written = 0
        if SSL_write_ex(ssl, bytes.baseAddress, bytes.count, &written) == 1 { return true }
        fail("a TLS write failed")
        return false
    }

    /// Writes close_notify, unless the session has failed.
    package func shutDown(wire: some TLSOutput) {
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
        failure = .fromLibrary(problem)
    }

    // MARK: The BIO

    /// Immutable once built, and never freed.
    nonisolated(unsafe) private static let bioMethod: OpaquePointer? = {
        guard let method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "sluice") else { return nil }
        BIO_meth_set_read(method) { bio, target, size in
            let count = TLSSession.owner(of: bio).takeInput(
                UnsafeMutableRawBufferPointer(start: target, count: Int(max(0, size))))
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

    private func takeInput(_ target: UnsafeMutableRawBufferPointer) -> Int {
        let count = min(target.count, input.count)
        target.copyMemory(from: Bytes(rebasing: input[..<count]))
        input = Bytes(rebasing: input[count...])
        return count
    }
}
