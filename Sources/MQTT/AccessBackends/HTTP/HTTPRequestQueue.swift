import Access
import Buffers
import ConfigSchema
import Glibc
import HTTPClient
import Synchronization

/// The requests to one HTTP service of access control: a thread, a bounded number of requests in flight, and a bounded
/// queue in which client addresses take turns. The timeout includes the time in the queue.
///
/// `@unchecked Sendable`: all but the inbox and the pending count is confined to the queue's thread.
final class HTTPRequestQueue: @unchecked Sendable {
    struct Request: Sendable {
        var url: String
        /// Nil for GET.
        var body: [UInt8]?
        var headers: [String] = []
        /// The client's address; empty for the node itself.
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

        static let stopping = failed("the node is stopping")

        var description: String {
            switch self {
            case .busy: "too many requests are queued"
            case .timedOut: "the request timed out"
            case .failed(let reason): reason
            }
        }
    }

    typealias Completion = @Sendable (Result<Answer, Failure>) -> Void

    private struct Pending: Sendable {
        var request: Request
        /// Monotonic milliseconds.
        var deadline: Int64
        var done: Completion
    }

    private struct Inbox: Sendable {
        var requests: [Pending] = []
        var isStopping = false
    }

    /// A transfer with the request that it runs, and a copy of the body for libcurl to read.
    private final class Slot {
        let transfer: HTTPTransfer
        let body = OutputBuffer()
        var pending: Pending?

        init(_ transfer: HTTPTransfer) { self.transfer = transfer }
    }

    static let maxPending = 16_384
    static let maxBodyBytes = 256 * 1024
    /// Milliseconds between two searches of the queue for expired requests.
    private static let expiryInterval: Int64 = 50

    private let loop: HTTPLoop
    private let inbox = Mutex(Inbox())
    private let pendingCount = Atomic<Int>(0)
    private let limit: Int
    private let timeout: Int64
    private let isPositive: @Sendable (Answer) -> Bool
    private let connector: HTTPConnector
    private var options = HTTPTransfer.Options()
    private var queue = Turns<Pending>()
    private var lastExpiry: Int64 = 0
    private var slots: [Slot] = []
    private var idleSlots: [Slot] = []
    private var overdue: OverdueRequests<Slot>
    /// The second attempt of a slot's request.
    private var repetition: (slot: Slot, transfer: HTTPTransfer)?
    private var spareTransfer: HTTPTransfer?
    /// The negative answers to second attempts, while the first attempts continue. Those may be their cause, for example
    /// by using up a one-time password.
    private var held: [(slot: Slot, answer: Answer, until: Int64)] = []
    /// When the last request has ended, in monotonic milliseconds.
    private var lastUse: Int64 = 0

    /// - Parameters:
    ///   - url: any URL of the service; only its scheme, host and port are used.
    ///   - limit: requests in flight.
    ///   - timeout: milliseconds for each.
    ///   - isPositive: whether the answer to a repeated request counts without waiting for the first attempt.
    init(
        url: String, posts: Bool, limit: Int, timeout: Int64, tls: ClientTLSSettings,
        isPositive: @escaping @Sendable (Answer) -> Bool
    ) throws(AccessFailure) {
        self.isPositive = isPositive
        self.limit = limit
        self.timeout = timeout
        overdue = OverdueRequests(timeout: timeout)
        options.method = posts ? "POST" : "GET"
        options.connectTimeout = .milliseconds(timeout)
        do throws(HTTPSetupError) {
            var endpoint = HTTPEndpoint(try HTTPAddress(originOf: url))
            endpoint.tls.verifies = tls.verifies
            endpoint.tls.caFile = tls.caCertificateFile
            endpoint.tls.certificateFile = tls.certificateFile
            endpoint.tls.keyFile = tls.keyFile
            loop = try HTTPLoop()
            connector = HTTPConnector(endpoint, on: loop)
        } catch {
            throw AccessFailure("the HTTP service: \(error.reason)")
        }
        try NamedThread("access-http", orThrow: AccessFailure.noThread) { [self] in run() }.detach()
    }

    /// From any thread. `done` runs on the queue's thread, or at once if the queue is full or stopped.
    func send(_ request: Request, _ done: @escaping Completion) {
        let pending = Pending(request: request, deadline: MonotonicClock.milliseconds + timeout, done: done)
        guard pendingCount.wrappingAdd(1, ordering: .relaxed).newValue <= Self.maxPending else {
            return finish(pending, .failure(.busy))
        }
        let isStopping = inbox.withLock { inbox in
            if !inbox.isStopping { inbox.requests.append(pending) }
            return inbox.isStopping
        }
        if isStopping { finish(pending, .failure(.stopping)) } else { loop.wakeUp() }
    }

    /// Ends the thread and fails the pending requests.
    func stop() {
        inbox.withLock { $0.isStopping = true }
        loop.wakeUp()
    }

    private func finish(_ pending: Pending, _ result: Result<Answer, Failure>) {
        pendingCount.wrappingSubtract(1, ordering: .relaxed)
        pending.done(result)
    }

    // MARK: On the queue's thread

    private func run() {
        while !drainInbox() {
            for (slot, answer, until) in held where until <= MonotonicClock.milliseconds { abandon(slot, for: answer) }
            startQueued()
            repeatOverdue()
            let expiry = queue.isEmpty ? nil : MonotonicClock.milliseconds + Self.expiryInterval
            let next = [expiry, repetition == nil ? overdue.nextTime : nil].compactMap { $0 } + held.map(\.until)
            loop.run(until: next.min().map { $0 * 1_000_000 } ?? .max)
        }
        held = []
        for slot in slots { complete(slot, .failure(.stopping)) }
        while let pending = queue.popFirst() { finish(pending, .failure(.stopping)) }
        (slots, idleSlots, spareTransfer) = ([], [], nil)
        connector.close()
        loop.shutDown()
    }

