/// A change of the membership around which losses and duplicates are reported under names of their own, so that a known
/// fault there hides no other.
final class RiskyChange {
    enum Kind {
        /// Nodes that `cluster recover` has excluded run again with their old disks.
        case revival
        /// The last core but one leaves.
        case shrink
    }

    /// Milliseconds before the change in which a message may have been sent. A core lags for at most the longest fault.
    private static let lead: Int64 = 20_000
    /// Milliseconds after the change in which clients reconnect.
    private static let lag: Int64 = 5000

    /// Nil while it runs.
    var endedAt: Int64?
    private let kind: Kind
    private let startedAt: Int64

    init(_ kind: Kind, at time: Int64) {
        self.kind = kind
        startedAt = time
    }

    /// - Returns: nil if the change has nothing to do with that check, or with a message of that time.
    func rename(_ check: Check, sentAt time: Int64) -> Check? {
        // A split outlasts the change.
        if kind == .revival, check == .voterRemoved { return .splitAfterRevival }
        guard time >= startedAt - Self.lead, time - Self.lag <= endedAt ?? .max else { return nil }
        switch check {
        case .messageLost, .sessionLost, .delayedLost, .republishLost, .willLost, .rowLost,
            .inputLost:
            return kind == .revival ? .lostAfterRevival : .lostAfterShrink
        case .messageDuplicated, .delayedDuplicated, .republishDuplicated, .rowTwoIDs, .inputCountedTwice:
            return kind == .revival ? .duplicatedAfterRevival : .duplicatedAfterShrink
        default: return nil
        }
    }
}
