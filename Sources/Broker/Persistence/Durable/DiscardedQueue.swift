import Buffers
import Storage

/// A stored queue that nobody will read: that of an ended session or of a removed node. It stays in the store until its
/// messages have been reported as dropped, so a node that is restarted meanwhile reports the rest.
struct DiscardedQueue {
    enum Owner {
        case session(Session, DropReason)
        case removedNode
    }

    let queue: StoredQueue
    let owner: Owner
}

/// Reports and deletes discarded queues. If no rule listens, their messages are counted without being read.
extension PersistentShard {
    /// One turn of the loop reads at most this much, for all queues together.
    private static let discardLimits = (messages: 256, bytes: 256 << 10)

    func discard(_ discarded: DiscardedQueue) {
        guard let stage = durable else { return }
        guard isListenedTo(discarded.owner) else { return delete(discarded, stage) }
        stage.discarded.append(discarded)
        if stage.discarded.count == 1 { execute { $0.reportDiscarded() } }
    }

    /// The same for the queue of a removed node, which metadata marks as discarded.
    func discard(nodeQueue queue: StoredQueue) {
        guard let stage = durable else { return }
        let discarded = DiscardedQueue(queue: queue, owner: .removedNode)
        stage.closeOpen()
        guard rules.wantsDropped, withBytes("removed", { (try? stage.batch.setMetadata($0, of: queue)) != nil }) else {
            return delete(discarded, stage)
        }
        discard(discarded)
    }

    /// Counts the messages that are left, without events, and deletes the queue.
    func delete(_ discarded: DiscardedQueue, _ stage: DurableStage) {
        stage.commit()
        let count = stage.store.size(of: discarded.queue).messages
        stage.drop(discarded.queue)
        switch discarded.owner {
        case .session(_, let reason): counters.countDropped(reason, count)
        case .removedNode: counters.countMessagesDropped(.nodeRemoved, count)
        }
    }

    /// Raises the event for one stored message.
    func report(_ stored: StoredMessage, of owner: DiscardedQueue.Owner) {
        guard let decoded = StoredMessageCodec.decode(stored.body) else { return counters.storageLost.add(1) }
        switch owner {
        case .session(let session, let reason):
            dropped(decoded, StoredNote(rawValue: stored.note), session: session, reason: reason)
        case .removedNode: dropped(stored: decoded, reason: .nodeRemoved)
        }
    }

    private func isListenedTo(_ owner: DiscardedQueue.Owner) -> Bool {
        switch owner {
        case .session: rules.wantsDeliveryDropped
        case .removedNode: rules.wantsDropped
        }
    }

    /// Schedules itself until no queue is left.
    private func reportDiscarded() {
        guard let stage = durable else { return }
        // Like a publisher, this waits for a sink that is full. A full disk needs the room more.
        let mayWait = stage.store.log.admission.isDisjoint(with: [.diskFull, .failed])
        if mayWait, rules.isCongested { return postpone { $0.reportDiscarded() } }
        stage.commit()
        var budget = Self.discardLimits
        while let first = stage.discarded.first {
            switch isListenedTo(first.owner) ? reportPage(of: first, &budget, stage) : .end {
            case .pending where mayWait: return postpone { $0.reportDiscarded() }
            case .more, .damaged: return execute { $0.reportDiscarded() }
            case .end, .pending, .failed: finishFirstDiscarded(stage)
            }
            budget.messages -= 1
            if budget.messages <= 0, !stage.discarded.isEmpty { return execute { $0.reportDiscarded() } }
        }
    }

    private func reportPage(
        of discarded: DiscardedQueue, _ budget: inout (messages: Int, bytes: Int), _ stage: DurableStage
    ) -> ReadOutcome {
        var end: UInt64 = 0
        let outcome = stage.reader.read(discarded.queue, limit: budget.messages) { stored in
            report(stored, of: discarded.owner)
            end = stored.position + 1
            budget.messages -= 1
            budget.bytes -= stored.body.count
            return budget.bytes > 0
        }
        if case .damaged(let position) = outcome {
            counters.storageLost.add(1)
            end = position + 1
        }
        if end > 0 { stage.remove(0..<end, from: discarded.queue) }
        return outcome
    }

    private func finishFirstDiscarded(_ stage: DurableStage) {
        guard let discarded = stage.discarded.popFirst() else { return }
        delete(discarded, stage)
        // The events may have made rules keep state for the client again.
        if case .session(let session, _) = discarded.owner, node.registry.find(session.clientID) == nil {
            rules.forgetProcess(of: session.clientID)
        }
    }
}
