import Dispatcher
import RuleEngine

/// The republish action that has made a deferred message. Its outcome is counted when the message is published.
struct PendingRepublish {
    let counters: RuleCounters
    let action: Int
    /// The store of delayed messages keeps room for the message.
    var hasReservation = false
    /// The rule has counted this failure already, so the message is only reported as dropped.
    var rejection: MessageRejection?

    /// - Parameter wall: milliseconds since 1970.
    func count(_ storage: StorageEffect, rejection: MessageRejection?, at wall: Int64) {
        guard rejection != nil || storage.contains(.refused) else {
            return counters.republished[action].success.add(1)
        }
        counters.republished[action].failed.add(1)
        let error =
            rejection?.error
            ?? .republish("cannot store the message: \(storage.refusalReason)")
        counters.note(error, in: .republish, of: RowEvent(timestamp: wall))
    }
}
