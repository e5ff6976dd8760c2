import DequeModule

/// Limits one shard's large messages that the session log has not confirmed, because a node's commands are committed in order,
/// and the small ones wait for them. Pure; times are monotonic milliseconds. [ADR-0045]
struct LargeMessageWindow {
    static let minPayload = 16 << 10
    private static let minLimit = 256 << 10
    /// The limit rises to the bytes that the log confirms within this time.
    private static let interval: Int64 = 250

    /// Oldest first.
    private var batches: Deque<(number: UInt64, bytes: Int)> = []
    private var unsubmitted = 0
    private var unconfirmed = 0
    private var confirmed: (bytes: Int, since: Int64) = (0, 0)
    private var isActive = false

    var isFull: Bool { isActive && unconfirmed >= max(Self.minLimit, confirmed.bytes) }

    mutating func add(_ bytes: Int) {
        unsubmitted += bytes
        unconfirmed += bytes
    }

    /// Call it after each tick's commit.
    /// - Parameter isActive: whether commits depend on links, and are still expected.
    mutating func update(lastBatch: UInt64, confirmedBatch: UInt64, isActive: Bool, now: Int64) {
        self.isActive = isActive
        if unsubmitted > 0 { batches.append((lastBatch, exchange(&unsubmitted, with: 0))) }
        if now - confirmed.since >= Self.interval { confirmed = (0, now) }
        while let first = batches.first, first.number <= confirmedBatch {
            batches.removeFirst()
            unconfirmed -= first.bytes
            confirmed.bytes += first.bytes
        }
    }
}