    /// - Returns: whether the thread is to end.
    private func drainInbox() -> Bool {
        let (requests, isStopping) = inbox.withLock { inbox in
            defer { inbox.requests.removeAll(keepingCapacity: true) }
            return (inbox.requests, inbox.isStopping)
        }
        for pending in requests {
            let address = pending.request.address
            // One address gets at most three quarters of the queue.
            if queue.count(of: address) < Self.maxPending * 3 / 4 {
                queue.append(pending, for: address)
            } else {
                finish(pending, .failure(.busy))
            }
        }
        return isStopping
    }

    private func startQueued() {
        let now = MonotonicClock.milliseconds
        if !queue.isEmpty, now - lastExpiry >= Self.expiryInterval {
            lastExpiry = now
            for expired in queue.removeAll(where: { $0.deadline <= now }) { finish(expired, .failure(.timedOut)) }
        }
        // Dropped connections must not occupy all slots while their answers are held.
        while slots.count - idleSlots.count < limit + min(1, held.count), let pending = queue.popFirst() {
            if pending.deadline <= now { finish(pending, .failure(.timedOut)) } else { start(pending, now) }
        }
    }

    private func start(_ pending: Pending, _ now: Int64) {
        guard let slot = idleSlots.popLast() ?? makeSlot() else {
            return finish(pending, .failure(.failed("out of memory for a request")))
        }
        slot.pending = pending
        pending.request.body?.withUnsafeBytes { slot.body.append($0) }
        overdue.add(slot, lastUse: lastUse, deadline: pending.deadline, now: now)
        do throws(HTTPTransfer.StartError) { try start(slot.transfer, pending, body: slot.body, now) } catch {
            complete(slot, .failure(.failed("the request cannot be built: \(error)")))
        }
    }

    private func start(_ transfer: HTTPTransfer, _ pending: Pending, body: OutputBuffer, _ now: Int64)
        throws(HTTPTransfer.StartError)
    {
        let request = pending.request
        transfer.url.removeAll()
        Array(request.url.utf8).withUnsafeBytes { transfer.url.append($0) }
        transfer.headers.removeAll()
        request.headers.flatMap { $0.utf8 + [0] }.withUnsafeBytes { transfer.headers.append(lines: $0) }
        try transfer.start(body: request.body.map { _ in body.bytes }, timeout: .milliseconds(pending.deadline - now))
    }

    /// See ``OverdueRequests``. A failure is left to the first attempt.
    private func repeatOverdue() {
        let now = MonotonicClock.milliseconds
        while repetition == nil, let slot = overdue.takeOverdue(now: now) {
            guard let pending = slot.pending, pending.deadline > now, slot.transfer.isSilentOnReusedConnection,
                let transfer = spareTransfer ?? makeSpareTransfer(),
                (try? start(transfer, pending, body: slot.body, now)) != nil
            else { continue }
            repetition = (slot, transfer)
        }
    }

    private func makeSpareTransfer() -> HTTPTransfer? {
        var options = options
        options.opensConnection = true
        spareTransfer = try? HTTPTransfer(connector, options)
        spareTransfer?.completion = { [unowned self] response in
            // A busy service may refuse the second request, and still answer the first.
            guard let slot = repetition.take()?.slot, let deadline = slot.pending?.deadline,
                case .success(let answer) = Self.result(response), answer.status < 500, answer.status != 429
            else { return }
            if isPositive(answer) { return abandon(slot, for: answer) }
            held.append((slot, answer, deadline - timeout / 20))
        }
        return spareTransfer
    }

    /// Ends the first attempt with the answer to the second.
    private func abandon(_ slot: Slot, for answer: Answer) {
        slot.transfer.cancel(retiresConnections: true)
        complete(slot, .success(answer))
    }

    private func makeSlot() -> Slot? {
        guard let transfer = try? HTTPTransfer(connector, options) else { return nil }
        let slot = Slot(transfer)
        transfer.completion = { [unowned self, unowned slot] in complete(slot, Self.result($0)) }
        slots.append(slot)
        return slot
    }

    private func complete(_ slot: Slot, _ result: Result<Answer, Failure>) {
        guard let pending = slot.pending.take() else { return }
        overdue.remove(slot)
        let heldAnswer = held.firstIndex { $0.slot === slot }.map { held.remove(at: $0).answer }
        if repetition?.slot === slot { repetition.take()?.transfer.cancel() }
        lastUse = MonotonicClock.milliseconds
        // The body holds a password.
        if let start = slot.body.bytes.baseAddress { explicit_bzero(.init(mutating: start), slot.body.count) }
        slot.body.removeAll()
        idleSlots.append(slot)
        finish(pending, result.flatMapError { failure in heldAnswer.map { .success($0) } ?? .failure(failure) })
    }

    /// An incomplete response is a failure, whatever its status: the decision is in the body.
    private static func result(_ response: HTTPResponse) -> Result<Answer, Failure> {
        if let failure = response.failure { return .failure(failure.isTimeout ? .timedOut : .failed(failure.reason)) }
        return .success(
            Answer(
                status: response.status ?? 0, body: Array(response.body), contentType: response.header("content-type")))
    }
}
