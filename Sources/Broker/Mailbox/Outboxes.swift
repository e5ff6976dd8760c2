/// A shard's outgoing batches, one for each other shard, which are posted at the end of the tick. Messages and tasks for
/// one shard stay in order. Confined to its shard.
final class Outboxes {
    /// From this many connections to flush, or bytes in a mailbox, two threads finish sooner than one. [ADR-0020]
    private static let inlineTickLimits = (connections: 8, bytes: 16 * 1024)

    private let context: ShardContext
    private let mailboxes: [Mailbox]
    private let outboxes: [Outbox]
    private var used: UInt64 = 0

    /// - Parameter mailboxes: of all shards, by index.
    init(mailboxes: [Mailbox], context: ShardContext) {
        self.context = context
        self.mailboxes = mailboxes
        outboxes = mailboxes.map { _ in Outbox() }
    }

    var isEmpty: Bool { used == 0 }

    @inline(__always)
    func outbox(for shard: Int) -> Outbox {
        context.assertConfined()
        used |= 1 << UInt64(shard)
        return outboxes[shard]
    }

    /// Runs a task on another shard, or at once on this one.
    func send(to shard: Int, _ task: @escaping @Sendable () -> Void) {
        if shard == context.index { task() } else { outbox(for: shard).append(ShardTask(task)) }
    }

    /// - Parameter output: this shard's own pending writes, which an inline tick would delay.
    func post(output: OutputQueue) {
        var asleep: UInt64 = 0
        while used != 0 {
            let shard = used.trailingZeroBitCount
            used &= used &- 1
            let mailbox = mailboxes[shard]
            if mailbox.post(outboxes[shard]) { asleep |= 1 << UInt64(shard) }
            if mailbox.backlog.load(ordering: .relaxed) > Mailbox.highWaterMark {
                context.congestion.shards |= 1 << UInt64(shard)
            }
        }
        // All batches are posted before any shard is woken, so that what a woken shard tells the others follows them.
        while asleep != 0 {
            let mailbox = mailboxes[asleep.trailingZeroBitCount]
            asleep &= asleep &- 1
            // Only the last tick runs inline, while the other shards work.
            let mayRunInline =
                asleep == 0 && context.hasSpareTime && output.dirtyCount < Self.inlineTickLimits.connections
                && mailbox.backlog.load(ordering: .relaxed) < Self.inlineTickLimits.bytes
            if !mayRunInline || !mailbox.runTickInline() { mailbox.wake() }
        }
    }

    /// Clears the congestion of shards whose mailbox is half empty.
    func updateCongestion() {
        var candidates = context.congestion.shards
        while candidates != 0 {
            let shard = candidates.trailingZeroBitCount
            candidates &= candidates &- 1
            if mailboxes[shard].backlog.load(ordering: .relaxed) <= Mailbox.highWaterMark / 2 {
                context.congestion.shards &= ~(1 << UInt64(shard))
            }
        }
    }
}
