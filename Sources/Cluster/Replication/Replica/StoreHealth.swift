import Storage
import Synchronization

/// What a store's readers have reported. They record from any thread, and the log's thread polls.
final class StoreHealth: Sendable {
    /// Milliseconds of failing reads after which another core's store is better than this one.
    private static let readTimeout: Int64 = 3000
    /// Milliseconds without a failed read that end a series. Readers retry more often.
    private static let maxGap: Int64 = 1500

    private struct State {
        var hasLoss = false
        var hasReadFailed = false
        /// Monotonic milliseconds.
        var failures: ClosedRange<Int64>?
    }

    private let state = Mutex(State())

    func record(_ event: StorageEvent) {
        switch event {
        case .found(let finding) where finding.isLoss: state.withLock { $0.hasLoss = true }
        case .unreadable: state.withLock { $0.hasReadFailed = true }
        default: break
        }
    }

    func reset() { state.withLock { $0 = State() } }

    /// Whether damage was found since the last call.
    func takeLoss() -> Bool { state.withLock { exchange(&$0.hasLoss, with: false) } }

    /// Whether reads have kept failing for the timeout. Call it at every tick.
    func isUnreadable(now: Int64) -> Bool {
        state.withLock { state in
            if let failures = state.failures, now - failures.upperBound > Self.maxGap { state.failures = nil }
            if exchange(&state.hasReadFailed, with: false) {
                state.failures = (state.failures?.lowerBound ?? now)...now
            }
            return state.failures.map { $0.upperBound - $0.lowerBound >= Self.readTimeout } ?? false
        }
    }
}
