import Buffers
import Storage
import Topics

/// The queue of a session that has ended, for what its shared groups are still to get.
struct Leftovers {
    let queue: StoredQueue
    /// Has ended. Its own messages are dropped for its ``Session/endReason``.
    let session: Session
    /// Positions below this one have been reported if they were dropped, so that a retry does not report them again.
    var reportedBelow: UInt64 = 0
    /// Some of it may have been passed on before the node was killed.
    var isAgain = false
    /// Messages that are passed on together. What is refused may be a part of them: then they go one by one at first.
    var most = 1000
}

/// What members of shared groups leave behind when their sessions end: it stays in the store until other members have it there. [MQTT-4.8.2-5]
///
/// The queue loses its record with the session, and its name's meaning: so a node that is killed meanwhile passes on the rest when it is back.
extension PersistentShard {
    /// Separates an ended session's queue from it. After a commit: the store knows of a message from then on.
    /// - Returns: nil if the queue could be deleted at once, since no shared group and no rule needs its messages.
    func detachQueue(of session: Session, _ stored: DurableSession, _ stage: DurableStage) -> Leftovers? {
        let queue = stored.queue
        var (isOfUse, hasOwn) = (false, false)
        var underWay: [UInt64] = []
        stage.store.forEachNote(in: queue) { position, note in
            let note = StoredNote(rawValue: note)
            if !note.isExtended {
                hasOwn = true
            } else if note.qos == 2, position < stored.next {
                // The client may have it.
                underWay.append(position)
            } else {
                isOfUse = true
            }
            return true
        }
        for position in underWay { dropUnderWay(position, of: session, queue, stage) }
        let isReported = hasOwn && session.endReason != nil && rules.wantsDeliveryDropped
        guard isOfUse || isReported else {
            deleteQueue(queue, of: session, stage)
            return nil
        }
        do throws(StorageError) {
            try stage.batch.setMetadata(Bytes(start: nil, count: 0), of: queue)
        } catch {
            // The session must not come back with a restart.
            guard isOfUse else {
                deleteQueue(queue, of: session, stage)
                return nil
            }
            stage.refuse(error)
        }
        if hasOwn, session.endReason == nil { removeOwn(from: queue, stage) }
        node.leftovers.wrappingAdd(1, ordering: .relaxed)
        return Leftovers(queue: queue, session: session)
    }

    private func deleteQueue(_ queue: StoredQueue, of session: Session, _ stage: DurableStage) {
        if let reason = session.endReason {
            delete(DiscardedQueue(queue: queue, owner: .session(session, reason)), stage)
        } else {
            stage.drop(queue)
        }
    }

    private func dropUnderWay(_ position: UInt64, of session: Session, _ queue: StoredQueue, _ stage: DurableStage) {
        defer { stage.remove(position, from: queue) }
        guard let reason = session.endReason else { return }
        var isReported = false
        if rules.wantsDeliveryDropped {
            _ = stage.reader.read(queue, from: position, limit: 1) { stored in
                isReported = stored.position == position
                if isReported { report(stored, of: .session(session, reason)) }
                return false
            }
        }
        if !isReported { counters.countDropped(reason) }
    }

    /// Another copy of the session has these messages, so a restart must not find them and report them as dropped.
    private func removeOwn(from queue: StoredQueue, _ stage: DurableStage) {
        var positions: [UInt64] = []
        stage.store.forEachNote(in: queue) { position, note in
            if !StoredNote(rawValue: note).isExtended { positions.append(position) }
            return true
        }
        for position in positions { stage.remove(position, from: queue) }
    }

    /// Oldest first, some of them in a turn of the loop.
    func passOn(_ leftovers: Leftovers) {
        guard let stage = durable else { return }
        stage.commit()
        let queue = leftovers.queue
        var positions: [UInt64] = []
        stage.store.forEachNote(in: queue) { position, note in
            if StoredNote(rawValue: note).isExtended { positions.append(position) }
            return positions.count < leftovers.most
        }
        guard !positions.isEmpty else {
            node.leftovers.wrappingSubtract(1, ordering: .relaxed)
            guard let reason = leftovers.session.endReason else { return stage.drop(queue) }
            return discard(DiscardedQueue(queue: queue, owner: .session(leftovers.session, reason)))
        }
        // Others could not store it either, or their links take no more.
        guard !stage.refuses, links?.isOverfull() != true else { return stage.leftovers.append(leftovers) }
        let count = passOn(positions, of: leftovers, stage)
        guard count > 0 else { return stage.leftovers.append(leftovers) }
        let passedOn = positions.prefix(count)
        stage.whenRelayed { [unowned self] isStored in
            guard let stage = durable else { return }
            var leftovers = leftovers
            leftovers.reportedBelow = max(leftovers.reportedBelow, positions[count - 1] + 1)
            leftovers.most = isStored ? min(1000, 2 * leftovers.most) : 1
            guard isStored else { return stage.leftovers.append(leftovers) }
            for position in passedOn { stage.remove(position, from: queue) }
            postpone { [leftovers] in $0.passOn(leftovers) }
        }
    }

