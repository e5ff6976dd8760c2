import Buffers
import Topics

/// The destinations that cannot keep up with one shard's publishers. Each destination's owner writes its field, and
/// ``PublishAdmission`` tests them. Confined to its shard.
final class Congestion {
    /// Whether a message's command for the session log goes through the shard's ``BroadcastQueue``.
    enum Queuing {
        /// If it is a broadcast that the log has no room for.
        case paced
        /// It has the same cause as a queued broadcast, which it must not overtake.
        case always
        /// It is a will, which the client's next messages must not overtake on another shard or node.
        case unpaced
    }

    /// Shards whose mailbox is above its high-water mark.
    var shards: UInt64 = 0
    /// Nodes whose link is above its high-water mark, by slot.
    var nodes: UInt64 = 0
    /// Nodes whose link is at twice its mark. Their publishers pause before a message instead of after it.
    var overfullNodes: UInt64 = 0 { didSet { update() } }
    /// A sink with `on_full: block` has twice its bound. Its QoS 1 and 2 publishers pause before a message too.
    var hasOverfullSink = false { didSet { update() } }
    /// The WAL or the session log lags, so publishers of persisted messages wait.
    var isLogBehind = false { didSet { update() } }
    var largeMessages = LargeMessageWindow() { didSet { update() } }
    /// One of the two logs refused writes at the end of the last tick.
    var isStorageRefusing = false
    /// The storage refuses writes, an action takes no rows, or a stateful rule takes no inputs.
    var mayRefuseWrites = false
    /// The queue of some rule is full; see ``InstalledRule/isFull``.
    var hasFullQueue = false
    var mayRefuseMessages: Bool { mayRefuseWrites || hasFullQueue }
    /// The filters of persistent sessions are not all known, so every QoS 1 or 2 message goes to the session log.
    var lacksFilters = false
    /// They may not all be known, and the session log is unavailable, so such a message is stored to be routed later.
    var routesLater = false
    /// A QoS 1 or 2 message may still reach a persistent session that its route does not name.
    var hasUnknownSubscribers: Bool { lacksFilters || routesLater }
    /// The filters of many persistent sessions, each with their number; nil if there is none.
    var broadcasts: TopicIndex<Int>?
    /// The session log is busy with this shard's messages for those filters, so their publishers wait.
    var isBroadcastBehind = false { didSet { update() } }
    /// The queue of broadcasts is half full, so publishers whose rules have caused some wait before their messages.
    var isBroadcastQueueLong = false
    /// Of the message that is being published. In any case it follows the queued messages of its topic.
    var queuing = Queuing.paced
    /// The one test before a client's message: whether some messages have to wait.
    private(set) var holdsMessages = false

    @inline(__always)
    private func update() {
        holdsMessages =
            overfullNodes != 0 || hasOverfullSink || isLogBehind || isBroadcastBehind || largeMessages.isFull
    }

    /// For how many sessions a message is queued by those filters.
    func broadcastSessions(on topic: Bytes) -> Int {
        var sessions = 0
        broadcasts?.match(topic) { sessions += $0.pointee }
        return sessions
    }
}
