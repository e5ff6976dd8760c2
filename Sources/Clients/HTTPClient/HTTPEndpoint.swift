import Buffers
import CCurl
import Glibc

package enum HTTPVersionChoice: String, Sendable, CaseIterable {
    /// HTTP/2 over TLS if ``Curl/hasReliableHTTP2`` and the server agrees; otherwise HTTP/1.1.
    case auto
    case http1 = "1.1"
    case http2 = "2"
}

/// The client's side of TLS.
package struct ClientTLS: Sendable, Hashable {
    /// Whether the server's certificate must be valid for its host.
    package var verifies = true
    /// PEM file of trusted authorities; nil for the system's.
    package var caFile: String?
    package var certificateFile: String?
    package var keyFile: String?

    package init() {}

    /// - Throws: if one of the files cannot be read.
    package func checkFiles() throws(HTTPSetupError) {
        for case let file? in [caFile, certificateFile, keyFile] where access(file, R_OK) != 0 {
            throw HTTPSetupError("the file \(file) cannot be read: \(String(cString: strerror(errno)))")
        }
    }

    var usesSystemAuthorities: Bool { verifies && caFile == nil }

    /// Changes when one of the files is replaced or rewritten.
    var fileVersions: [Int] {
        [usesSystemAuthorities ? try? SystemAuthorities.file() : caFile, certificateFile, keyFile].flatMap {
            file -> [Int] in
            var status = stat()
            guard let file, stat(file, &status) == 0 else { return [0] }
            return [
                Int(truncatingIfNeeded: status.st_ino), status.st_size, status.st_ctim.tv_sec, status.st_ctim.tv_nsec,
            ]
        }
    }
}

/// A server and how to connect to it. Requests to equal endpoints share connections.
package struct HTTPEndpoint: Sendable, Hashable {
    package let origin: String
    package let isSecure: Bool
    package var tls = ClientTLS()
    package var version = HTTPVersionChoice.auto
    /// Empty for none. The environment's proxy variables are ignored.
    package var proxy = ""
    /// The path of a unix socket to connect to instead of the origin's host.
    package var unixSocket: String?
    /// Checks each address before connecting. Not applied through a proxy.
    package var addressGuard: AddressGuard?

    package init(_ address: HTTPAddress) {
        origin = address.origin
        isSecure = address.isSecure
    }

    /// Whether requests may share one HTTP/2 connection.
    package var mayMultiplex: Bool {
        switch version {
        case .http1: false
        case .auto: isSecure && Curl.hasReliableHTTP2
        case .http2: isSecure || Curl.hasReliableHTTP2
        }
    }

    func configure(_ easy: UnsafeMutableRawPointer) {
        sluice_curl_set_string(easy, CURLOPT_PROXY, proxy)
        sluice_curl_set_string(easy, CURLOPT_NOPROXY, "")
        if let unixSocket { sluice_curl_set_string(easy, CURLOPT_UNIX_SOCKET_PATH, unixSocket) }
        configureVersion(easy)
        sluice_curl_set_long(easy, CURLOPT_SSL_VERIFYPEER, tls.verifies ? 1 : 0)
        sluice_curl_set_long(easy, CURLOPT_SSL_VERIFYHOST, tls.verifies ? 2 : 0)
        sluice_curl_set_long(easy, CURLOPT_SSLVERSION, Int(CURL_SSLVERSION_TLSv1_2))
        // libcurl caches parsed authorities only if they come from a file alone, without a directory.
        if let file = tls.caFile { sluice_curl_set_authorities(easy, file) }
        if let file = tls.certificateFile { sluice_curl_set_string(easy, CURLOPT_SSLCERT, file) }
        if let file = tls.keyFile { sluice_curl_set_string(easy, CURLOPT_SSLKEY, file) }
    }

    private func configureVersion(_ easy: UnsafeMutableRawPointer) {
        let isCleartextHTTP2 = version == .http2 && !isSecure
        let negotiated = mayMultiplex ? CURL_HTTP_VERSION_2TLS : CURL_HTTP_VERSION_1_1
        sluice_curl_set_long(
            easy, CURLOPT_HTTP_VERSION, Int(isCleartextHTTP2 ? CURL_HTTP_VERSION_2_PRIOR_KNOWLEDGE : negotiated))
        // With HTTP/1.1, waiting for a shared connection would let one hanging request block the others.
        sluice_curl_set_long(easy, CURLOPT_PIPEWAIT, mayMultiplex ? 1 : 0)
        if isCleartextHTTP2, !mayMultiplex {
            sluice_curl_set_long(easy, CURLOPT_FRESH_CONNECT, 1)
            sluice_curl_set_long(easy, CURLOPT_FORBID_REUSE, 1)
        }
    }
}
