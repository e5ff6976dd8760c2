package import Buffers
import CCurl
import Glibc

/// A reusable libcurl handle that runs one request at a time. Confined to its loop's thread.
///
/// libcurl's callbacks hold it unretained. Its user keeps it alive while it runs; releasing it cancels the request.
package final class HTTPTransfer {
    package struct Options: Sendable {
        /// In upper case.
        package var method = "GET"
        package var connectTimeout = Duration.seconds(15)
        /// A response body that is longer, once it is decoded, ends the transfer.
        package var maxResponseBytes = 64 * 1024
        /// It ends when the connection is made, and sends no request. Releasing it closes the connection.
        package var connectsOnly = false
        /// Each request opens a connection, which later requests of other transfers may reuse.
        package var opensConnection = false
        /// Whether a request is sent again, unseen, if its reused connection closes without a response. Otherwise it fails with
        /// ``HTTPResponse/Failure/isStaleConnection``.
        package var repeatsOnStaleConnection = true
        /// The timeout starts again whenever more of a large body has left; see ``UploadMonitor``.
        package var countsUploadAsProgress = false
        package var basicCredentials: (username: String, password: String)?
        package var awsSigning: AWSSigning?

        package init() {}
    }

    /// Has libcurl sign requests with AWS Signature Version 4.
    package struct AWSSigning: Sendable {
        let scope: String
        let keyID: String
        let secret: String

        package init(region: String, service: String, keyID: String, secret: String) {
            scope = "aws:amz:\(region):\(service)"
            self.keyID = keyID
            self.secret = secret
        }
    }

    package enum StartError: Error, Sendable {
        /// URL and headers exceed what libcurl can send.
        case headTooLarge(bytes: Int, limit: Int)
        case outOfMemory
    }

    /// The next request's URL and headers. Not to be changed while a request runs.
    package let url = OutputBuffer()
    package let headers = HeaderLines()
    /// Called on the loop's thread. It may start the transfer again.
    package var completion: ((HTTPResponse) -> Void)?

    private let easy: UnsafeMutableRawPointer
    let connector: HTTPConnector
    private let options: Options
    private let received = OutputBuffer()
    private let errorText = UnsafeMutablePointer<CChar>.allocate(capacity: Int(CURL_ERROR_SIZE))
    /// Set while a request runs.
    private var pool: ConnectionPool?
    /// What libcurl was last told to trust; nil unless it is to trust the system's authorities.
    private var systemAuthorities: Result<String, SystemAuthorities.Failure>?
    private var wasAddressRefused = false
    private var wasRestarted = false
    private var repeats = RepeatGuard()
    /// Whether libcurl was last told to undo a response's `Content-Encoding`.
    private var decodes = false
    /// Whether the loop's ``UploadMonitor`` times the running request.
    private var isMonitored = false
    /// The file that is being sent.
    private var upload: (descriptor: Int32, offset: Int) = (-1, 0)

    package init(_ connector: HTTPConnector, _ options: Options) throws(StartError) {
        guard let easy = curl_easy_init() else { throw .outOfMemory }
        self.easy = easy
        self.connector = connector
        self.options = options
        configure()
    }

    deinit {
        cancel()
        curl_easy_cleanup(easy)
        errorText.deallocate()
    }

    /// - Parameter body: nil for none. It must stay valid until the completion is called.
    package func start(body: Bytes?, timeout: Duration) throws(StartError) {
        assert(pool == nil, "A transfer runs one request at a time.")
        if let body {
            sluice_curl_set_off(easy, CURLOPT_POSTFIELDSIZE_LARGE, curl_off_t(body.count))
            // Without a pointer libcurl would read the body from standard input.
            let start = body.baseAddress ?? UnsafeRawPointer(errorText)
            sluice_curl_set_pointer(easy, CURLOPT_POSTFIELDS, UnsafeMutableRawPointer(mutating: start))
        } else {
            sluice_curl_set_long(easy, CURLOPT_HTTPGET, 1)
        }
        guard options.countsUploadAsProgress, let body, body.count >= UploadMonitor.minBodyBytes else {
            return try start(timeout: timeout)
        }
        try start(timeout: nil)
        isMonitored = true
        connector.uploads.add(self, bodyBytes: body.count, timeout: Int64(Self.milliseconds(timeout)) * 1_000_000)
    }

    /// Streams a file as the body. It must stay open until the completion is called.
    package func start(file descriptor: Int32, size: Int, timeout: Duration) throws(StartError) {
        assert(pool == nil, "A transfer runs one request at a time.")
        upload = (descriptor, 0)
        sluice_curl_set_long(easy, CURLOPT_UPLOAD, 1)
        sluice_curl_set_off(easy, CURLOPT_INFILESIZE_LARGE, curl_off_t(size))
        for option in [CURLOPT_READDATA, CURLOPT_SEEKDATA] {
            sluice_curl_set_pointer(easy, option, Unmanaged.passUnretained(self).toOpaque())
        }
        sluice_curl_set_write(easy, CURLOPT_READFUNCTION) { data, _, count, context in
            guard let transfer = HTTPTransfer.from(context), let data else { return Int(CURL_READFUNC_ABORT) }
            let read = pread(transfer.upload.descriptor, data, count, transfer.upload.offset)
            transfer.upload.offset += max(0, read)
            return read >= 0 ? read : Int(CURL_READFUNC_ABORT)
        }
        // libcurl starts again if a reused connection turns out to be closed.
        sluice_curl_set_seek(easy) { context, offset, _ in
            guard let transfer = HTTPTransfer.from(context) else { return CURL_SEEKFUNC_FAIL }
            transfer.upload.offset = Int(offset)
            return CURL_SEEKFUNC_OK
        }
        try start(timeout: timeout)
    }

    /// - Parameter timeout: nil if libcurl is not to time the request.
    private func start(timeout: Duration?) throws(StartError) {
        // libcurl builds an HTTP/1 head in 1 MiB and an HTTP/2 head in 64 KiB, with headers of its own.
        let limit = connector.endpoint.mayMultiplex || connector.endpoint.version == .http2 ? 60_000 : 1_000_000
        let size = url.count + headers.byteCount
        guard size <= limit else { throw .headTooLarge(bytes: size, limit: limit) }
        received.removeAll()
        errorText.pointee = 0
        wasAddressRefused = false
        wasRestarted = false
        // libcurl 7.88 also repeats a stream without an error if the server resets it and then closes the connection.
        repeats = RepeatGuard(
            allowsRepeats: options.repeatsOnStaleConnection,
            detectsRefusals: connector.multiplexes && Curl.hasReliableHTTP2)
        url.append(UInt8(0))
        sluice_curl_set_string(easy, CURLOPT_URL, url.bytes.baseAddress?.assumingMemoryBound(to: CChar.self))
        url.truncate(to: url.count - 1)
        // libcurl 7.88 would sign the empty `Expect:`, which it does not send.
        sluice_curl_set_list(easy, CURLOPT_HTTPHEADER, headers.list(suppressesExpect: options.awsSigning == nil))
        if decodes != (headers.value(of: "Accept-Encoding") != nil) {
            decodes.toggle()
            // The empty text stands for all that libcurl knows. The request's own header replaces libcurl's.
            sluice_curl_set_string(easy, CURLOPT_ACCEPT_ENCODING, decodes ? "" : nil)
        }
        sluice_curl_set_long(easy, CURLOPT_TIMEOUT_MS, timeout.map(Self.milliseconds) ?? 0)
        if connector.endpoint.isSecure, connector.endpoint.tls.usesSystemAuthorities { trustSystemAuthorities() }
        guard let pool = connector.currentPool(), pool.add(easy) else { throw .outOfMemory }
        self.pool = pool
    }

    /// For each request, since they may be installed while the node runs.
    private func trustSystemAuthorities() {
        let found = Result(catching: SystemAuthorities.file)
        guard found != systemAuthorities else { return }
        systemAuthorities = found
        // Without a file, libcurl would trust the one that it was built with.
        sluice_curl_set_authorities(easy, (try? found.get()) ?? "/nonexistent")
    }

    static func owner(of easy: UnsafeMutableRawPointer) -> HTTPTransfer? {
        var owner: UnsafeMutableRawPointer?
        sluice_curl_get_pointer(easy, CURLINFO_PRIVATE, &owner)
        return from(owner)
    }

    private static func from(_ context: UnsafeMutableRawPointer?) -> HTTPTransfer? {
        context.map { Unmanaged<HTTPTransfer>.fromOpaque($0).takeUnretainedValue() }
    }

    /// The bytes of the body that libcurl has handed to the socket.
    var writtenBytes: Int {
        var count: curl_off_t = 0
        sluice_curl_get_off(easy, CURLINFO_SIZE_UPLOAD_T, &count)
        return Int(count)
    }

    /// The running request's final status, once it has arrived.
    var status: Int? {
        var status = 0
        sluice_curl_get_long(easy, CURLINFO_RESPONSE_CODE, &status)
        return status >= 200 ? status : nil
    }

    /// Nil until the running request has a connection.
    var socketKey: UploadMonitor.SocketKey? {
        var port = 0
        sluice_curl_get_long(easy, CURLINFO_LOCAL_PORT, &port)
        return pool.flatMap { port > 0 ? UploadMonitor.SocketKey(pool: $0.id, localPort: port) : nil }
    }

    /// Whether the running request has neither opened a connection nor got a status.
    package var isSilentOnReusedConnection: Bool { newConnections == 0 && status == nil }

    private var newConnections: Int {
        var count = 0
        sluice_curl_get_long(easy, CURLINFO_NUM_CONNECTS, &count)
        return count
    }

    private var isUnansweredOnReusedConnection: Bool {
        var headerBytes = 0
        sluice_curl_get_long(easy, CURLINFO_HEADER_SIZE, &headerBytes)
        return repeats.isReused && newConnections == 0 && headerBytes == 0
    }

    /// Ends the running request without calling the completion.
    /// - Parameter retiresConnections: whether the other connections of its pool are not to be reused either.
    package func cancel(retiresConnections: Bool = false) {
        if exchange(&isMonitored, with: false) { connector.uploads.remove(self, isAnswered: false) }
        if retiresConnections { pool?.isRetired = true }
        pool.take()?.remove(easy)
    }

    /// Ends the running request as libcurl's own timeout does.
    func timeOut() { finish(CURLE_OPERATION_TIMEDOUT) }

    /// libcurl repeats a request whose reused connection turns out to be closed, up to five times. Some versions count those
    /// times over the life of the handle, and so fail every sixth such request without repeating it.
    /// - Returns: whether the request runs again.
    private func restartIfOutOfRepeats(_ code: CURLcode) -> Bool {
        guard code == CURLE_SEND_ERROR || code == CURLE_RECV_ERROR, !wasRestarted, let pool,
            options.repeatsOnStaleConnection, isUnansweredOnReusedConnection
        else { return false }
        wasRestarted = true
        upload.offset = 0
        pool.remove(easy)
        return pool.add(easy)
    }

    func finish(_ code: CURLcode) {
        if restartIfOutOfRepeats(code) { return }
        if exchange(&isMonitored, with: false) { connector.uploads.remove(self, isAnswered: code == CURLE_OK) }
        let response = HTTPResponse(easy: easy, status: status, body: received.bytes, failure: failure(code))
        if let failure = response.failure {
            // The pool's other connections may be dead too.
            let suspectsOthers = failure.isStaleConnection || failure.isTimeout && repeats.hasConnected
            // libcurl would keep using a multiplexed connection that has gone silent or was closed.
            let isKept = connector.endpoint.mayMultiplex && (failure.isTimeout || failure.cause == .closed)
            if suspectsOthers || isKept { pool?.isRetired = true }
        }
        if response.status != nil, connector.endpoint.mayMultiplex { connector.multiplexes = response.isHTTP2 }
        pool?.remove(easy)
        pool = nil
        completion?(response)
    }

    private func failure(_ code: CURLcode) -> HTTPResponse.Failure? {
        guard code != CURLE_OK else { return nil }
        let detail = String(cString: errorText)
        var sent = 0
        sluice_curl_get_long(easy, CURLINFO_REQUEST_SIZE, &sent)
        var cause = FailureCause(
            code, detail: detail, of: easy, hasProxy: !connector.endpoint.proxy.isEmpty, hasSent: sent > 0)
        if repeats.hasStoppedRepeat
            || (cause == .closed || code == CURLE_PARTIAL_FILE) && isUnansweredOnReusedConnection
        {
            return .staleConnection
        }
        var reason = String(cString: curl_easy_strerror(code))
        var tunnelStatus = 0
        sluice_curl_get_long(easy, CURLINFO_HTTP_CONNECTCODE, &tunnelStatus)
        let hasNoTunnel = tunnelStatus >= 300
        switch code {
        case _ where hasNoTunnel:
            reason = "the proxy answers CONNECT with HTTP status \(tunnelStatus)"
            // With these, it cannot reach the server.
            cause = tunnelStatus >= 500 ? .other : .proxy
        case CURLE_COULDNT_CONNECT where wasAddressRefused:
            reason = "the host name resolves to a private address; add the host to allow_hosts if that is intended"
            cause = .privateAddress
        case CURLE_COULDNT_CONNECT where cause == .proxy: reason = "cannot connect to the proxy"
        case CURLE_PROXY where cause == .proxy: reason = "the SOCKS proxy refuses the login or the connection"
        case _ where cause == .certificateRefused: reason = detail
        case CURLE_WRITE_ERROR: reason = "the response is longer than \(options.maxResponseBytes) bytes"
        case CURLE_PEER_FAILED_VERIFICATION, CURLE_SSL_CONNECT_ERROR, CURLE_SSL_CACERT_BADFILE, CURLE_SSL_CERTPROBLEM,
            CURLE_SSL_ISSUER_ERROR, CURLE_SSL_CIPHER:
            if !detail.isEmpty { reason += ": \(detail)" }
        case _ where cause == .closedAfterHandshake: reason = "the server closed the connection after the TLS handshake"
        default: break
        }
        if code == CURLE_SSL_CACERT_BADFILE, case .failure(let problem) = systemAuthorities {
            reason = problem.description
        }
        // Newer versions of libcurl report a key that cannot be used as a bad argument.
        if code == CURLE_BAD_FUNCTION_ARGUMENT, detail.contains("private key") {
            reason = detail
            cause = .clientFiles
        }
        return HTTPResponse.Failure(
            reason: reason, cause: cause, isTimeout: code == CURLE_OPERATION_TIMEDOUT,
            isConnectFailure: sent == 0 || hasNoTunnel,
            isInvalidRequest: cause == .other && (code == CURLE_URL_MALFORMAT || code == CURLE_BAD_FUNCTION_ARGUMENT))
    }

    private func configure() {
        let context = Unmanaged.passUnretained(self).toOpaque()
        sluice_curl_set_pointer(easy, CURLOPT_PRIVATE, context)
        sluice_curl_set_pointer(easy, CURLOPT_ERRORBUFFER, errorText)
        sluice_curl_set_long(easy, CURLOPT_NOSIGNAL, 1)
        // Do not wait for a resolver thread whose name server is silent: that would block the whole loop.
        sluice_curl_set_long(easy, CURLOPT_QUICK_EXIT, 1)
        // In seconds. A new connection resolves the name again, and so finds a service that has moved.
        sluice_curl_set_long(easy, CURLOPT_MAXLIFETIME_CONN, 300)
        sluice_curl_set_long(easy, CURLOPT_TCP_KEEPALIVE, 1)
        // libcurl 8.14 refuses to sign such a path. An archive's keys have no dot segments.
        if options.awsSigning == nil { sluice_curl_set_long(easy, CURLOPT_PATH_AS_IS, 1) }
        sluice_curl_set_string(easy, CURLOPT_PROTOCOLS_STR, "http,https")
        sluice_curl_set_string(easy, CURLOPT_USERAGENT, "sluice")
        sluice_curl_set_string(easy, CURLOPT_CUSTOMREQUEST, options.method)
        sluice_curl_set_long(easy, CURLOPT_CONNECTTIMEOUT_MS, Self.milliseconds(options.connectTimeout))
        if let (username, password) = options.basicCredentials {
            sluice_curl_set_string(easy, CURLOPT_USERNAME, username)
            sluice_curl_set_string(easy, CURLOPT_PASSWORD, password)
        }
        if let signing = options.awsSigning {
            sluice_curl_set_string(easy, CURLOPT_AWS_SIGV4, signing.scope)
            sluice_curl_set_string(easy, CURLOPT_USERNAME, signing.keyID)
            sluice_curl_set_string(easy, CURLOPT_PASSWORD, signing.secret)
        }
        if options.connectsOnly { sluice_curl_set_long(easy, CURLOPT_CONNECT_ONLY, 1) }
        if options.opensConnection { sluice_curl_set_long(easy, CURLOPT_FRESH_CONNECT, 1) }
        connector.endpoint.configure(easy)
        observeConnections()
        sluice_curl_set_pointer(easy, CURLOPT_WRITEDATA, context)
        sluice_curl_set_write(easy, CURLOPT_WRITEFUNCTION) { data, _, count, context in
            HTTPTransfer.from(context)?.receive(Bytes(start: data, count: count)) ?? 0
        }
        guard connector.endpoint.addressGuard != nil, connector.endpoint.proxy.isEmpty else { return }
        sluice_curl_set_pointer(easy, CURLOPT_OPENSOCKETDATA, context)
        sluice_curl_set_open_socket(easy) { context, _, address in
            address.flatMap { HTTPTransfer.from(context)?.openSocket($0) } ?? -1
        }
    }

    /// Reports to the ``RepeatGuard`` and the ``WatchedSockets``. A connection has a socket, and so has the lookup of a name.
    private func observeConnections() {
        let context = Unmanaged.passUnretained(self).toOpaque()
        sluice_curl_set_connection_observers(
            easy,
            { context, _, _ in
                guard let transfer = HTTPTransfer.from(context) else { return CURL_SOCKOPT_ERROR }
                transfer.connector.sockets.noteNewSocket()
                return transfer.repeats.admit() ? CURL_SOCKOPT_OK : CURL_SOCKOPT_ERROR
            },
            { _, _, context in
                HTTPTransfer.from(context)?.connector.sockets.noteNewSocket()
                return 0
            },
            { context, _, _, _, _ in
                guard let transfer = HTTPTransfer.from(context), transfer.repeats.admit() else {
                    return CURL_PREREQFUNC_ABORT
                }
                transfer.repeats.noteSending(connections: transfer.newConnections)
                return CURL_PREREQFUNC_OK
            }, context)
        guard !options.repeatsOnStaleConnection, connector.endpoint.mayMultiplex else { return }
        // libcurl reports progress when it leaves a connection.
        sluice_curl_set_progress(
            easy,
            { context, _, _, _, _ in
                if let transfer = HTTPTransfer.from(context), transfer.errorText.pointee != 0 {
                    transfer.repeats.hasError = true
                }
                return 0
            }, context)
    }

    /// - Returns: the bytes taken; fewer than were given end the transfer.
    private func receive(_ bytes: Bytes) -> Int {
        let count = min(bytes.count, options.maxResponseBytes - received.count)
        received.append(Bytes(rebasing: bytes.prefix(count)))
        return count
    }

    private func openSocket(_ address: UnsafeMutablePointer<curl_sockaddr>) -> Int32 {
        // The address may be longer than the member's type: libcurl's is a union of all kinds.
        guard let offset = MemoryLayout<curl_sockaddr>.offset(of: \.addr),
            connector.endpoint.addressGuard?.allows(UnsafeRawPointer(address) + offset, family: address.pointee.family)
                == true
        else {
            wasAddressRefused = true
            return -1
        }
        return socket(
            address.pointee.family, address.pointee.socktype | Int32(SOCK_CLOEXEC.rawValue), address.pointee.`protocol`)
    }

    private static func milliseconds(_ duration: Duration) -> Int {
        max(1, Int(min(duration, .seconds(2_000_000)) / .milliseconds(1)))
    }
}
