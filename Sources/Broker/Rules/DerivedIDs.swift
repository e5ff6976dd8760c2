import Buffers
import RowQueue

/// The delivery ids of a message that may be published again, here or on another node. They follow from the message's
/// ``RepeatedMessages/ExactlyOnce/key``, the rule's SQL, the target, and the number of earlier rows with the same two. So they
/// do not depend on a rule's id or an action's position. Confined to its shard. [ADR-0009]
struct DerivedIDs {
    /// Of the message under evaluation; nil if its rows get new ids.
    private(set) var key: DeliveryID?
    private var counts: [UInt64: UInt64] = [:]

    @inline(__always)
    mutating func begin(_ key: DeliveryID?) {
        self.key = key
        if key != nil { counts.removeAll(keepingCapacity: true) }
    }

    /// - Parameter target: a hash of where the row goes.
    @inline(never)
    mutating func next(of rule: InstalledRule, target: UInt64) -> DeliveryID? {
        guard let key else { return nil }
        let use = withUnsafeBytes(of: target) { stableHash($0, seed: rule.sqlHash) }
        let count = counts[use, default: 0]
        counts[use] = count + 1
        return withUnsafeBytes(of: (key.high, key.low, use, count)) {
            DeliveryID(high: stableHash($0, seed: 1), low: stableHash($0, seed: 2))
        }
    }
}
