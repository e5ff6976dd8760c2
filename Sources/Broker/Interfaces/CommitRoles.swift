/// Makes output, tasks and other shards' writes follow the shard's writes.
protocol CommitOrdering: AnyObject {
    /// Holds the writer's output until the session's changes are committed.
    func hold(_ writer: PacketWriter)
    /// Calls `body` when the shard's writes are committed, or their outcome is unknown.
    func whenCommitted(_ body: @escaping (_ isCommitted: Bool) -> Void)
    /// Runs a task once the broadcasts that are queued so far are in the tick's batch; at once if there are none.
    /// - Parameter ifLost: replaces the task if their outcome, or that of the tick's writes, becomes unknown.
    func afterQueuedBroadcasts(_ task: @escaping () -> Void, ifLost: (() -> Void)?)
    /// Submits the shard's writes so far, so that they precede in the session log what other shards submit from now on.
    func submitEarly()
}

extension CommitOrdering {
    /// Runs a task in the batch that has the last of these effects.
    func after(_ effects: StorageEffect, run task: @escaping () -> Void, ifLost: (() -> Void)? = nil) {
        if effects.contains(.queued) { afterQueuedBroadcasts(task, ifLost: ifLost) } else { task() }
    }

    /// Calls `body` when these effects and the shard's writes are committed, or their outcome is unknown.
    func whenCommitted(_ effects: StorageEffect, _ body: @escaping (_ isCommitted: Bool) -> Void) {
        after(effects, run: { self.whenCommitted(body) }, ifLost: { body(false) })
    }
}
