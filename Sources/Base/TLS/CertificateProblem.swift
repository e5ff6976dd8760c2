/// A certificate that expires soon, or a certificate or revocation list that is not valid.
package struct CertificateProblem: Sendable, Equatable, CustomStringConvertible {
    /// The worst is last.
    private enum State: Comparable { case expiresSoon, notValidYet, expired }

    /// Seconds before its end at which a certificate is due for renewal.
    private static let notice: Int64 = 14 * 86_400

    package let validity: Validity
    private let state: State

    /// Revocation lists get no notice, since most are issued for a few days.
    private init?(_ validity: Validity, now: Int64) {
        self.validity = validity
        if now >= validity.end {
            state = .expired
        } else if now < validity.start {
            state = .notValidYet
        } else if validity.kind == .certificate, now >= validity.end - Self.notice {
            state = .expiresSoon
        } else {
            return nil
        }
    }

    /// The worst first.
    /// - Parameter now: seconds since 1970.
    package static func all(in validities: [Validity], now: Int64) -> [CertificateProblem] {
        validities.compactMap { CertificateProblem($0, now: now) }.sorted {
            ($1.state, $0.validity.end) < ($0.state, $1.validity.end)
        }
    }

    /// Whether connections fail already.
    package var isInvalid: Bool { state != .expiresSoon }

    package var description: String {
        let name =
            validity.kind == .certificate
            ? "the certificate \"\(validity.subject)\"" : "the revocation list of \"\(validity.subject)\""
        let date =
            switch state {
            case .expiresSoon: "expires at \(Validity.text(ofSeconds: validity.end))"
            case .expired: "expired at \(Validity.text(ofSeconds: validity.end))"
            case .notValidYet: "is not valid before \(Validity.text(ofSeconds: validity.start))"
            }
        return "\(name) in \(validity.file) \(date)"
    }

    package var remedy: String {
        let replace =
            "replace the file with a \(validity.kind == .certificate ? "renewed certificate" : "current list")"
        return state == .notValidYet ? "check the node's clock, or \(replace)" : replace
    }
}
