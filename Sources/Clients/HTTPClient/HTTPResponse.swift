package import Buffers
import CCurl
import Glibc

/// Microseconds from the start of a request. A phase that did not occur, as on a reused connection, is 0.
package struct HTTPTimings: Sendable, Equatable {
    package var resolved = 0
    package var connected = 0
    package var tlsDone = 0
    package var requestStarted = 0
    package var firstByte = 0
    package var total = 0
}

/// The result of a transfer. Valid until the transfer starts again.
package struct HTTPResponse {
    package struct Failure: Sendable {
        /// Holds nothing that the server sent.
        package let reason: String
        package let cause: FailureCause
        package let isTimeout: Bool
        /// No request has left.
        package let isConnectFailure: Bool
        /// The request itself is at fault, so another attempt would fail too.
        package let isInvalidRequest: Bool
        /// A reused connection has closed before any byte of the response. The server may have processed the request. Later
        /// requests take none of the connections that were open then.
        package var isStaleConnection = false

        static let staleConnection = Failure(
            reason: "the server closed a reused connection without a response", cause: .closed, isTimeout: false,
            isConnectFailure: false, isInvalidRequest: false, isStaleConnection: true)
    }

    let easy: UnsafeMutableRawPointer
    /// The final status if one arrived, even if the transfer failed afterwards.
    package let status: Int?
    /// As much of the body as arrived and fits the transfer's limit.
    package let body: Bytes
    /// Nil if the whole response was read.
    package let failure: Failure?

    package var isHTTP2: Bool {
        var version = 0
        sluice_curl_get_long(easy, CURLINFO_HTTP_VERSION, &version)
        return version >= CURL_HTTP_VERSION_2_0
    }

    /// The system's words for why no connection was made, such as `Connection refused`; nil after any other failure.
    package var connectError: String? {
        // The handle keeps the number of an earlier request.
        guard failure?.reason == String(cString: curl_easy_strerror(CURLE_COULDNT_CONNECT)) else { return nil }
        var code = 0
        sluice_curl_get_long(easy, CURLINFO_OS_ERRNO, &code)
        return code == 0 ? nil : String(cString: strerror(Int32(truncatingIfNeeded: code)))
    }

    /// `Retry-After`, given in seconds, also with a fraction, or as a date. Nil unless it is in the future.
    package var retryAfter: Duration? {
        guard let text = header("retry-after") else { return nil }
        let seconds = Double(text) ?? secondsUntil(date: text)
        return seconds > 0 ? .seconds(min(seconds, 1e9)) : nil
    }

    /// By the server's clock if it shows one, since the two may differ.
    private func secondsUntil(date text: String) -> Double {
        let date = curl_getdate(text, nil)
        guard date >= 0, let now = header("date").map({ curl_getdate($0, nil) }), now >= 0 else {
            return Double(number(CURLINFO_RETRY_AFTER))
        }
        return Double(date - now)
    }

    /// The `Location` of a redirect as an absolute URL.
    package var redirectURL: String? {
        var url: UnsafeMutablePointer<CChar>?
        sluice_curl_get_string(easy, CURLINFO_REDIRECT_URL, &url)
        return url.map { String(cString: $0) }
    }

    package var timings: HTTPTimings {
        var timings = HTTPTimings()
        timings.resolved = number(CURLINFO_NAMELOOKUP_TIME_T)
        timings.connected = number(CURLINFO_CONNECT_TIME_T)
        timings.tlsDone = number(CURLINFO_APPCONNECT_TIME_T)
        timings.requestStarted = number(CURLINFO_PRETRANSFER_TIME_T)
        timings.firstByte = number(CURLINFO_STARTTRANSFER_TIME_T)
        timings.total = number(CURLINFO_TOTAL_TIME_T)
        return timings
    }

    /// The first header of that name, in any letter case.
    package func header(_ name: String) -> String? {
        var header: UnsafeMutablePointer<curl_header>?
        guard status != nil, curl_easy_header(easy, name, 0, UInt32(CURLH_HEADER), -1, &header) == CURLHE_OK else {
            return nil
        }
        return header?.pointee.value.map { String(cString: $0) }
    }

    /// All headers, with names in lower case.
    package var headers: [(name: String, value: String)] {
        var fields: [(name: String, value: String)] = []
        var previous: UnsafeMutablePointer<curl_header>?
        while let header = curl_easy_nextheader(easy, UInt32(CURLH_HEADER), -1, previous) {
            fields.append((String(cString: header.pointee.name).lowercased(), String(cString: header.pointee.value)))
            previous = header
        }
        return fields
    }

    private func number(_ info: CURLINFO) -> Int {
        var value: curl_off_t = 0
        sluice_curl_get_off(easy, info, &value)
        return Int(value)
    }
}
