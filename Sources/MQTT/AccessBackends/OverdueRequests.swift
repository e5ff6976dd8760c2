/// Finds the requests that may have gone to a connection that a firewall has dropped silently. Such a request is repeated on
/// another connection while the first attempt continues, so a slow server still has the whole timeout. Its users repeat one
/// request at a time, which bounds the added load. Pure: times are monotonic milliseconds.
struct OverdueRequests<Request: AnyObject> {
    /// A connection that was used within this time is seldom dropped, so silence more likely means a slow server.
    private static var minIdleTime: Int64 { 1000 }

    private let timeout: Int64
    private var watched: [(request: Request, time: Int64)] = []

    init(timeout: Int64) { self.timeout = timeout }

    /// When ``takeOverdue(now:)`` has a request.
    var nextTime: Int64? { watched.lazy.map(\.time).min() }

    /// - Parameter lastUse: of the connection on which the request starts.
    mutating func add(_ request: Request, lastUse: Int64, deadline: Int64, now: Int64) {
        let time = now + (now - lastUse >= Self.minIdleTime ? timeout / 5 : timeout / 2)
        if time < deadline { watched.append((request, time)) }
    }

    mutating func remove(_ request: Request) { watched.removeAll { $0.request === request } }

    mutating func takeOverdue(now: Int64) -> Request? {
        watched.firstIndex { $0.time <= now }.map { watched.remove(at: $0).request }
    }
}
