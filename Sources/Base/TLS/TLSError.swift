import CSSL

/// A problem with a certificate, a key or a connection.
package struct TLSError: Error, CustomStringConvertible {
    package enum Kind: Sendable, Equatable {
        /// This side refused the peer's certificate, or the lack of one.
        case certificateRefused(subject: String?)
        /// The server's certificate is valid, but for another host.
        case hostMismatch
        /// The server supports none of the offered ALPN protocols.
        case noCommonProtocol
        /// The peer ended the connection with another alert.
        case alert
        case other
    }

    package let description: String
    package let kind: Kind

    package init(_ description: String, kind: Kind = .other) {
        self.description = description
        self.kind = kind
    }

    /// Adds OpenSSL's reason to the problem, and empties the thread's error queue.
    static func fromLibrary(_ problem: String) -> TLSError {
        defer { ERR_clear_error() }
        let code = sluice_ssl_error_reason()
        if code == SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE {
            return TLSError("the peer sent no certificate", kind: .certificateRefused(subject: nil))
        }
        // OpenSSL 3.0 has no text for this alert.
        if code == SSL_AD_REASON_OFFSET + TLS1_AD_NO_APPLICATION_PROTOCOL {
            return TLSError("the server supports none of the offered ALPN protocols", kind: .noCommonProtocol)
        }
        guard let reason = ERR_reason_error_string(ERR_peek_error()) else { return TLSError(problem) }
        return TLSError("\(problem): \(String(cString: reason))", kind: code >= SSL_AD_REASON_OFFSET ? .alert : .other)
    }
}
