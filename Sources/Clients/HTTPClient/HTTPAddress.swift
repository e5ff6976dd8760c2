import CCurl

/// An absolute `http` or `https` URL without credentials or fragment, as libcurl reads it.
package struct HTTPAddress: Sendable, Equatable {
    /// The whole URL, normalised.
    package let url: String
    /// `scheme://host:port` in lower case, always with the port.
    package let origin: String
    package let host: String
    package let isSecure: Bool

    /// The scheme, host and port of a URL or URL template. Its credentials and path are not read.
    package init(originOf text: String) throws(HTTPSetupError) {
        guard let slashes = text.firstRange(of: "://") else { throw HTTPSetupError("the URL is invalid") }
        let authority = text[slashes.upperBound...].prefix { !"/?#".contains($0) }
        try self.init(String(text[..<slashes.upperBound] + (authority.split(separator: "@").last ?? "")))
    }

    package init(_ text: String) throws(HTTPSetupError) {
        guard let handle = curl_url() else { throw HTTPSetupError("out of memory for a URL") }
        defer { curl_url_cleanup(handle) }
        guard curl_url_set(handle, CURLUPART_URL, text, 0) == CURLUE_OK else {
            throw HTTPSetupError("the URL is invalid")
        }
        func part(_ part: CURLUPart, flags: Int32 = 0) -> String? {
            var text: UnsafeMutablePointer<CChar>?
            guard curl_url_get(handle, part, &text, UInt32(flags)) == CURLUE_OK, let text else { return nil }
            defer { curl_free(text) }
            return String(cString: text)
        }
        guard let scheme = part(CURLUPART_SCHEME)?.lowercased(), scheme == "http" || scheme == "https" else {
            throw HTTPSetupError("the URL's scheme must be http or https")
        }
        guard part(CURLUPART_USER) == nil, part(CURLUPART_PASSWORD) == nil else {
            throw HTTPSetupError("the URL must not contain a user name or password; use `auth`")
        }
        guard part(CURLUPART_FRAGMENT) == nil else { throw HTTPSetupError("the URL must not have a fragment") }
        guard let host = part(CURLUPART_HOST)?.lowercased(), !host.isEmpty, let url = part(CURLUPART_URL),
            let port = part(CURLUPART_PORT, flags: CURLU_DEFAULT_PORT)
        else { throw HTTPSetupError("the URL has no host") }
        self.url = url
        self.host = host
        origin = "\(scheme)://\(host):\(port)"
        isSecure = scheme == "https"
    }
}
