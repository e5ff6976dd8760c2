import Buffers
import CCurl
import CLinux
import Glibc

/// Runs libcurl transfers on its owner's thread, over epoll. The work of a turn depends on the sockets that are ready,
/// not on the number of transfers or endpoints.
///
/// `@unchecked Sendable`: all but ``wakeUp()`` is confined to the one thread that calls ``run(until:)``.
package final class HTTPLoop: @unchecked Sendable {
    private struct WeakPool {
        weak var pool: ConnectionPool?
        let endpoint: HTTPEndpoint
    }

    private let epoll: Int32
    private let wakeSignal: Int32
    private static let maxEvents = 256
    private let events = UnsafeMutablePointer<epoll_event>.allocate(capacity: maxEvents)
    /// By id, from 1. An epoll event carries the pool's id and the socket; id 0 is the wake-up signal.
    private var pools: [UInt32: WeakPool] = [:]
    private var currentPools: [HTTPEndpoint: UInt32] = [:]
    private var lastPoolID: UInt32 = 0
    /// The pools that may have a timer running.
    private var timers: [ConnectionPool] = []
    let sockets: WatchedSockets
    let uploads = UploadMonitor()

    package init() throws(HTTPSetupError) {
        epoll = epoll_create1(O_CLOEXEC)
        wakeSignal = eventfd(0, O_NONBLOCK | O_CLOEXEC)
        sockets = WatchedSockets(epoll: epoll)
        // Edge-triggered, so that it need not be read.
        var event = epoll_event(events: EPOLLIN.rawValue | EPOLLET.rawValue, data: epoll_data_t(u64: 0))
        guard epoll >= 0, wakeSignal >= 0, epoll_ctl(epoll, EPOLL_CTL_ADD, wakeSignal, &event) == 0 else {
            throw HTTPSetupError("cannot create an HTTP event loop: \(String(cString: strerror(errno)))")
        }
        guard Curl.isReady else { throw HTTPSetupError("cannot initialise libcurl") }
    }

    deinit {
        close(epoll)
        close(wakeSignal)
        events.deallocate()
    }

    /// Makes ``run(until:)`` return. Any thread; never blocks.
    package func wakeUp() { eventfd_write(wakeSignal, 1) }

    /// Advances the transfers and calls the completions of those that finish. Returns after one batch of events, a
    /// wake-up, or the deadline (monotonic nanoseconds).
    package func run(until deadline: Int64) {
        let hasFinished = fireTimers()
        let next = timers.reduce(hasFinished ? 0 : min(deadline, uploads.deadline)) { min($0, $1.deadline ?? .max) }
        let nanoseconds = min(max(0, next - MonotonicClock.nanoseconds), 60_000_000_000)
        let count = epoll_wait(
            epoll, events, Int32(Self.maxEvents), Int32((nanoseconds + 999_999) / 1_000_000))
        for index in 0..<max(0, Int(count)) { handle(events[index]) }
    }

    /// Releases the pools after the last transfer has ended.
    package func shutDown() { timers.removeAll() }

    private func handle(_ event: epoll_event) {
        let id = UInt32(truncatingIfNeeded: event.data.u64 >> 32)
        let socket = Int32(truncatingIfNeeded: event.data.u64)
        guard id != 0, sockets.acceptEvent(on: socket) else { return }
        var mask: Int32 = 0
        // A read reports the error, after any response that arrived before it.
        if event.events & (EPOLLIN.rawValue | EPOLLHUP.rawValue | EPOLLERR.rawValue) != 0 { mask |= CURL_CSELECT_IN }
        if event.events & EPOLLOUT.rawValue != 0 { mask |= CURL_CSELECT_OUT }
        pools[id]?.pool?.handleEvents(mask, on: socket)
    }

    /// - Returns: whether a transfer finished.
    private func fireTimers() -> Bool {
        let now = MonotonicClock.nanoseconds
        var hasFinished = uploads.check(now, sockets)
        // By index: a completion may append to the list.
        for index in timers.indices where timers[index].deadline ?? .max <= now {
            let pool = timers[index]
            if pool.handleTimeout() { hasFinished = true }
        }
        timers.removeAll { pool in
            pool.isScheduled = pool.deadline != nil
            return !pool.isScheduled
        }
        return hasFinished
    }

    // MARK: For pools

    /// The endpoint's pool; a new one if the last was retired or its TLS files have changed.
    func pool(for endpoint: HTTPEndpoint) -> ConnectionPool? {
        let versions = endpoint.isSecure ? endpoint.tls.fileVersions : []
        if let pool = currentPools[endpoint].flatMap({ pools[$0]?.pool }), !pool.isRetired,
            pool.fileVersions == versions
        {
            return pool
        }
        lastPoolID = max(1, lastPoolID &+ 1)
        guard let pool = ConnectionPool(id: lastPoolID, fileVersions: versions, loop: self) else { return nil }
        pools[pool.id] = WeakPool(pool: pool, endpoint: endpoint)
        currentPools[endpoint] = pool.id
        return pool
    }

    func forgetPool(_ id: UInt32) {
        guard let endpoint = pools.removeValue(forKey: id)?.endpoint, currentPools[endpoint] == id else { return }
        currentPools[endpoint] = nil
    }

    func schedule(_ pool: ConnectionPool) {
        guard !pool.isScheduled else { return }
        pool.isScheduled = true
        timers.append(pool)
    }
}
