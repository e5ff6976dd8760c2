/// Tells from samples whether a request's body is moving. Pure.
///
/// With HTTP/2, other requests share the socket. Only the bytes that it held when this body last grew count, so their traffic
/// cannot keep a request alive whose receiver hangs.
struct UploadProgress {
    private let bodyBytes: Int
    private var written = 0
    private var queued = 0
    /// The bytes that have to leave the socket before all that is written of this body has left.
    private var outstanding = 0

    init(bodyBytes: Int) { self.bodyBytes = bodyBytes }

    /// The first sample with written bytes shows no movement: they may have left at once.
    /// - Parameters:
    ///   - written: the bytes of the body that libcurl has handed to the socket.
    ///   - queued: the length of the socket's send queue.
    mutating func hasMoved(written: Int, queued: Int) -> Bool {
        let isUnderWay = self.written > 0 && (self.written < bodyBytes || outstanding > 0)
        let hasGrown = written != self.written
        let drained = min(outstanding, max(0, self.queued - queued))
        outstanding = hasGrown ? queued : outstanding - drained
        self.written = written
        self.queued = queued
        return isUnderWay && (hasGrown || drained > 0)
    }
}
