import Access
import TLS

extension RefusalCause {
    /// Why a handshake with a client that speaks TLS has failed. Alerts and versions are told by OpenSSL's reason texts.
    init(handshakeError error: TLSError) {
        func mentions(_ reasons: String...) -> Bool { reasons.contains { error.description.contains($0) } }
        switch error.kind {
        case .certificateRefused:
            self = mentions("sent no certificate") ? .clientCertificateMissing : .clientCertificateRefused
        case .alert where mentions("certificate", "unknown ca", "decrypt error"): self = .serverCertificateRejected
        default: self = mentions("version", "unsupported protocol", "no shared") ? .tlsVersion : .tlsError
        }
    }
}
