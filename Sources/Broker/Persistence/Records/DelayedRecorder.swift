import Replication
import RowQueue
import Sessions

/// Writes a shard's delayed messages to the session log, and deletes them when they are published. Confined to its shard.
final class DelayedRecorder: DelayedRecording {
    private let logs: ShardLogs
    private let writer: CommandWriter
    private let committer: TickCommitter
    private let rules: RuleStage

    init(_ logs: ShardLogs, committer: TickCommitter, rules: RuleStage) {
        (self.logs, self.committer, self.rules) = (logs, committer, rules)
        writer = logs.writer
    }

    var requiredEpoch: UInt64 { logs.requiredEpoch }

    func save(delayed: DelayedMessage) -> StorageEffect {
        guard CommandWriter.fits(delayed.message.view) else { return writer.refuse(isTemporary: false) }
        guard !logs.state.refusesWrites else { return writer.refuse(isTemporary: true) }
        let needsGrant = delayed.requiredEpoch != 0
        if needsGrant { writer.append(.ifHeld(epoch: delayed.requiredEpoch)) }
        StoredMessageCodec.key(delayed.message.header.id).withUnsafeBytes { key in
            writer.append(
                encoding: { DelayedRecord.append(delayed, to: $0) },
                { needsGrant ? .importDelayed(key: key, value: $0) : .delay(key: key, value: $0) })
        }
        return [.written, .logged]
    }

    func deleteDelayed(_ id: MessageID) {
        StoredMessageCodec.key(id).withUnsafeBytes { writer.append(.undelay(key: $0)) }
    }

    func takeDelayed(_ id: MessageID, publish: () -> StorageEffect?) -> Bool {
        let earlier = logs.node.journaled.delayed[id]
        rules.repeats.note(id, storedIn: earlier?.sinks)
        if rules.hasRules {
            rules.repeats.note(id, as: .init(key: DeliveryID(high: id.high, low: id.low)))
        }
        let effects = publish()
        guard effects?.contains(.noRoom) != true else { return false }
        let delete = { [unowned self] in
            deleteDelayed(id)
            writer.followsWAL = true
        }
        committer.after(effects ?? [], run: delete)
        if effects != nil, rules.pending.storesRows { logs.local?.journal.add(delayed: id, earlier: earlier) }
        return true
    }
}
