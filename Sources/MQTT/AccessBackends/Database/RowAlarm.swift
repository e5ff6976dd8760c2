import Access
import Buffers
import Synchronization

/// The last row that could not be read, as the reason of an alarm. Other clients' rows do not end it: it lasts until
/// the same request succeeds, or for a minute. Any thread.
final class RowAlarm: Sendable {
    /// A hash of the values that a query looks up.
    typealias Request = Int

    private struct Fault {
        let request: Request
        let reason: String
        /// Monotonic milliseconds.
        let end: Int64
    }

    private static let duration: Int64 = 60_000

    private let placeholders: [AccessTemplate.Placeholder]
    private let fault = Mutex<Fault?>(nil)

    /// A client has another port at each login.
    init(_ query: QueryText) { placeholders = query.placeholders.filter { $0 != .peerPort } }

    var current: String? {
        fault.withLock { fault in
            if let end = fault?.end, end <= MonotonicClock.milliseconds { fault = nil }
            return fault?.reason
        }
    }

    func reason(for request: Request) -> String? { fault.withLock { $0?.request == request ? $0?.reason : nil } }

    /// Where an operator finds a client's rows.
    func place(in query: some DatabaseQuery, _ value: (AccessTemplate.Placeholder) -> [UInt8]?) -> String {
        query.place(value) ?? AccessTemplate.Placeholder.describe(placeholders.map { ($0, value($0) ?? []) })
    }

    /// - Parameter question: whatever else decides which rows are read.
    func request(_ value: (AccessTemplate.Placeholder) -> [UInt8]?, question: Int = 0) -> Request {
        var hasher = Hasher()
        for placeholder in placeholders { hasher.combine(value(placeholder)) }
        hasher.combine(question)
        return hasher.finalize()
    }

    func raise(_ reason: String, for request: Request) {
        let new = Fault(request: request, reason: reason, end: MonotonicClock.milliseconds + Self.duration)
        fault.withLock { $0 = new }
    }

    func end(for request: Request) {
        fault.withLock { if $0?.request == request { $0 = nil } }
    }
}
