import Buffers
import DequeModule
import Sessions
import Topics

/// Bounds the work that a shard's unconfirmed broadcasts are for the session log. A message of 20 bytes may be queued for
/// a million sessions, and every other client's commands wait behind it. Confined to its shard.
final class BroadcastPacer {
    /// Queue entries that a node's unconfirmed messages may make. A shard may always have one message.
    private static let maxEntries = 100_000

    var queue: BroadcastQueue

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
        queue = BroadcastQueue(shardCount: context.shardCount)
    }

    /// Whether the session log takes another broadcast.
    var hasRoom: Bool { total < limit }
    /// Whether producers have to wait.
    var isBehind: Bool { !hasRoom || !queue.isEmpty }
    /// Whether a broadcast has to be queued. The margin keeps the few broadcasts of an admitted message in one batch.
    var mustQueue: Bool { total >= 2 * limit || !queue.isEmpty }

    func adopt(_ announced: [Broadcast]) {
        // A topic that is no broadcast any more would overtake its queued messages.
        let filters = queue.isEmpty ? [] : Set(announced.map(\.filter))
        let current = queue.isEmpty ? announced : announced + broadcasts.filter { !filters.contains($0.filter) }
        guard exchange(&broadcasts, with: current) != current else { return }
        congestion.broadcasts = current.isEmpty ? nil : TopicIndex()
        for broadcast in current {
            withBytes(broadcast.filter) { congestion.broadcasts?.insert(broadcast.sessions, filter: $0) }
        }
    }

    /// Counts the queue entries of a command in the tick's batch.
    func count(entries: Int) {
        unsubmitted += entries
        total += entries
        if !hasRoom { congestion.isBroadcastBehind = true }
    }

    func enqueue(_ command: Command, entries: Int, topic: Bytes) {
        let encoded = OutputBuffer.encode { command.append(to: $0) }
        queue.append(.command(encoded, entries: entries, topic: entries > 0 ? nil : topicHash(topic)))
        congestion.isBroadcastBehind = true
        congestion.isBroadcastQueueLong = queue.isHalfFull
    }

    func didSubmit(batch: UInt64) {
        if unsubmitted > 0 { submitted.append((batch, exchange(&unsubmitted, with: 0))) }
    }

    func confirm(through batch: UInt64) {
        while let first = submitted.first, first.batch <= batch { total -= submitted.removeFirst().entries }
        assert(total >= unsubmitted, "The total covers the submitted and the unsubmitted entries.")
    }
}
