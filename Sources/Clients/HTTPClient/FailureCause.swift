import CCurl

/// What has kept a transfer from completing, as far as libcurl tells.
package enum FailureCause: Sendable {
    /// The proxy cannot be reached, or refuses the login or the tunnel.
    case proxy
    /// See ``AddressGuard``.
    case privateAddress
    /// It does not verify.
    case serverCertificate
    /// The client's certificate or key cannot be used.
    case clientFiles
    /// The server has refused the client's certificate, or demands one.
    case certificateRefused
    /// The two sides do not agree on TLS.
    case handshake
    case notHTTP
    /// The server has ended the connection between the TLS handshake and the request. TLS 1.3 refuses a client certificate
    /// then, and libcurl does not read the alert if its write fails first.
    case closedAfterHandshake
    /// The server has closed or reset the connection at another time.
    case closed
    case other

    /// OpenSSL's names of the alerts that concern a client certificate. [RFC 8446 §6.2]
    private static let certificateAlerts = [
        "alert bad certificate", "alert unsupported certificate", "alert certificate", "alert unknown ca",
        "alert access denied",
    ]
    /// A SOCKS proxy works, but does not reach the server or was interrupted.
    private static let passingSOCKSErrors = [
        CURLPX_CLOSED, CURLPX_RESOLVE_HOST, CURLPX_RECV_REQACK, CURLPX_REPLY_CONNECTION_REFUSED,
        CURLPX_REPLY_GENERAL_SERVER_FAILURE, CURLPX_REPLY_HOST_UNREACHABLE, CURLPX_REPLY_NETWORK_UNREACHABLE,
        CURLPX_REPLY_TTL_EXPIRED,
    ]

    /// - Parameters:
    ///   - detail: libcurl's error text.
    ///   - hasSent: whether any of the request has left.
    init(_ code: CURLcode, detail: String, of easy: UnsafeMutableRawPointer, hasProxy: Bool, hasSent: Bool) {
        switch code {
        case CURLE_COULDNT_RESOLVE_PROXY: self = .proxy
        case CURLE_COULDNT_CONNECT: self = hasProxy ? .proxy : .other
        case CURLE_PROXY:
            var error = 0
            sluice_curl_get_long(easy, CURLINFO_PROXY_ERROR, &error)
            self = Self.passingSOCKSErrors.contains { Int($0.rawValue) == error } ? .other : .proxy
        // libcurl's report of the server's alert `certificate_expired`. A failure of its own check names the problem.
        case CURLE_PEER_FAILED_VERIFICATION where detail == "SSL certificate verification failed":
            self = .certificateRefused
        case CURLE_PEER_FAILED_VERIFICATION, CURLE_SSL_CACERT_BADFILE, CURLE_SSL_ISSUER_ERROR: self = .serverCertificate
        case CURLE_SSL_CERTPROBLEM: self = .clientFiles
        case CURLE_SSL_CIPHER: self = .handshake
        case CURLE_UNSUPPORTED_PROTOCOL, CURLE_WEIRD_SERVER_REPLY: self = .notHTTP
        case CURLE_SSL_CONNECT_ERROR, CURLE_RECV_ERROR, CURLE_SEND_ERROR, CURLE_GOT_NOTHING, CURLE_HTTP2:
            // Only the text tells a refusal from a connection that broke.
            let isProtocolError = detail.contains("SSL routines") && !detail.contains("unexpected eof")
            if isProtocolError, Self.certificateAlerts.contains(where: { detail.contains($0) }) {
                self = .certificateRefused
            } else if code == CURLE_SSL_CONNECT_ERROR {
                self = isProtocolError ? .handshake : .closed
            } else {
                var handshakeEnd: curl_off_t = 0
                sluice_curl_get_off(easy, CURLINFO_APPCONNECT_TIME_T, &handshakeEnd)
                self = handshakeEnd > 0 && !hasSent ? .closedAfterHandshake : .closed
            }
        default: self = .other
        }
    }
}