    /// - Returns: how many have been passed on; the next one is not written yet, or it was enough for one turn.
    private func passOn(_ positions: [UInt64], of leftovers: Leftovers, _ stage: DurableStage) -> Int {
        var (count, bytes) = (0, 0)
        for position in positions where bytes < Self.arrivalBytes {
            let outcome = stage.reader.read(leftovers.queue, from: position, limit: 1) { stored in
                bytes += stored.body.count
                if stored.position == position { passOn(stored, of: leftovers) }
                return false
            }
            switch outcome {
            case .pending, .failed: return count
            case .damaged: counters.storageLost.add(1)
            case .end, .more: break
            }
            count += 1
        }
        return count
    }

    private func passOn(_ stored: StoredMessage, of leftovers: Leftovers) {
        guard var decoded = StoredMessageCodec.decode(stored.body) else { return counters.storageLost.add(1) }
        let key = decoded.target.flatMap { SharedFilter(String(decoding: $0.sharedFilter, as: UTF8.self)) }
        guard let key, decoded.traits.expiresAt > wall else {
            // Without a group it is the session's own, with several subscription identifiers.
            let reason = key == nil ? leftovers.session.endReason : .expired
            guard let reason, stored.position >= leftovers.reportedBelow else { return }
            return dropped(decoded, StoredNote(rawValue: stored.note), session: leftovers.session, reason: reason)
        }
        // The exchange by which it came is over. A node that has it knows it by its own name.
        decoded.traits.exchange = 0
        decoded.traits.wasKept = leftovers.isAgain && decoded.traits.qos == 2
        let needsPublisher = rules.needsPublisher || rules.wantsDropped
        let message = needsPublisher ? decoded.makeMessage() : Message.make(copying: decoded.view)
        core.groups.redispatch(message, group: router.sharedGroup(key)?.group.number ?? 0)
    }

    /// Of ended sessions that are seen to in one turn of the loop.
    private static let mostQueues = 16

    /// What was refused, or had been left when the node ended: now and then, until others have it.
    func passOnLeftovers() {
        guard let stage = durable, node.letsClientsIn else { return }
        while let queue = stage.removedNodeQueues.popLast() {
            discard(DiscardedQueue(queue: queue, owner: .removedNode))
        }
        let waiting = stage.leftovers.prefix(Self.mostQueues)
        stage.leftovers.removeFirst(waiting.count)
        for leftovers in waiting { passOn(leftovers) }
    }
}

extension PersistentNode {
    /// What ended sessions had left to shared groups when the node was killed. A QoS 2 message that another session here has by now is in no
    /// queue twice.
    func restoreLeftovers(
        _ queues: [StoredQueue], _ sessions: [UInt64: Session], _ store: DurableStore
    ) throws(StorageError) {
        guard !queues.isEmpty else { return }
        leftovers.store(queues.count, ordering: .relaxed)
        var left: [SharedMessageID: (queue: StoredQueue, position: UInt64)] = [:]
        let batch = store.makeBatch()
        for queue in queues {
            // Why it ended is not stored.
            let ended = Session(placeholderFor: String(decoding: queue.name.dropFirst(), as: UTF8.self))
            ended.endReason = .sessionEnded
            shards[Int(queue.id % UInt64(shards.count))].durable?.leftovers.append(
                Leftovers(queue: queue, session: ended, isAgain: true))
            forEachOnceOnly(in: queue, store) { id, position in
                if left[id] == nil { left[id] = (queue, position) } else { batch.remove(position, from: queue) }
            }
        }
        for session in sessions.values where !left.isEmpty {
            guard let stored = DurableSession.of(session) else { continue }
            forEachOnceOnly(in: stored.queue, store) { id, _ in
                if let copy = left.removeValue(forKey: id) { batch.remove(copy.position, from: copy.queue) }
            }
        }
        try store.commit(batch)
    }

    /// The QoS 2 messages that a session has as a member of a group.
    private func forEachOnceOnly(
        in queue: StoredQueue, _ store: DurableStore, _ body: (SharedMessageID, _ position: UInt64) -> Void
    ) {
        var positions: [UInt64] = []
        store.forEachNote(in: queue) { position, note in
            let note = StoredNote(rawValue: note)
            if note.isExtended, note.qos == 2 { positions.append(position) }
            return true
        }
        let reader = StoreReader(store)
        for position in positions {
            _ = reader.read(queue, from: position, limit: 1) { stored in
                if stored.position == position, let message = StoredMessageCodec.decode(stored.body),
                    let group = message.target?.groupHash, group != 0
                {
                    body(SharedMessageID(id: message.id, group: group), position)
                }
                return false
            }
        }
    }
}
