import Buffers
import Replication
import Storage

/// Commits a shard's writes, first to the node's own WAL and then to the session log, and releases what has waited for
/// them. Confined to its shard. [ADR-0009]
final class TickCommitter: OutputHolder, CommitOrdering {
    private let logs: ShardLogs
    private let writer: CommandWriter
    private let holds: OutputHolds
    private let rules: RuleStage
    private let scheduler: TaskScheduler
    private var completions: [(Bool) -> Void] = []
    /// This tick ends by applying its batches itself. [ADR-0020]
    private var hasInlineTurn = false

    init(_ logs: ShardLogs, rules: RuleStage, scheduler: TaskScheduler) {
        (self.logs, self.rules, self.scheduler) = (logs, rules, scheduler)
        writer = logs.writer
        holds = logs.holds
    }

    // MARK: Commits

    /// Releases the output whose writes are committed.
    func releaseOutput() {
        holds.release(
            acknowledgeable: logs.local?.store.acknowledgeable ?? 0, hasWALFailed: logs.local?.hasFailed ?? false,
            isLogLost: logs.state.isUnavailable)
    }

    var hasUncommittedWrites: Bool { writer.isDirty || logs.local?.isDirty == true || !completions.isEmpty }

    func commitTick() {
        let awaitsLog = holds.awaitsSessionLog || logs.hasSubmitted || !writer.commands.isEmpty
        commitWrites()
        guard !completions.isEmpty else { return }
        for completion in exchange(&completions, with: []) {
            holds.add(walSequence: logs.local?.sequence ?? 0, batch: awaitsLog ? writer.lastBatch : nil, completion)
        }
        releaseOutput()
    }

    func submitEarly() {
        // A flow must not be recorded in an earlier batch than its rows.
        if rules.pending.storesRows { rules.storeRows() }
        commitWrites()
    }

    private func commitWrites() {
        logs.commitLocal()
        if writer.isDirty, logs.context.hasSpareTime, !hasInlineTurn {
            hasInlineTurn = true
            logs.node.service?.beginInlineTurn()
        }
        logs.submit()
    }

    func finishTick() {
        assert(!hasUncommittedWrites, "A tick ends only when it has committed all its writes.")
        assert(writer.flowEpoch == 0, "An epoch applies to the commands of one message only.")
        logs.local?.finishTick()
        if exchange(&hasInlineTurn, with: false) { logs.node.service?.endInlineTurn() }
        holds.endTick()
        logs.hasSubmitted = false
    }

    /// Has the shard woken when held output can be released, or deferred acknowledgements are due.
    func arrangeWake(_ state: SessionLogState) {
        if writer.hasDeferred { scheduler.wakeSoon() }
        if let local = logs.local, let awaited = holds.awaitedSequence(above: local.store.acknowledgeable) {
            local.waiter.wait(for: awaited)
            // The WAL wakes nobody for what it has passed, or once it has failed.
            if local.store.acknowledgeable >= awaited {
                scheduler.wake()
            } else if local.hasFailed {
                scheduler.wakeSoon()
            }
        }
        if holds.isReleasable(
            acknowledgeable: logs.local?.store.acknowledgeable ?? 0, isLost: state.isUnavailable)
        {
            scheduler.wake()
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
            if rules.pending.storesRows { rules.storeRows() }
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
