import Buffers
import CCurl
import CLinux

/// The connections to one endpoint: a libcurl multi handle, which also caches the parsed certificate authorities.
///
/// libcurl can neither drop a cached trust store nor close one bad connection on request, so a stale pool is replaced
/// as a whole. It lives until its last transfer ends. Confined to its loop's thread.
final class ConnectionPool {
    let id: UInt32
    /// ``ClientTLS/fileVersions`` when the pool was created.
    let fileVersions: [Int]
    /// A retired pool gets no new transfers.
    var isRetired = false
    /// When libcurl wants ``handleTimeout()``, in monotonic nanoseconds.
    private(set) var deadline: Int64?
    /// Whether the loop's list of timers holds this pool.
    var isScheduled = false
    private let loop: HTTPLoop
    private let multi: UnsafeMutableRawPointer

    private static let maxIdleConnections = 4096

    init?(id: UInt32, fileVersions: [Int], loop: HTTPLoop) {
        guard let multi = curl_multi_init() else { return nil }
        self.id = id
        self.fileVersions = fileVersions
        self.loop = loop
        self.multi = multi
        sluice_curl_multi_set_long(multi, CURLMOPT_MAXCONNECTS, Self.maxIdleConnections)
        // Unretained: the pool owns the multi handle, and removes these callbacks before it frees it.
        sluice_curl_multi_set_callbacks(
            multi,
            { _, socket, events, context, _ in
                guard let context else { return 0 }
                Unmanaged<ConnectionPool>.fromOpaque(context).takeUnretainedValue().watch(socket, events)
                return 0
            },
            { _, milliseconds, context in
                guard let context else { return 0 }
                Unmanaged<ConnectionPool>.fromOpaque(context).takeUnretainedValue().setTimer(milliseconds)
                return 0
            }, Unmanaged.passUnretained(self).toOpaque())
    }

    deinit {
        sluice_curl_multi_set_callbacks(multi, nil, nil, nil)
        curl_multi_cleanup(multi)
        loop.forgetPool(id)
    }

    func add(_ easy: UnsafeMutableRawPointer) -> Bool { curl_multi_add_handle(multi, easy) == CURLM_OK }

    func remove(_ easy: UnsafeMutableRawPointer) { curl_multi_remove_handle(multi, easy) }

    /// - Returns: whether a transfer finished.
    @discardableResult
    func handleEvents(_ events: Int32, on socket: Int32) -> Bool {
        var count: Int32 = 0
        curl_multi_socket_action(multi, socket, events, &count)
        var hasFinished = false
        while let message = curl_multi_info_read(multi, &count) {
            guard message.pointee.msg == CURLMSG_DONE, let easy = message.pointee.easy_handle else { continue }
            HTTPTransfer.owner(of: easy)?.finish(message.pointee.data.result)
            hasFinished = true
        }
        return hasFinished
    }

    /// - Returns: whether a transfer finished.
    func handleTimeout() -> Bool {
        deadline = nil
        return handleEvents(0, on: CURL_SOCKET_TIMEOUT)
    }

    private func watch(_ socket: Int32, _ events: Int32) {
        guard events != CURL_POLL_REMOVE else { return loop.sockets.unwatch(socket) }
        let reads = events & CURL_POLL_IN != 0 ? EPOLLIN.rawValue : 0
        let writes = events & CURL_POLL_OUT != 0 ? EPOLLOUT.rawValue : 0
        loop.sockets.watch(socket, events: reads | writes, for: id)
    }

    private func setTimer(_ milliseconds: Int) {
        guard milliseconds >= 0 else { return deadline = nil }
        deadline = milliseconds == 0 ? 0 : MonotonicClock.nanoseconds + Int64(milliseconds) * 1_000_000
        loop.schedule(self)
    }
}
