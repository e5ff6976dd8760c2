import CSSL

/// A problem with a certificate, a key or a handshake.
struct TLSError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }

    /// Adds OpenSSL's reason to the problem, and empties the thread's error queue.
    static func fromLibrary(_ problem: String) -> TLSError {
        defer { ERR_clear_error() }
        guard let reason = ERR_reason_error_string(ERR_peek_error()) else { return TLSError(problem) }
        return TLSError("\(problem): \(String(cString: reason))")
    }
}
