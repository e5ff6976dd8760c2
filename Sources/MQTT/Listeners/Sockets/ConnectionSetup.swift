import Access
import Buffers
import ConfigSchema
import TLS

/// The stages of a connection before MQTT, each optional: PROXY header, TLS handshake, WebSocket upgrade.
///
/// It does no I/O: its answers are appended to ``SocketBuffers/wire``. Times are monotonic milliseconds.
final class ConnectionSetup {
    enum Progress {
        case needsMore
        /// The connection closes after the answer, if there is one.
        case refused
        /// Carries the bytes that followed the last stage, decrypted.
        case ready([UInt8])
    }

    private enum Stage {
        case proxyHeader
        case handshake(TLSSession, CertificateSet)
        case request(WebSocketRules)
        case finished
    }

    /// Room for the largest PROXY header, certificate chain and HTTP request. It also covers bytes that no stage stores,
    /// such as refused renegotiations and empty lines.
    private static let maxReceived = 256 * 1024

    let expectsProxyHeader: Bool
    private(set) var endpoints: Endpoints
    private(set) var place: AddressPlace?
    /// When the current stage times out.
    private(set) var deadline = Int64.max
    /// When the client could begin to send its request or its CONNECT.
    private(set) var startedAt: Int64 = 0
    /// Whether the listener uses TLS and the handshake has not finished.
    private(set) var needsHandshake: Bool

    private let listener: Listener
    private let requestTimeout: Int64
    private let buffers: SocketBuffers
    private var stage = Stage.proxyHeader
    private var proxyParser = ProxyHeaderParser(isRequired: false)
    private var requestReader = UpgradeRequestReader(maxSize: ListenerContext.maximumConnectSize)
    private var tls: TLSSession?
    private var received = 0
    /// Whether the client's first byte begins a TLS handshake; nil until it has sent one.
    private var speaksTLS: Bool?

    init(_ accepted: Accepted, requestTimeout: Int64, buffers: SocketBuffers) {
        listener = accepted.listener
        endpoints = accepted.endpoints
        needsHandshake = accepted.listener.certificates != nil
        self.requestTimeout = requestTimeout
        self.buffers = buffers
        switch accepted.opening {
        case .client: expectsProxyHeader = false
        case .header(let isRequired):
            expectsProxyHeader = true
            proxyParser = ProxyHeaderParser(isRequired: isRequired)
        }
    }

    func start(now: Int64) -> Progress {
        guard expectsProxyHeader else { return startClient(with: [], now: now) }
        deadline = now.advanced(byTimeout: listener.context.proxyTimeout)
        return .needsMore
    }

    func feed(_ bytes: Bytes, now: Int64) -> Progress {
        received += bytes.count
        let progress = advance(bytes, now: now)
        guard case .needsMore = progress, received > Self.maxReceived else { return progress }
        note(needsHandshake ? .tlsError : .notUpgrade, "the client sent too many bytes")
        return .refused
    }

    private func advance(_ bytes: Bytes, now: Int64) -> Progress {
        switch stage {
        case .proxyHeader: readProxyHeader(bytes, now: now)
        case .handshake(let session, let set):
            bytes.isEmpty ? .needsMore : continueHandshake(bytes, session, set, now: now)
        case .request(let rules): readRequest(decrypt(bytes), rules)
        case .finished: .ready(Array(decrypt(bytes)))
        }
    }

    func timedOut() {
        switch stage {
        case .proxyHeader: listener.context.sayNoHeader(from: endpoints.peerHost)
        case .handshake: note(speaksTLS == false ? .notTLS : .handshakeTimeout)
        case .request: note(.notUpgrade, "the request timed out")
        case .finished: break
        }
    }

    /// A peer that closes without sending anything, as a load balancer's check does, was not refused.
    func peerEnded() {
        if case .handshake = stage, let speaksTLS { note(speaksTLS ? .handshakeAborted : .notTLS) }
    }

    private func note(_ cause: RefusalCause, _ detail: String? = nil) {
        listener.context.noteRefusal(cause, from: endpoints.peerName, detail: detail)
    }

    /// The layers of the finished connection; nil for plain TCP.
    func makeCodec() -> StreamCodec? {
        let frames = listener.webSocket.map { WebSocketDecoder(maxFrameSize: $0.maxFrameSize) }
        return tls == nil && frames == nil ? nil : StreamCodec(tls: tls, frames: frames, buffers: buffers)
    }

    var idleTimeout: Int64 { listener.webSocket == nil ? .max : listener.options.webSocketIdleTimeout }

    // MARK: PROXY header

    private func readProxyHeader(_ bytes: Bytes, now: Int64) -> Progress {
        var taken = 0
        switch proxyParser.feed(bytes, taken: &taken) {
        case .needsMore: return .needsMore
        case .failed(let error):
            listener.context.sayBadHeader(error, from: endpoints.peerHost)
            return .refused
        case .header(let header):
            endpoints.replace(by: header)
            return startClient(with: Array(bytes[taken...]), now: now)
        case .absent: return startClient(with: proxyParser.held + bytes[taken...], now: now)
        }
    }

