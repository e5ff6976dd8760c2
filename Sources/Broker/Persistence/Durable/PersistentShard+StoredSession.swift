import Buffers
import Cluster
import DequeModule
import Storage
import Topics

/// A session's way into the store and out of it.
extension PersistentShard {
    /// Gives a session that outlives its connection its place in the store.
    /// - Returns: false when the store takes nothing at the moment.
    func makeDurable(_ session: Session) -> Bool {
        guard let stage = durable, !session.isPersistent, session.expiryInterval > 0 else { return true }
        stage.closeOpen()
        let id = stage.store.makeQueueID()
        let name = [StoredTable.sessionQueue] + Array(session.clientID.utf8)
        let record = context.buffers.take()
        defer { context.buffers.giveBack(record) }
        let stays = stage.ledger.map { [LedgerStay(ledger: $0.id, from: $0.nextPosition)] } ?? []
        SessionRecord(session, leftAt: 0, sentBelow: 0, stays: stays).append(to: record)
        return name.withUnsafeBytes { name in
            do throws(StorageError) {
                let queue = try stage.batch.makeQueue(id: id, name: name, metadata: record.bytes)
                session.persisted = DurableSession(queue: queue)
                DurableSession.of(session)?.stays = stays
                if let hub = links?.hub, hub.mayMeetOtherSessions {
                    DurableSession.of(session)?.memory = DeliveryMemory(hub.remembered)
                }
                session.setStored(true)
                router.invalidate(session.subscriptions.values)
                router.advertise(session)
                return true
            } catch {
                stage.countRefusal(error)
                return false
            }
        }
    }

    /// Writes down who the client is, whether it is there, its will.
    func saveRecord(of session: Session) {
        guard let stage = durable, let stored = DurableSession.of(session) else { return }
        stage.closeOpen()
        let record = context.buffers.take()
        defer { context.buffers.giveBack(record) }
        let leftAt = session.connection == nil ? (session.leftAt == 0 ? wall : session.leftAt) : 0
        session.leftAt = leftAt
        var content = SessionRecord(session, leftAt: leftAt, sentBelow: stored.sentBelow, stays: stored.stays)
        content.will = content.will ?? session.leavingWill
        content.append(to: record)
        do throws(StorageError) { try stage.batch.setMetadata(record.bytes, of: stored.queue) } catch {
            stage.refuse(error)
        }
    }

    /// - Returns: false when the store takes nothing at the moment.
    func save(_ subscription: Subscription, of session: Session) -> Bool {
        guard let stage = durable, let stored = DurableSession.of(session) else { return true }
        stage.closeOpen()
        let key = StoredTable.key(stored.queue, filter: subscription.filter)
        return key.withUnsafeBytes { key in
            do throws(StorageError) {
                try stage.batch.put(key, in: StoredTable.subscriptions) {
                    SubscriptionRecord(subscription).append(to: $0)
                }
                return true
            } catch {
                stage.countRefusal(error)
                return false
            }
        }
    }

    func forget(_ subscription: Subscription, of session: Session) {
        guard let stage = durable, let stored = DurableSession.of(session) else { return }
        stage.closeOpen()
        StoredTable.key(stored.queue, filter: subscription.filter).withUnsafeBytes {
            stage.batch.delete($0, in: StoredTable.subscriptions)
        }
    }

    // MARK: Exchanges

    /// The client has the message: PUBACK, or PUBREC with an error.
    @inline(__always)
    func finishStored(_ position: UInt64, _ stored: DurableSession) {
        if position != InflightEntry.noPosition { durable?.remove(position, from: stored.queue) }
    }

    /// PUBREC: PUBREL follows, also after a restart. The new state first, then the removal.
    func releaseStored(_ identifier: UInt16, _ position: UInt64, _ stored: DurableSession) {
        guard let stage = durable else { return }
        stage.closeOpen()
        stored.releaseOrder += 1
        StoredTable.key(stored.queue, identifier: identifier).withUnsafeBytes { key in
            do throws(StorageError) {
                try stage.batch.putState(key, in: StoredTable.released) {
                    $0.append(littleEndian: stored.releaseOrder)
                }
            } catch {
                stage.refuse(error)
            }
        }
        finishStored(position, stored)
    }

    /// PUBCOMP.
    func completeStored(_ identifier: UInt16, _ stored: DurableSession) {
        guard let stage = durable else { return }
        stage.closeOpen()
        StoredTable.key(stored.queue, identifier: identifier).withUnsafeBytes {
            stage.batch.delete($0, in: StoredTable.released)
        }
    }

