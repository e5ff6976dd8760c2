import Buffers
import DequeModule
import Sessions
import Topics

/// Bounds the work that a shard's unconfirmed broadcasts are for the session log. A message of 20 bytes may be queued for
/// a million sessions, and every other client's commands wait behind it. Confined to its shard.
final class BroadcastPacer {
    /// Queue entries that a node's unconfirmed messages may make. A shard may always have one message.
    private static let maxEntries = 100_000

    private let congestion: Congestion
    private let limit: Int
    private var broadcasts: [Broadcast] = []
    /// Entries by batch, and those of the commands that have no batch yet.
    private var submitted: Deque<(batch: UInt64, entries: Int)> = []
    private var unsubmitted = 0
    private var total = 0

    init(context: ShardContext) {
        congestion = context.congestion
        limit = Self.maxEntries / context.shardCount
    }

    var isBehind: Bool { total >= limit }

    func adopt(_ announced: [Broadcast]) {
        guard exchange(&broadcasts, with: announced) != announced else { return }
        congestion.broadcasts = announced.isEmpty ? nil : TopicIndex()
        for broadcast in announced {
            withBytes(broadcast.filter) { congestion.broadcasts?.insert(broadcast.sessions, filter: $0) }
        }
    }

    @inline(__always)
    func countMessage(on topic: Bytes) {
        guard congestion.broadcasts != nil else { return }
        let entries = congestion.broadcastSessions(on: topic)
        unsubmitted += entries
        total += entries
        if isBehind { congestion.isBroadcastBehind = true }
    }

    func didSubmit(batch: UInt64) {
        if unsubmitted > 0 { submitted.append((batch, exchange(&unsubmitted, with: 0))) }
    }

    func confirm(through batch: UInt64) {
        while let first = submitted.first, first.batch <= batch { total -= submitted.removeFirst().entries }
        assert(total >= unsubmitted, "The total covers the submitted and the unsubmitted entries.")
    }
}
