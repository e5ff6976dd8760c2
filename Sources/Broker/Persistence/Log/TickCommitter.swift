import Buffers
import Replication
import Storage

/// Commits a shard's writes, first to the node's own WAL and then to the session log, and releases what has waited for
/// them. Confined to its shard. [ADR-0009]
final class TickCommitter: TickCommitting, CommitOrdering {
    private let logs: ShardLogs
    private let writer: CommandWriter
    private let holds: OutputHolds
    private var completions: [(Bool) -> Void] = []
    /// A batch of this tick has left already, and completions may depend on it.
    private var hasSubmitted = false
    /// This tick ends by applying its batches itself. [ADR-0020]
    private var hasInlineTurn = false

    init(_ logs: ShardLogs) {
        self.logs = logs
        writer = logs.writer
        holds = logs.holds
    }

    // MARK: Commits

    func releaseOutput() {
        holds.release(
            acknowledgeable: logs.local?.store.acknowledgeable ?? 0, hasWALFailed: logs.local?.hasFailed ?? false,
            isLogLost: logs.state.contains(.unavailable))
    }

    var hasUncommittedWrites: Bool { writer.isDirty || logs.local?.isDirty == true || !completions.isEmpty }

    func commitTick() {
        let awaitsLog = holds.awaitsSessionLog || hasSubmitted || !writer.commands.isEmpty
        commitWrites()
        guard !completions.isEmpty else { return }
        for completion in exchange(&completions, with: []) {
            holds.add(walSequence: logs.local?.sequence ?? 0, batch: awaitsLog ? writer.lastBatch : nil, completion)
        }
        releaseOutput()
    }

    func submitEarly() {
        // A flow must not be recorded in an earlier batch than its rows.
        if logs.shard.rules.pending.storesRows { logs.shard.rules.storeRows() }
        commitWrites()
    }

    func commitRows() {
        commitLocal()
        submit()
    }

    private func commitWrites() {
        commitLocal()
        if writer.isDirty, logs.shard.hasSpareTime, !hasInlineTurn {
            hasInlineTurn = true
            logs.node.service?.beginInlineTurn()
        }
        submit()
    }

    private func commitLocal() {
        // The batch may end a flow, whose identifier the client then reuses.
        if writer.isDirty, logs.local?.trimJournal(through: holds.confirmedBatch) == true { writer.followsWAL = true }
        logs.local?.commit()
    }

    private func submit() {
        guard writer.isDirty else { return }
        if !writer.commands.isEmpty { hasSubmitted = true }
        writer.submit(after: logs.local?.sequence ?? 0)
        logs.local?.journal.didSubmit(batch: writer.lastBatch)
    }

    func finishTick() {
        logs.local?.finishTick()
        if exchange(&hasInlineTurn, with: false) { logs.node.service?.endInlineTurn() }
        holds.endTick()
        hasSubmitted = false
    }

    /// Has the shard woken when held output can be released, or deferred acknowledgements are due.
    func arrangeWake(_ state: SessionLogState) {
        if writer.hasDeferred { logs.shard.scheduler.wakeSoon() }
        if let local = logs.local, let awaited = holds.awaitedSequence(above: local.store.acknowledgeable) {
            local.waiter.wait(for: awaited)
            // The WAL wakes nobody for what it has passed, or once it has failed.
            if local.store.acknowledgeable >= awaited {
                logs.shard.scheduler.wake()
            } else if local.hasFailed {
                logs.shard.scheduler.wakeSoon()
            }
        }
        if holds.isReleasable(
            acknowledgeable: logs.local?.store.acknowledgeable ?? 0, isLost: state.contains(.unavailable))
        {
            logs.shard.scheduler.wake()
        }
    }

    func removeAll() {
        holds.removeAll()
        completions = []
        writer.broadcasts.queue.removeAll()
    }

    // MARK: Waiting for commits

    func hold(_ writer: PacketWriter) {
        // Without a commit nothing has changed that the output could acknowledge.
        if self.writer.isDirty || self.writer.lastBatch > holds.confirmedBatch { writer.hold(forSessionLog: true) }
    }

    func holdBack(_ writer: PacketWriter) -> Bool {
        if writer.isHeld, hasUncommittedWrites {
            // A connection may close in the middle of a tick. A flow must not be recorded in an earlier batch than its rows.
            if logs.shard.rules.pending.storesRows { logs.shard.rules.storeRows() }
            commitTick()
        }
        return holds.holdBack(
            writer, wal: (logs.local?.sequence ?? 0, logs.local?.store.acknowledgeable ?? 0),
            batch: self.writer.lastBatch)
    }

    func whenCommitted(_ body: @escaping (Bool) -> Void) { completions.append(body) }

    func afterQueuedBroadcasts(_ task: @escaping () -> Void, ifLost: (() -> Void)?) {
        guard !writer.broadcasts.queue.isEmpty else { return task() }
        let follower = BroadcastQueue.Follower(task, ifLost: ifLost)
        writer.broadcasts.queue.append(.follower(follower))
        if ifLost != nil { whenCommitted { if !$0 { follower.abandon() } } }
    }

    /// Tells the producers that the outcome is unknown. The commands stay queued, as unconfirmed batches do.
    func abandonQueuedBroadcasts() { for follower in writer.broadcasts.queue.followers { follower.abandon() } }
}
