/// What was refused. The raw values are stable: they name counters, and are label values for Prometheus.
package enum RefusalKind: String, Sendable, CaseIterable {
    case publish = "publishes_denied"
    case subscription = "subscriptions_denied"
    case will = "wills_denied"
    case handshake = "handshakes_failed"
    case upgrade = "upgrades_refused"
    case proxyHeader = "proxy_headers_refused"
    case login = "logins_refused"
}

/// Why a connection or a request was refused. The raw values are stable, and `docs/guide/listeners.md` lists them.
package enum RefusalCause: String, Sendable, CaseIterable {
    case loginRefused = "login_refused"
    case publishDenied = "publish_denied"
    case subscriptionDenied = "subscription_denied"
    case willDenied = "will_denied"

    case serverCertificateRejected = "server_certificate_rejected"
    case clientCertificateMissing = "client_certificate_missing"
    case clientCertificateRefused = "client_certificate_refused"
    case notTLS = "not_tls"
    case tlsVersion = "tls_version"
    case handshakeTimeout = "handshake_timeout"
    case handshakeAborted = "handshake_aborted"
    case tlsError = "tls_error"

    case wrongPath = "wrong_path"
    case wrongSubprotocol = "wrong_subprotocol"
    case wrongOrigin = "wrong_origin"
    case notUpgrade = "not_upgrade"

    case proxyHeaderMissing = "proxy_header_missing"
    case proxyHeaderMalformed = "proxy_header_malformed"
    case proxyHeaderUnexpected = "proxy_header_unexpected"
    case proxyUntrusted = "proxy_untrusted"

    package var kind: RefusalKind {
        switch self {
        case .loginRefused: .login
        case .publishDenied: .publish
        case .subscriptionDenied: .subscription
        case .willDenied: .will
        case .serverCertificateRejected, .clientCertificateMissing, .clientCertificateRefused, .notTLS, .tlsVersion,
            .handshakeTimeout, .handshakeAborted, .tlsError:
            .handshake
        case .wrongPath, .wrongSubprotocol, .wrongOrigin, .notUpgrade: .upgrade
        case .proxyHeaderMissing, .proxyHeaderMalformed, .proxyHeaderUnexpected, .proxyUntrusted: .proxyHeader
        }
    }

    package var message: String {
        switch self {
        case .loginRefused: "A login was refused."
        case .publishDenied: "A message was denied."
        case .subscriptionDenied: "A subscription was denied."
        case .willDenied: "A will message was denied."
        case .serverCertificateRejected:
            "The client does not trust the listener's certificate; check its CA file, the host name it uses, and its clock."
        case .clientCertificateMissing: "The client sent no certificate, and the listener requires one."
        case .clientCertificateRefused: "The client's certificate was refused."
        case .notTLS: "The client does not use TLS, and this port requires it."
        case .tlsVersion: "The client and the listener have no TLS version or cipher in common."
        case .handshakeTimeout: "The client did not finish the handshake in time."
        case .handshakeAborted:
            "The client closed the connection during the handshake; it may not trust the listener's certificate."
        case .tlsError: "The client's TLS messages were invalid, or reported an error."
        case .wrongPath: "The client asked for a path other than websocket.mqtt_path."
        case .wrongSubprotocol: "The client offered no supported WebSocket subprotocol, such as mqtt."
        case .wrongOrigin:
            "The client's origin is not allowed; add it to websocket.check_origins. Without that key, an open loopback listener allows only loopback origins."
        case .notUpgrade: "The client sent no valid WebSocket upgrade request."
        case .proxyHeaderMissing: "The connection did not begin with a PROXY header."
        case .proxyHeaderMalformed: "The PROXY header is malformed."
        case .proxyHeaderUnexpected: "The connection began with a PROXY header, and proxy_protocol is off."
        case .proxyUntrusted: "The peer is not in proxy_trusted_addresses."
        }
    }
}
