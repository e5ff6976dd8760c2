import CCurl

/// Why a request cannot be prepared.
package struct HTTPSetupError: Error, Sendable, Equatable {
    package let reason: String

    init(_ reason: String) { self.reason = reason }
}

/// The linked libcurl.
package enum Curl {
    /// Initialises the library on first use. 3 is `CURL_GLOBAL_ALL`, a macro that Swift does not import.
    static let isReady = curl_global_init(3) == CURLE_OK

    /// Whether HTTP/2 is used without being asked for. Debian 12's 7.88 reports early responses as failures, and cannot
    /// reuse a cleartext HTTP/2 connection.
    package static let hasReliableHTTP2 = sluice_curl_version().pointee.version_num >= 0x08_0A_00
}
