import Replication
import Storage

/// One shard's access to the session log and to the node's own WAL, which all components of its ``PersistentShard``
/// share. Confined to its shard.
final class ShardLogs: MessageQueuing {
    let context: ShardContext
    /// Outlives the shard's thread.
    unowned(unsafe) let node: PersistentNode
    let writer: CommandWriter
    let holds = OutputHolds()
    /// Nil with `durability: none`.
    var local: LocalWrites?
    /// It is set once a batch of this tick has left, because completions may depend on that batch.
    var hasSubmitted = false

    init(context: ShardContext, node: PersistentNode, client: SessionLogClient) {
        self.context = context
        self.node = node
        writer = CommandWriter(client: client, strategy: node.router.strategy, context: context)
    }

    /// A node without peers does not wait for the log to announce its own full disk.
    var state: SessionLogState {
        var state = writer.client.state
        if node.isDiskFull, !state.hasPeers { state.isDiskFull = true }
        return state
    }

    var hasPeers: Bool { writer.client.state.hasPeers }

    /// See ``DelayedRecording/requiredEpoch``.
    var requiredEpoch: UInt64 { hasPeers ? writer.flowEpoch : 0 }

    func publish(_ message: MessageView, group: SharedGroup?) -> StorageEffect { writer.publish(message, group: group) }

    func routeLater(_ message: MessageView) -> StorageEffect {
        guard let unrouted = node.unrouted else { return [] }
        do throws(StorageError) {
            local?.follow(try unrouted.append(message))
            return .written
        } catch { return writer.refuse(isTemporary: error != .tooLarge) }
    }

    func commitLocal() {
        // The batch may end a flow, whose identifier the client then reuses.
        if writer.isDirty, local?.trimJournal(through: holds.confirmedBatch) == true { writer.followsWAL = true }
        local?.commit()
    }

    func submit() {
        guard writer.isDirty else { return }
        if !writer.commands.isEmpty { hasSubmitted = true }
        writer.submit(after: local?.sequence ?? 0)
        local?.journal.didSubmit(batch: writer.lastBatch)
    }
}
