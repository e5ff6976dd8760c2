import Buffers
import Synchronization

/// The last row that could not be read, as the reason of an entry's alarm. Other clients' rows do not end it: it lasts until
/// the same request succeeds, or for a minute. Any thread.
final class RowAlarm: Sendable {
    private struct Fault {
        let request: Int
        let reason: String
        /// Monotonic milliseconds.
        let end: Int64
    }

    private static let duration: Int64 = 60_000

    private let isEnabled: Bool
    private let fault = Mutex<Fault?>(nil)

    init(isEnabled: Bool) { self.isEnabled = isEnabled }

    var current: String? {
        fault.withLock { fault in
            if let end = fault?.end, end <= MonotonicClock.milliseconds { fault = nil }
            return fault?.reason
        }
    }

    func raise(_ reason: String, for request: some Hashable) {
        guard isEnabled else { return }
        let new = Fault(request: request.hashValue, reason: reason, end: MonotonicClock.milliseconds + Self.duration)
        fault.withLock { $0 = new }
    }

    func end(for request: some Hashable) {
        fault.withLock { if let known = $0?.request, known == request.hashValue { $0 = nil } }
    }
}
