import Buffers
import Storage
import Topics

/// The queue of a session that has ended, for what its shared groups are still to get.
struct Leftovers {
    let queue: StoredQueue
    /// Some of it may have been passed on before the node was killed.
    var isAgain = false
    /// Messages that are passed on together. What is refused may be a part of them: then they go one by one at first.
    var most = 1000
}

/// What members of shared groups leave behind when their sessions end: it stays in the store until other members have it there. [MQTT-4.8.2-5]
///
/// The queue loses its record with the session, and its name's meaning: so a node that is killed meanwhile passes on the rest when it is back.
extension Shard {
    /// The session is gone, and with it what is its own. Behind a commit: the store knows of a message from then on.
    func bequeath(_ stored: DurableSession, _ stage: DurableStage) -> Leftovers? {
        var isOfUse = false
        var underWay: [UInt64] = []
        stage.store.forEachNote(in: stored.queue) { position, note in
            let note = StoredNote(rawValue: note)
            guard note.isExtended else { return true }
            // The client may have it.
            if note.qos == 2, position < stored.next { underWay.append(position) } else { isOfUse = true }
            return true
        }
        guard isOfUse else {
            stage.batch.drop(stored.queue)
            return nil
        }
        for position in underWay { stage.remove(position, from: stored.queue) }
        do throws(StorageError) {
            try stage.batch.setMetadata(Bytes(start: nil, count: 0), of: stored.queue)
        } catch {
            stage.refuse(error)
        }
        node.leftovers.wrappingAdd(1, ordering: .relaxed)
        return Leftovers(queue: stored.queue)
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
            return stage.drop(queue)
        }
        // Others could not store it either, or their links take no more.
        guard !stage.refuses, links?.isOverfull() != true else { return stage.leftovers.append(leftovers) }
        let count = passOn(positions, of: leftovers, stage)
        guard count > 0 else { return stage.leftovers.append(leftovers) }
        let passedOn = positions.prefix(count)
        stage.whenRelayed { [unowned self] isStored in
            guard let stage = durable else { return }
            var leftovers = leftovers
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
                if stored.position == position { passOn(stored, isAgain: leftovers.isAgain) }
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

    private func passOn(_ stored: StoredMessage, isAgain: Bool) {
        guard var decoded = StoredMessageCodec.decode(stored.body), let target = decoded.target,
            let key = SharedFilter(String(decoding: target.sharedFilter, as: UTF8.self))
        else { return }
        // The exchange by which it came is over. A node that has it knows it by its own name.
        decoded.traits.exchange = 0
        decoded.traits.wasKept = isAgain && decoded.traits.qos == 2
        guard decoded.traits.expiresAt > wall else {
            counters.countDropped(.expired)
            return
        }
        let message = rules.needsPublisher ? decoded.makeMessage() : Message.make(copying: decoded.view)
        redispatch(message, group: router.sharedGroup(key)?.group.number ?? 0)
    }

    /// Of ended sessions that are seen to in one turn of the loop.
    private static let mostQueues = 16

    /// What was refused, or had been left when the node ended: now and then, until others have it.
    func passOnLeftovers() {
        guard let stage = durable, !stage.leftovers.isEmpty, node.letsClientsIn else { return }
        let waiting = stage.leftovers.prefix(Self.mostQueues)
        stage.leftovers.removeFirst(waiting.count)
        for leftovers in waiting { passOn(leftovers) }
    }
}

extension BrokerNode {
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
            shards[Int(queue.id % UInt64(shards.count))].durable?.leftovers.append(
                Leftovers(queue: queue, isAgain: true))
            forEachOnceOnly(in: queue, store) { id, position in
                if left[id] == nil { left[id] = (queue, position) } else { batch.remove(position, from: queue) }
            }
        }
        for session in sessions.values where !left.isEmpty {
            guard let stored = session.durable else { continue }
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
