package import Access
import Buffers
import ConfigSchema
package import Logging
package import NodeConfig
package import Synchronization

/// What a listener's connections share: its name, its limits, whom it trusts, how many there are.
package final class ListenerContext: Sendable {
    /// Bytes that a client may send before its CONNECT has been accepted.
    package static let maximumConnectSize = 64 * 1024

    /// What a connection begins with.
    enum Opening {
        /// The client's bytes; a PROXY header in its first ones is an error worth a line.
        case client
        /// A PROXY header, which may be absent unless it is required.
        case header(isRequired: Bool)
    }

    /// As `ctl listeners` shows it: `tcp:default`.
    package let id: String
    package let kind: ListenerOptions.Kind
    package let reference: ListenerOptions.Reference
    package let authentication: ListenerOptions.Authentication
    package let mountpoint: Mountpoint?
    package let usesTLS: Bool
    package let maxConnections: Int
    package let maxConnectionsPerAddress: Int
    let noDelay: Bool
    package let highWaterMark: Int
    /// Milliseconds that a full socket may go without its client taking a byte; `.max` for any time.
    package let sendTimeout: Int64
    let receiveBuffer: Int?
    let sendBuffer: Int?
    let keepAlive: (idle: Int, interval: Int, probes: Int)?
    let proxyMode: ListenerOptions.ProxyMode
    /// Milliseconds.
    let proxyTimeout: Int64
    let connectionRate: TokenRate?
    private let trustedAddresses: [AddressRange]
    private let clientRates: ReceiveRates
    /// Nil where all clients together may send what they like.
    private let sharedLimiter: SharedReceiveLimiter?
    /// Of proxies and addresses: a line of a kind and listener in ten seconds.
    private let lines: LogThrottle
    /// Of client certificates: five lines in ten seconds, since their reasons differ.
    private let certificateLines: LogThrottle
    /// Of handshakes and upgrades, which scanners fail all day: a line of a cause in a minute.
    private let setupLines: LogThrottle
    private let tally = Mutex(RefusalTally())
    /// Nil where an address may have any number of connections.
    private let places: AddressPlaces?
    /// An operator has closed it: it takes no clients, also none whose connections have come already.
    package let isStopped = Atomic<Bool>(false)
    /// Why the last attempt to open its socket again has failed. The acceptor writes it.
    package let socketError = Mutex<String?>(nil)
    /// The connected clients that were accepted without a login.
    package let clientsWithoutLogin = Atomic<Int>(0)
    /// The last peer that was refused as a proxy, and when, in monotonic milliseconds.
    private let untrusted = Mutex<(peer: String, time: Int64)?>(nil)
    private let connections = Atomic<Int>(0)
    private let refused = Atomic<Int>(0)
    private let refusedByAddress = Atomic<Int>(0)

    package init(_ options: ListenerOptions, logger: Logger) {
        id = options.id
        kind = options.kind
        reference = options.reference
        authentication = options.authentication
        mountpoint = options.mountpoint
        usesTLS = options.tls != nil
        maxConnections = options.maxConnections
        maxConnectionsPerAddress = options.maxConnectionsPerAddress
        noDelay = options.noDelay
        highWaterMark = options.highWaterMark
        sendTimeout = options.sendTimeout
        receiveBuffer = options.receiveBuffer
        sendBuffer = options.sendBuffer
        keepAlive = options.keepAlive
        proxyMode = options.proxyMode
        proxyTimeout = options.proxyTimeout
        trustedAddresses = options.trustedAddresses
        connectionRate = options.connectionRate
        clientRates = options.clientRates
        sharedLimiter = SharedReceiveLimiter(options.totalRates, now: MonotonicClock.milliseconds)
        places = options.maxConnectionsPerAddress == .max ? nil : AddressPlaces(limit: options.maxConnectionsPerAddress)
        lines = LogThrottle(logger, burst: 1)
        certificateLines = LogThrottle(logger)
        setupLines = LogThrottle(logger, burst: 1, window: 60_000)
    }

    // MARK: Numbers

    /// Counts a connection in.
    /// - Returns: false when the listener is full.
    func admit() -> Bool {
        if connections.wrappingAdd(1, ordering: .relaxed).newValue <= maxConnections { return true }
        connections.wrappingSubtract(1, ordering: .relaxed)
        refused.wrappingAdd(1, ordering: .relaxed)
        return false
    }

    /// Counts a connection for its client's address, once that is known.
    /// - Returns: what the connection holds until it closes; nil where nobody counts.
    func takePlace(for host: String) throws(AddressIsFull) -> AddressPlace? {
        guard let places, let address = NetworkAddress(host) else { return nil }
        if let place = places.take(for: address) { return place }
        refused.wrappingAdd(1, ordering: .relaxed)
        refusedByAddress.wrappingAdd(1, ordering: .relaxed)
        say(.crowded, peer: host)
        throw AddressIsFull()
    }

    func release() { connections.wrappingSubtract(1, ordering: .relaxed) }

    package var current: Int { connections.load(ordering: .relaxed) }
    package var refusedCount: Int { refused.load(ordering: .relaxed) }
    /// Of these, those whose address had too many already.
    package var refusedByAddressCount: Int { refusedByAddress.load(ordering: .relaxed) }

    /// The limits of one client; nil where there are none.
    package func makeLimiter(now: Int64) -> ReceiveLimiter? {
        ReceiveLimiter(clientRates, shared: sharedLimiter, now: now)
    }

    // MARK: Proxies

    /// Whether what this peer says about a client's address counts.
    /// - Parameter peer: nil for a unix socket, whose file mode decides who reaches it.
    func trusts(_ peer: NetworkAddress?) -> Bool {
        guard let peer else { return true }
        return trustedAddresses.contains { $0.contains(peer) }
    }

    /// What to expect of a peer; nil to refuse it, which is logged.
    func opening(for peer: NetworkAddress?) -> Opening? {
        switch proxyMode {
        case .off: return .client
        case .auto: return trusts(peer) ? .header(isRequired: false) : .client
        case .on where trusts(peer): return .header(isRequired: true)
        case .on:
            refused.wrappingAdd(1, ordering: .relaxed)
            let text = peer?.text ?? ""
            untrusted.withLock { $0 = (text, MonotonicClock.milliseconds) }
            say(.untrusted, peer: text)
            return nil
        }
    }

    /// The last address within a minute that was refused because it is no trusted proxy.
    package var untrustedPeer: String? {
        untrusted.withLock { $0 }.flatMap { MonotonicClock.milliseconds - $0.time <= 60_000 ? $0.peer : nil }
    }

    /// A connection began with a PROXY header that nobody waited for.
    func sayUnexpectedHeader(from peer: String) { say(proxyMode == .off ? .unasked : .untrusted, peer: peer) }

    func sayBadHeader(_ error: ProxyHeaderError, from peer: String) {
        say(error == .absent ? .absent : .malformed, peer: peer, error: error.rawValue)
    }

    func sayNoHeader(from peer: String) { say(.late, peer: peer) }

    // MARK: Refusals

    /// The connections that were refused before MQTT began.
    package var refusals: RefusalTally { tally.withLock { $0 } }

    /// Counts and logs a failed TLS handshake or a refused WebSocket upgrade.
    func noteRefusal(_ cause: RefusalCause, from peer: String, detail: String? = nil) {
        count(cause, from: peer, detail: detail)
        let summary = cause.kind == .handshake ? "A TLS handshake failed." : "A WebSocket upgrade was refused."
        var metadata: Logger.Metadata = ["listener.id": "\(id)", "client.peer": "\(peer)"]
        if let detail { metadata["error"] = "\(detail.bounded)" }
        // Browsers and health checks send plain HTTP requests.
        setupLines.log(cause == .notUpgrade ? .info : .warning, "\(summary) \(cause.message)", metadata: metadata)
    }

    private func count(_ cause: RefusalCause, from peer: String, detail: String?) {
        let refusal = Refusal(at: WallClock.microseconds / 1000, peer: peer, detail: detail?.bounded)
        tally.withLock { $0.add(refusal, cause) }
    }

    /// - Parameter subject: nil if the client sent no certificate.
    func noteRefusedCertificate(_ cause: RefusalCause, subject: String?, from peer: String, reason: String) {
        count(cause, from: peer, detail: subject.map { "\(reason) (\($0))" } ?? reason)
        var metadata: Logger.Metadata = ["listener.id": "\(id)", "client.peer": "\(peer)", "error": "\(reason)"]
        if let subject { metadata["certificate.subject"] = "\(subject.bounded)" }
        certificateLines.warning("A client certificate was refused.", metadata: metadata)
    }

    /// Says how many lines were left out lately.
    package func flushLines() {
        lines.flush()
        certificateLines.flush()
        setupLines.flush()
    }

    private enum Notice: Hashable {
        case unasked, untrusted, absent, malformed, late, crowded

        var cause: RefusalCause? {
            switch self {
            case .unasked: .proxyHeaderUnexpected
            case .untrusted: .proxyUntrusted
            case .absent, .late: .proxyHeaderMissing
            case .malformed: .proxyHeaderMalformed
            case .crowded: nil
            }
        }

        var text: Logger.Message {
            switch self {
            case .unasked:
                "An unexpected PROXY header was received; set proxy_protocol to on or auto for this listener, or disable it in the proxy."
            case .untrusted:
                "PROXY headers from this address are refused; add it to proxy_trusted_addresses if it is your proxy."
            case .absent:
                "A connection did not begin with a PROXY header; enable it in the proxy, or set proxy_protocol to auto."
            case .malformed: "A PROXY header is malformed."
            case .late: "Timed out waiting for a PROXY header."
            case .crowded:
                "An address has reached its connection limit; raise max_connections_per_address if many clients share it."
            }
        }
    }

    private func say(_ notice: Notice, peer: String, error: String? = nil) {
        if let cause = notice.cause { count(cause, from: peer, detail: notice == .malformed ? error : nil) }
        var metadata: Logger.Metadata = ["listener.id": "\(id)", "client.peer": "\(peer)"]
        if let error { metadata["error"] = "\(error)" }
        lines.warning(notice.text, metadata: metadata)
    }
}
