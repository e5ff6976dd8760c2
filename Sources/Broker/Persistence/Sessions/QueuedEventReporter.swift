import Buffers
import DequeModule
import Replication
import RowQueue
import Sessions
import Topics

/// Raises `message.queued` for the messages that the leader feeds for offline sessions. An event's rows and the command that
/// marks it as reported are in one batch, so a new leader or holder continues with the next message. Confined to its shard.
/// [ADR-0013]
final class QueuedEventReporter {
    /// Sessions whose feed is resumed in one timer tick.
    private static let maxResumed = 1024

    private let logs: ShardLogs
    private let holder: SessionHolder
    private let sessions: SessionTable
    private let stage: RuleStage
    private let admission: PublishAdmission
    private let pipeline: PublishPipeline
    /// The epochs of the sessions whose feed is paused, each once. Their messages stay in the store.
    private var paused: (order: Deque<UInt64>, epochs: Set<UInt64>) = ([], [])
    /// Since the sinks last got their rows.
    private var stepBytes = 0

    init(
        _ logs: ShardLogs, holder: SessionHolder, sessions: SessionTable, rules: RuleStage, admission: PublishAdmission,
        pipeline: PublishPipeline
    ) {
        (self.logs, self.holder, self.sessions) = (logs, holder, sessions)
        (stage, self.admission, self.pipeline) = (rules, admission, pipeline)
    }

    /// Takes a fed message, unless it is for another connection or has been fed by an earlier leader. A session that is
    /// leaving the shard is about to be resumed.
    func receive(
        _ fed: FedMessage, _ note: QueueNote, position: UInt64, connection: UInt32, for session: Session,
        _ held: HeldSession
    ) {
        guard connection == held.connection, position >= held.fedBelow, sessions.isSettled(session) else {
            return
        }
        guard mayReport else {
            held.resetFeed()
            if paused.epochs.insert(held.epoch).inserted { paused.order.append(held.epoch) }
            return
        }
        held.fedBelow = position + 1
        guard let rules = stage.events.sets[.messageQueued] else {
            return logs.writer.append(.reported(epoch: held.epoch, below: .max))
        }
        if !movesToOtherMember(fed, isMovable: note.qos == 1 || position >= held.sentBelow) {
            raise(fed.queued(note), position: position, for: session, epoch: held.epoch, rules)
        }
        logs.writer.append(.reported(epoch: held.epoch, below: position + 1))
        stepBytes += fed.message.byteCount + PublishAdmission.rowOverhead
        guard stepBytes >= admission.maxStepBytes else { return }
        stepBytes = 0
        admission.endStep()
    }

    func timerTick() {
        assert(paused.order.count == paused.epochs.count, "A paused session is listed once.")
        guard !paused.order.isEmpty, mayReport else { return }
        for _ in 0..<min(paused.order.count, Self.maxResumed) {
            let epoch = paused.order.removeFirst()
            paused.epochs.remove(epoch)
            guard let session = holder.sessions[epoch], session.connection == nil else { continue }
            // The new connection number restarts the leader's feed. It has also ended the move of a shared backlog.
            holder.save(session)
            sessions.subscriptionsChanged(of: session)
        }
    }

    /// Like a publisher, this waits for a full sink, and for a node that may not have its rules yet.
    private var mayReport: Bool {
        guard !logs.context.isDraining, !logs.node.isStartingUp else { return false }
        let rules = stage.events.sets[.messageQueued]
        return admission.obstacle(to: admission.demand(of: rules), of: .init(rules)) == nil
    }

    /// Whether ``SharedBacklogMover`` will give the message to an online member of its group.
    private func movesToOtherMember(_ fed: FedMessage, isMovable: Bool) -> Bool {
        guard isMovable,
            let filter = fed.target.flatMap({ SharedFilter(String(decoding: $0.sharedFilter, as: UTF8.self)) })
        else { return false }
        return logs.node.router.sharedGroup(filter)?.hasOnlineMember == true
    }

    private func raise(
        _ queued: QueuedMessage, position: UInt64, for session: Session, epoch: UInt64, _ rules: RuleSetRunner
    ) {
        pipeline.publishEvents()
        // If another node has taken the session meanwhile, none of the commands counts, and that node raises the event.
        assert(logs.writer.flowEpoch == 0, "Events of the log are not handled within a publish.")
        logs.writer.flowEpoch = epoch
        defer { logs.writer.flowEpoch = 0 }
        let id = queued.message.header.id
        let key = DeliveryID(high: id.high, low: stableHash(text: session.clientID, seed: id.low) &+ position)
        stage.events.messageQueued(queued, session: session, as: .init(key: key, requiredEpoch: logs.requiredEpoch))
        if pipeline.hasDeferred {
            admission.charge(pipeline.publishDeferred().obstacle, to: .init(rules))
        }
        guard stage.pending.storesRows else { return }
        stage.pending.awaitCommit(replicated: rules.requiresReplication)
        stage.storeRows()
        logs.writer.followsWAL = true
    }
}
