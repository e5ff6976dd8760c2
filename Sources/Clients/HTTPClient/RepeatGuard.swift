/// Follows one request through libcurl's callbacks. libcurl sends a request again if its reused connection closes without a
/// response, although the server may have processed it. No option turns that off, but a callback can end the transfer. Pure.
struct RepeatGuard {
    /// Whether the request has got a connection.
    private(set) var hasConnected = false
    /// Whether its latest connection had been opened for another request.
    private(set) var isReused = false
    private(set) var hasStoppedRepeat = false
    /// Whether libcurl has written an error text, which it erases when it connects again.
    var hasError = false
    private var connections = 0
    private let allowsRepeats: Bool
    private let detectsRefusals: Bool

    /// - Parameter detectsRefusals: whether a repeat without an error means that the server has refused an HTTP/2 stream, and so
    ///   has not processed it. [RFC 9113 §8.7]
    init(allowsRepeats: Bool = true, detectsRefusals: Bool = false) {
        self.allowsRepeats = allowsRepeats
        self.detectsRefusals = detectsRefusals
    }

    /// On a new connection, libcurl repeats only requests that the server has refused.
    private var maySend: Bool { allowsRepeats || !isReused || detectsRefusals && !hasError }

    /// libcurl is about to open a connection, or to use one.
    /// - Returns: false if it has to end the transfer instead.
    mutating func admit() -> Bool {
        if !maySend { hasStoppedRepeat = true }
        return maySend
    }

    /// - Parameter connections: how many the transfer has opened so far.
    mutating func noteSending(connections: Int) {
        hasConnected = true
        isReused = connections <= self.connections
        self.connections = connections
    }
}
