import Buffers
import HTTPClient
import TLS

/// Recognises the failures that no row has caused and that an operator has to repair: those of the proxy, of certificates, and
/// of the URL's scheme. Confined to the HTTP loop's thread.
struct SetupFaults {
    private static let missingCertificate =
        "the receiver requires a client certificate; set ssl.certfile and ssl.keyfile"
    private static let refusedCertificate =
        "the receiver refuses the client certificate; check ssl.certfile and the authorities that the receiver trusts"
    private static let plainHTTP = "plain HTTP was sent to an HTTPS port; begin the URL with https://"

    /// The pages with which servers answer 400 before any application sees the request. They are matched from their beginning,
    /// because an application's own page may quote a row.
    private static let pages: [(start: String, phrase: String, cause: String)] = [
        ("<html>", "<title>400 No required SSL certificate was sent</title>", missingCertificate),  // nginx
        ("<html>", "<title>400 The SSL certificate error</title>", refusedCertificate),
        ("<html>", "<title>400 The plain HTTP request was sent to HTTPS port</title>", plainHTTP),
        ("<!DOCTYPE HTML", "Reason: You're speaking plain HTTP to an SSL-enabled server port.", plainHTTP),  // Apache
        ("Client sent an HTTP request to an HTTPS server.", "HTTPS", plainHTTP),  // Go
        ("Bad Request", "This combination of host and port requires TLS.", plainHTTP),  // Tomcat
    ]
    private static let maxPageLength = 512
    private static let certificateCheckInterval: Int64 = 1_000_000_000

    /// Once the server has accepted a request, only a failure that names its cause counts.
    private var hasSucceeded = false
    /// The server has refused the client certificate since its last response, with this cause.
    private var certificateRefusal: String?
    private let certificateFile: String?
    private var lastCheck: (at: Int64, expiry: String?)?

    init(_ endpoint: HTTPEndpoint) { certificateFile = endpoint.isSecure ? endpoint.tls.certificateFile : nil }

    mutating func noteSuccess() {
        hasSucceeded = true
        if certificateRefusal != nil { certificateRefusal = nil }
    }

    /// - Returns: the cause and the next step; nil for another kind of failure.
    mutating func cause(of response: HTTPResponse) -> String? {
        guard let status = response.status else { return response.failure.flatMap { cause(of: $0) } }
        certificateRefusal = nil
        guard let cause = cause(of: status, body: response.body) else { return nil }
        return "HTTP status \(status): \(cause)"
    }

    private mutating func cause(of status: Int, body: Bytes) -> String? {
        let cause: String? =
            switch status {
            case 400: Self.cause(ofPage: body)
            case 407: "the proxy refuses the login; check the user name and password in proxy"
            case 495: Self.refusedCertificate
            case 496: Self.missingCertificate
            case 497: Self.plainHTTP
            case 511: "the network requires a login; have this machine admitted to it"
            default: nil
            }
        let mayBeExpiry = cause == Self.refusedCertificate || cause == nil && status == 400 && !hasSucceeded
        return (mayBeExpiry ? certificateExpiry() : nil) ?? cause
    }

    private static func cause(ofPage body: Bytes) -> String? {
        let text = String(decoding: body.prefix(maxPageLength), as: UTF8.self)
        return pages.first { text.hasPrefix($0.start) && text.contains($0.phrase) }?.cause
    }

    private mutating func cause(of failure: HTTPResponse.Failure) -> String? {
        func advise(_ step: String) -> String { "\(failure.reason); \(step)" }
        switch failure.cause {
        case .proxy: return advise("check proxy, with its user name and password")
        case .privateAddress: return failure.reason
        case .serverCertificate: return advise("check the server's certificate, and the authorities in cacertfile")
        case .clientFiles: return advise("check ssl.certfile and ssl.keyfile")
        case .handshake:
            let step =
                "check that the port speaks TLS 1.2 or later, and whether it requires a client certificate; "
                + "plain HTTP needs http:// and no ssl keys"
            return advise(certificateExpiry() ?? step)
        case .certificateRefused:
            let step = certificateFile == nil ? Self.missingCertificate : Self.refusedCertificate
            certificateRefusal = advise(certificateExpiry() ?? step)
            return certificateRefusal
        case .closedAfterHandshake:
            // A receiver that has accepted the certificate may be restarting.
            guard !hasSucceeded || certificateRefusal != nil || certificateExpiry() != nil else { return nil }
            let step = "check whether it requires a client certificate, and accepts ssl.certfile"
            certificateRefusal = certificateRefusal ?? advise(certificateExpiry() ?? step)
            return certificateRefusal
        // A reset may overtake the alert that refuses a certificate.
        case .closed: return certificateRefusal ?? (hasSucceeded ? nil : certificateExpiry().map(advise))
        case .notHTTP:
            return hasSucceeded
                ? nil : advise("the answer is not HTTP; check the URL's port, and whether it needs https://")
        case .other: return nil
        }
    }

    /// Reads the client certificate's file, at most once a second.
    /// - Returns: a sentence if it or one of its issuers there has expired.
    mutating func certificateExpiry() -> String? {
        guard let certificateFile else { return nil }
        let now = MonotonicClock.nanoseconds
        if let lastCheck, now - lastCheck.at < Self.certificateCheckInterval { return lastCheck.expiry }
        // libcurl reports a file that cannot be read.
        let expired = (try? TLSFile(certificateFile).certificates())?.first(where: \.hasExpired)
        let expiry = expired.map { "the client certificate \($0.subject) has expired; replace \(certificateFile)" }
        lastCheck = (now, expiry)
        return expiry
    }
}