    /// PUBREL, or it did not come in time.
    func endExchange(_ identifier: UInt16, _ stored: DurableSession) {
        stored.endedSinceRestart?.insert(identifier)
        durable?.awaitForgetting(identifier, stored)
        release(identifier, stored)
        guard let position = stored.exchanges.removeValue(forKey: identifier), let queue = stored.exchangeQueue else {
            return
        }
        durable?.remove(position, from: queue)
    }

    /// Other nodes need not know the message any more.
    private func release(_ identifier: UInt16, _ stored: DurableSession) {
        // While the client repeats, others may know of it from an earlier life of this node.
        guard let nodes = stored.told.removeValue(forKey: identifier) ?? (stored.endedSinceRestart == nil ? nil : .max)
        else { return }
        links?.release(ReceivedExchanges.name(stored.queue, identifier), toldTo: nodes)
    }

    func removeAbandoned(_ position: UInt64, _ session: Session) {
        if session.attachedShard == index, let stored = DurableSession.of(session) {
            durable?.remove(position, from: stored.queue)
        }
    }

    // MARK: Absence and end

    /// What is in flight is read back when the client returns.
    func storeAbsence(of session: Session, _ stored: DurableSession) {
        // What it had sent over another node it has sent again by now. Or it has begun anew, as it was told to.
        if session.hasBegunAnew { stored.endedSinceRestart = nil }
        stored.sentBelow = max(stored.sentBelow, stored.next)
        let unanswered = session.inflight.takePublished()
        // What was not sent again yet lies behind what was.
        stored.resend = Deque((unanswered + stored.resend).sorted())
        stored.forgetPage()
        // What is retained waits in memory, as far as the node's next start.
        if context.isDraining { keepRetained(session, stored) }
        saveRecord(of: session)
    }

    /// Ends what is kept of a session, and passes on what it leaves to shared groups.
    func dropStored(_ session: Session, _ stored: DurableSession) {
        guard let stage = durable else { return }
        stage.commit()
        // First the session, then what belongs to it: a node that is killed here has all of it or none.
        let leftovers = detachQueue(of: session, stored, stage)
        for subscription in session.subscriptions.values { forget(subscription, of: session) }
        for identifier in session.inflight.releasedIdentifiers { completeStored(identifier, stored) }
        for identifier in Array(stored.told.keys) { release(identifier, stored) }
        if let queue = stored.exchangeQueue { stage.batch.drop(queue) }
        session.persisted = nil
        session.setStored(false)
        // When the node stops, too: then the session has gone to another one, and what came since has been acknowledged.
        if let leftovers { passOn(leftovers) }
    }

    // MARK: Retained messages

    /// Puts a retained message into the store. Under the lock of the retained messages: the log has their order.
    /// - Returns: false when the store takes nothing at the moment.
    func persistRetained(_ message: Message) -> Bool {
        let view = message.view
        guard let stage = durable, !view.topic.starts(with: "$SYS/".utf8) else { return true }
        stage.closeOpen()
        note(.written)
        return withExtendedLifetime(message) {
            do throws(StorageError) {
                try stage.batch.put(view.topic, in: StoredTable.retained) { StoredMessageCodec.append(view, to: $0) }
                stage.commit(writesNow: false)
                return true
            } catch {
                stage.refuse(error)
                return false
            }
        }
    }

    /// Under the same lock.
    /// - Parameters:
    ///   - stamp: what other nodes have to hear, also when all of them are away and this one is started anew.
    ///   - wasThere: whether there was a message, whose place the stamp takes.
    func persistRetainedRemoval(_ topic: Bytes, _ stamp: RetainedStamp?, wasThere: Bool) {
        guard let stage = durable, !topic.starts(with: "$SYS/".utf8) else { return }
        stage.closeOpen()
        note(.written)
        if wasThere { stage.batch.delete(topic, in: StoredTable.retained) }
        if let stamp {
            func write(_ value: OutputBuffer) {
                value.append(littleEndian: stamp.time)
                value.append(littleEndian: stamp.origin)
            }
            do throws(StorageError) {
                // On a full disk only what makes room is written.
                if wasThere {
                    try stage.batch.putState(topic, in: StoredTable.deletedRetained, value: write)
                } else {
                    try stage.batch.put(topic, in: StoredTable.deletedRetained, value: write)
                }
            } catch { stage.refuse(error) }
        }
        stage.commit(writesNow: false)
    }

    /// All nodes have heard of it by now, or the topic has a message again. Under the same lock.
    func forgetRetainedDeletion(_ topic: Bytes) {
        guard let stage = durable else { return }
        stage.closeOpen()
        note(.written)
        stage.batch.delete(topic, in: StoredTable.deletedRetained)
        stage.commit(writesNow: false)
    }
}
