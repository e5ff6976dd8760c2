import Buffers
import CSSL
import Glibc

/// The period in which a certificate or a revocation list is valid.
package struct Validity: Sendable, Equatable {
    package enum Kind: Sendable { case certificate, revocationList }

    package let kind: Kind
    package let file: String
    /// A certificate's subject, or that of a list's issuer.
    package let subject: String
    /// Seconds since 1970.
    package let start: Int64
    /// Seconds since 1970; `.max` for a list without a next update.
    package let end: Int64

    package init(_ kind: Kind, file: String, subject: String, start: Int64, end: Int64) {
        self.kind = kind
        self.file = file
        self.subject = subject
        self.start = start
        self.end = end
    }

    /// A malformed date counts as 1970, so such an end has passed.
    init(
        _ kind: Kind, file: String, subject: String, from start: UnsafePointer<ASN1_TIME>?,
        until end: UnsafePointer<ASN1_TIME>?
    ) {
        func seconds(_ time: UnsafePointer<ASN1_TIME>) -> Int64 {
            var parts = tm()
            return ASN1_TIME_to_tm(time, &parts) == 1 ? Int64(timegm(&parts)) : 0
        }
        self.init(kind, file: file, subject: subject, start: start.map(seconds) ?? 0, end: end.map(seconds) ?? .max)
    }

    /// `2026-01-02T03:04:05Z`.
    package static func text(ofSeconds seconds: Int64) -> String {
        seconds == .max ? "never" : UTCTime.text(seconds, format: "%Y-%m-%dT%H:%M:%SZ")
    }
}

extension Certificate {
    package func validity(in file: String) -> Validity {
        Validity(
            .certificate, file: file, subject: subject, from: X509_get0_notBefore(pointer),
            until: X509_get0_notAfter(pointer))
    }
}

extension TLSIdentity {
    /// Of the certificate and its chain.
    package var validities: [Validity] { ([certificate] + chain).map { $0.validity(in: origin) } }
}

extension TLSFile {
    /// Of its certificates.
    package func validities() throws(TLSError) -> [Validity] { try certificates().map { $0.validity(in: path) } }
}
