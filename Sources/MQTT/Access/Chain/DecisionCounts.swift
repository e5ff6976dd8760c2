import Synchronization

/// How often an authenticator or an authorization source has allowed, denied or had no opinion. Any thread.
package final class DecisionCounts: Sendable {
    private let allowed = Atomic(0)
    private let denied = Atomic(0)
    private let unmatched = Atomic(0)

    /// - Parameter isAllowed: nil for no opinion.
    func count(_ isAllowed: Bool?) {
        switch isAllowed {
        case true: allowed.wrappingAdd(1, ordering: .relaxed)
        case false: denied.wrappingAdd(1, ordering: .relaxed)
        default: unmatched.wrappingAdd(1, ordering: .relaxed)
        }
    }

    package var totals: (allowed: Int, denied: Int, unmatched: Int) {
        (allowed.load(ordering: .relaxed), denied.load(ordering: .relaxed), unmatched.load(ordering: .relaxed))
    }
}
