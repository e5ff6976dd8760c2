import Buffers
import CCurl
import Glibc
import Synchronization

/// One HTTP service that access control asks: a thread, a bounded number of requests under way, a bounded queue before
/// them, in which addresses take turns. Every request ends within its time, the time in the queue counted in.
///
/// `@unchecked Sendable`: all but the inbox and the wake-up belongs to the loop's thread.
final class HTTPClient: @unchecked Sendable {
    struct Request: Sendable {
        var url: String
        /// Nil for GET.
        var body: [UInt8]?
        var headers: [String] = []
        /// For whom it is made; empty for the node itself.
        var address = ""
    }

    struct Answer: Sendable {
        var status: Int
        var body: [UInt8]
        var contentType: String?
    }

    enum Failure: Error, Sendable, CustomStringConvertible {
        case busy
        case timedOut
        case failed(String)

        var description: String {
            switch self {
            case .busy: "too many requests wait"
            case .timedOut: "no answer in time"
            case .failed(let reason): reason
            }
        }
    }

    typealias Completion = @Sendable (Result<Answer, Failure>) -> Void

    private struct Waiting: Sendable {
        var request: Request
        /// Monotonic milliseconds.
        var deadline: Int64
        var done: Completion
    }

    private struct Inbox: Sendable {
        var arrivals: [Waiting] = []
        var isStopping = false
    }

    static let maximumWaiting = 16_384
    static let maximumAnswer = 64 * 1024

    private let multi: UnsafeMutableRawPointer
    private let inbox = Mutex(Inbox())
    private let waitingCount = Atomic<Int>(0)
    private let limit: Int
    private let timeout: Int64
    private let tls: HTTPTLS
    // The thread's.
    private var queue = Turns<Waiting>()
    /// When the queue was last looked through for requests that are late.
    private var lookedAt: Int64 = 0
    /// Milliseconds between two such looks.
    private static let lookInterval: Int64 = 50
    private var running: [HTTPTransfer] = []
    private var idle: [HTTPTransfer] = []

    private static let isReady = curl_global_init(3) == CURLE_OK

    /// - Parameters:
    ///   - limit: requests under way at once.
    ///   - timeout: milliseconds for each.
    init(limit: Int, timeout: Int64, tls: HTTPTLS) throws(AccessFailure) {
        guard Self.isReady, let multi = curl_multi_init() else { throw AccessFailure("libcurl can't be set up") }
        self.multi = multi
        self.limit = limit
        self.timeout = timeout
        self.tls = tls
        sluice_curl_multi_set_long(multi, CURLMOPT_MAXCONNECTS, limit)
        try NamedThread("access-http", orThrow: AccessFailure.noThread) { [self] in run() }.detach()
    }

    /// From any thread; `done` runs on the client's thread, or at once when too many wait.
    func send(_ request: Request, _ done: @escaping Completion) {
        guard waitingCount.wrappingAdd(1, ordering: .relaxed).newValue <= Self.maximumWaiting else {
            waitingCount.wrappingSubtract(1, ordering: .relaxed)
            done(.failure(.busy))
            return
        }
        let waiting = Waiting(request: request, deadline: MonotonicClock.milliseconds + timeout, done: done)
        let isStopping = inbox.withLock { inbox in
            guard !inbox.isStopping else { return true }
            inbox.arrivals.append(waiting)
            // Under the lock: once the thread has seen that it is to end, there is nothing left to wake.
            curl_multi_wakeup(multi)
            return false
        }
        if isStopping { finish(waiting, .failure(.failed("the node stops"))) }
    }

    /// Ends the thread; what waits fails.
    func stop() {
        inbox.withLock {
            guard !$0.isStopping else { return }
            $0.isStopping = true
            curl_multi_wakeup(multi)
        }
    }

    private func finish(_ waiting: Waiting, _ result: Result<Answer, Failure>) {
        waitingCount.wrappingSubtract(1, ordering: .relaxed)
        waiting.done(result)
    }
}

// The thread.
extension HTTPClient {
    private func run() {
        while !takeArrivals() {
            startWaiting()
            var active: Int32 = 0
            curl_multi_perform(multi, &active)
            if collectAnswers() { continue }
            var ready: Int32 = 0
            curl_multi_poll(multi, nil, 0, pollTime, &ready)
        }
        for transfer in running { end(transfer, .failure(.failed("the node stops")), reuses: false) }
        while let waiting = queue.popFirst() { finish(waiting, .failure(.failed("the node stops"))) }
        for transfer in idle { transfer.dispose() }
        curl_multi_cleanup(multi)
    }

    /// - Returns: whether the loop is to end.
    private func takeArrivals() -> Bool {
        let (arrivals, isStopping) = inbox.withLock { inbox in
            defer { inbox.arrivals.removeAll(keepingCapacity: true) }
            return (inbox.arrivals, inbox.isStopping)
        }
        for waiting in arrivals {
            let address = waiting.request.address
            // One address gets three quarters of the places at most.
            if queue.count(of: address) < Self.maximumWaiting * 3 / 4 {
                queue.append(waiting, for: address)
            } else {
                finish(waiting, .failure(.busy))
            }
        }
        return isStopping
    }

    private var pollTime: Int32 { queue.isEmpty ? 1000 : Int32(Self.lookInterval) }

    private func startWaiting() {
        let now = MonotonicClock.milliseconds
        if !queue.isEmpty, now - lookedAt >= Self.lookInterval {
            lookedAt = now
            for late in queue.removeAll(where: { $0.deadline <= now }) { finish(late, .failure(.timedOut)) }
        }
        while running.count < limit, let waiting = queue.popFirst() {
            if waiting.deadline <= now { finish(waiting, .failure(.timedOut)) } else { start(waiting, now) }
        }
    }

    private func start(_ waiting: Waiting, _ now: Int64) {
        guard let transfer = idle.popLast() ?? HTTPTransfer(tls) else {
            finish(waiting, .failure(.failed("no memory for a request")))
            return
        }
        transfer.done = { [self] result in finish(waiting, result) }
        guard transfer.prepare(waiting.request, timeout: Int(waiting.deadline - now)),
            curl_multi_add_handle(multi, transfer.easy) == CURLM_OK
        else {
            transfer.done = nil
            transfer.dispose()
            finish(waiting, .failure(.failed("the request can't be made")))
            return
        }
        running.append(transfer)
    }

    private func collectAnswers() -> Bool {
        var hadAny = false
        var left: Int32 = 0
        while let message = curl_multi_info_read(multi, &left) {
            guard message.pointee.msg == CURLMSG_DONE,
                let transfer = running.first(where: { $0.easy == message.pointee.easy_handle })
            else { continue }
            hadAny = true
            let code = message.pointee.data.result
            switch code {
            case CURLE_OK: end(transfer, .success(transfer.answer), reuses: true)
            case CURLE_OPERATION_TIMEDOUT: end(transfer, .failure(.timedOut), reuses: true)
            default: end(transfer, .failure(.failed(String(cString: curl_easy_strerror(code)))), reuses: true)
            }
        }
        return hadAny
    }

    private func end(_ transfer: HTTPTransfer, _ result: Result<Answer, Failure>, reuses: Bool) {
        curl_multi_remove_handle(multi, transfer.easy)
        running.removeAll { $0 === transfer }
        let done = transfer.done
        transfer.done = nil
        if reuses { idle.append(transfer) } else { transfer.dispose() }
        done?(result)
    }
}

func unixSeconds() -> Int64 {
    var time = timespec()
    clock_gettime(CLOCK_REALTIME, &time)
    return Int64(time.tv_sec)
}