    private func startClient(with bytes: [UInt8], now: Int64) -> Progress {
        guard isTrustedHTTPProxy || takePlace() else { return .refused }
        if let certificates = listener.certificates {
            let set = certificates.current
            do throws(TLSError) { stage = .handshake(try TLSSession(set.context), set) } catch {
                noteHandshakeFailure(error)
                return .refused
            }
            deadline = now.advanced(byTimeout: certificates.handshakeTimeout)
        } else {
            startProtocol(now: now)
        }
        return bytes.withUnsafeBytes { advance($0, now: now) }
    }

    /// Whether the HTTP request may name the client, whose address then counts instead of the peer's.
    private var isTrustedHTTPProxy: Bool {
        listener.webSocket != nil && listener.context.trusts(NetworkAddress(endpoints.peerHost))
    }

    /// - Returns: false when the client's address has reached its connection limit.
    private func takePlace() -> Bool {
        do throws(AddressIsFull) { place = try listener.context.takePlace(for: endpoints.peerHost) } catch {
            return false
        }
        return true
    }

    private func startProtocol(now: Int64) {
        stage = listener.webSocket.map { .request($0) } ?? .finished
        startedAt = now
        deadline = now.advanced(byTimeout: requestTimeout)
    }

    // MARK: TLS

    private func continueHandshake(_ bytes: Bytes, _ session: TLSSession, _ set: CertificateSet, now: Int64) -> Progress
    {
        // The content type of a handshake record. [RFC 8446 §5.1]
        if speaksTLS == nil { speaksTLS = bytes.first == 22 }
        do throws(TLSError) {
            guard let rest = try session.handshake(bytes, wire: buffers.wire) else { return .needsMore }
            if let certificate = session.peerCertificate { try accept(certificate, set) }
            tls = session
            needsHandshake = false
            startProtocol(now: now)
            return advance(rest, now: now)
        } catch {
            noteHandshakeFailure(error)
            return .refused
        }
    }

    private func accept(_ certificate: Certificate, _ set: CertificateSet) throws(TLSError) {
        do {
            try set.checkClient(certificate)
            let names = try CertificateNames(certificate)
            endpoints.certificate = PeerCertificate(
                commonName: names.commonName, subject: names.subject, alternativeNames: names.alternativeNames)
        } catch {
            // A rejected client gets neither the end of the handshake nor a session ticket.
            buffers.wire.removeAll()
            throw TLSError("\(error)", kind: .certificateRefused(subject: certificate.subject))
        }
    }

    private func noteHandshakeFailure(_ error: TLSError) {
        guard speaksTLS != false else { return note(.notTLS) }
        let cause = RefusalCause(handshakeError: error)
        guard case .certificateRefused(let subject) = error.kind else { return note(cause, error.description) }
        listener.context.noteRefusedCertificate(
            cause, subject: subject, from: endpoints.peerName, reason: error.description)
    }

    private func decrypt(_ bytes: Bytes) -> Bytes {
        guard let tls else { return bytes }
        buffers.plaintext.removeAll()
        tls.decrypt(bytes, into: buffers.plaintext, wire: buffers.wire)
        return buffers.plaintext.bytes
    }

    // MARK: WebSocket upgrade

    private func readRequest(_ bytes: Bytes, _ rules: WebSocketRules) -> Progress {
        switch requestReader.feed(bytes) {
        case .needsMore: return tls?.hasEnded == true ? .refused : .needsMore
        case .tooLarge:
            note(.notUpgrade, "the request is too large")
            return .refused
        case .malformed:
            note(.notUpgrade, "the bytes are not an HTTP request")
            return refuse(with: WebSocketRules.badRequest)
        case .request(let head, let rest):
            if rules.isFromRemote(head) { endpoints.isProxiedFromRemote = true }
            let isForwarded = isTrustedHTTPProxy
            if isForwarded {
                rules.applyForwardedAddress(of: head, to: &endpoints, isTrusted: { listener.context.trusts($0) })
            }
            if let (cause, detail) = rules.objection(to: head) {
                note(cause, detail)
                return refuse(with: rules.refusal(of: head))
            }
            return send(rules.upgradeResponse(to: head)) && (!isForwarded || takePlace()) ? .ready(rest) : .refused
        }
    }

    private func refuse(with response: String) -> Progress {
        if send(response) { tls?.shutDown(wire: buffers.wire) }
        return .refused
    }

    private func send(_ text: String) -> Bool {
        if let tls { return Array(text.utf8).withUnsafeBytes { tls.encrypt($0, wire: buffers.wire) } }
        buffers.wire.append(text)
        return true
    }
}
