import Buffers

/// One user's access to an endpoint. Keeps the endpoint's connections open, and follows changes of its TLS files.
///
/// May be created on any thread; used and released on the loop's.
package final class HTTPConnector {
    package let endpoint: HTTPEndpoint
    /// Whether the last response came over a shared HTTP/2 connection.
    package internal(set) var multiplexes = false
    var uploadAllowance = UploadAllowance()
    private let loop: HTTPLoop
    private var pool: ConnectionPool?
    private var nextFileCheck: Int64 = 0

    private static let fileCheckInterval: Int64 = 100_000_000

    package init(_ endpoint: HTTPEndpoint, on loop: HTTPLoop) {
        self.endpoint = endpoint
        self.loop = loop
    }

    /// Releases the connections, which close unless another connector uses them.
    package func close() { pool = nil }

    var sockets: WatchedSockets { loop.sockets }
    var uploads: UploadMonitor { loop.uploads }

    func currentPool() -> ConnectionPool? {
        let now = MonotonicClock.nanoseconds
        if pool?.isRetired ?? true || now >= nextFileCheck {
            pool = loop.pool(for: endpoint)
            nextFileCheck = endpoint.isSecure ? now + Self.fileCheckInterval : .max
        }
        return pool
    }
}
