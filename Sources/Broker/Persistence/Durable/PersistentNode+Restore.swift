import Buffers
import Cluster
import DequeModule
import Logging
import Storage
import Topics

/// What a node keeps on disk: opened before its shards run, closed when they have ended.
extension PersistentNode {
    /// Opens the store and says what it found.
    /// - Throws: when the directory can't be used.
    func openStore(_ options: StorageOptions) throws(StorageError) -> DurableStore {
        var settings = StoreOptions(directory: options.directory)
        settings.log.durability = options.durability
        settings.log.fit(diskBytes: options.files.diskBytes(options.directory))
        let watch = StorageAlarms(alarms, logger)
        settings.log.onEvent = { watch.tell($0) }
        let (store, report) = try DurableStore.open(settings, files: options.files)
        watch.tell(report.findings)
        // Their threads do not run yet.
        shards.first?.counters.storageLost.add(report.findings.reduce(0) { $0 + $1.messages })
        return store
    }

    /// Puts the sessions and retained messages of an earlier life in place. Before the shards' threads run.
    func restore(from store: DurableStore) throws(StorageError) {
        let queues = store.queues()
        var sessions: [UInt64: Session] = [:]
        var leftovers: [StoredQueue] = []
        for queue in queues where queue.name.first == StoredTable.sessionQueue {
            let record = try record(of: queue, store)
            guard record?.isEmpty != true else {
                leftovers.append(queue)
                continue
            }
            guard let record, let session = restoreSession(queue, record, store) else {
                try discard(queue, store)
                continue
            }
            sessions[queue.id] = session
        }
        try restoreLeftovers(leftovers, sessions, store)
        try restoreExchanges(queues, sessions, store)
        try restoreSubscriptions(sessions, store)
        try restoreDelayed(store)
        try restoreLedgers(queues, sessions, store)
        for shard in shards { shard.durable?.makeLedger() }
        for session in sessions.values {
            DurableSession.of(session)?.stays = []
            if let ledger = shards[session.attachedShard].durable?.ledger {
                DurableSession.of(session)?.beginStay(in: ledger)
            }
        }
        restoreNodeQueues(queues, store)
        try restoreRoutes(store)
        try restoreReleased(sessions, store)
        try restoreRetained(store)
        for session in sessions.values { beginAbsence(of: session) }
        if !sessions.isEmpty || retained.count > 0 {
            logger.notice(
                "Sessions and retained messages are back.",
                metadata: ["sessions": "\(sessions.count)", "retained": "\(retained.count)"])
        }
    }

    /// - Returns: nil when it is damaged.
    private func record(of queue: StoredQueue, _ store: DurableStore) throws(StorageError) -> [UInt8]? {
        do throws(StorageError) { return try store.metadata(of: queue) } catch {
            guard case .damaged = error else { throw error }
            shards.first?.counters.storageLost.add(store.size(of: queue).messages)
            logger.error(
                "A session's record is damaged; it is dropped with what waited in it.",
                metadata: [
                    "client.id": "\(String(decoding: queue.name.dropFirst(), as: UTF8.self).escaped)",
                    "storage.messages": "\(store.size(of: queue).messages)",
                ])
            return nil
        }
    }

    private func restoreSession(_ queue: StoredQueue, _ metadata: [UInt8], _ store: DurableStore) -> Session? {
        let clientID = String(decoding: queue.name.dropFirst(), as: UTF8.self)
        guard let record = metadata.withUnsafeBytes({ SessionRecord($0, clientID: clientID) }), !record.isArriving
        else { return nil }
        let shard = shards[Int(withBytes(clientID) { topicHash($0) } % UInt64(shards.count))]
        let publisher = record.makePublisher(clientID: clientID)
        let session = Session(
            id: shard.context.nextSessionID(), clientID: clientID, publisher: publisher, shard: shard.index,
            now: record.createdAt)
        record.restore(session, hasAccessControl: access != nil)
        // Who was there when the node ended has been away from now on.
        session.leftAt = record.leftAt
        session.keptSince = shard.wall
        guard record.expiryInterval > 0, case .new = registry.claim(clientID, shard: shard.index, make: { session })
        else {
            return nil
        }
        let stored = DurableSession(queue: queue)
        stored.sentBelow = record.leftAt == 0 ? queue.nextPosition : record.sentBelow
        stored.endedSinceRestart = []
        stored.stays = record.stays
        restorePositions(stored, store, sentBelow: record.leftAt != 0 && record.isSentKnown ? record.sentBelow : 0)
        session.persisted = stored
        session.setStored(true)
        links?.sessions.added(clientID)
        shard.sessions.insert(session)
        return session
    }

    /// Behind the last gap all waits; in front of it lies what was sent and not acknowledged.
    /// - Parameter sentBelow: positions that are known to have been sent.
    private func restorePositions(_ stored: DurableSession, _ store: DurableStore, sentBelow: UInt64) {
        var expected: UInt64?
        var beforeGap: [UInt64] = []
        var run: [UInt64] = []
        store.forEachNote(in: stored.queue) { position, _ in
            if let expected, position != expected {
                beforeGap += run
                run = []
            }
            run.append(position)
            expected = position + 1
            return true
        }
        if let expected, expected != stored.queue.nextPosition {
            beforeGap += run
            run = []
        }
        let sent = run.prefix { $0 < sentBelow }.count
        beforeGap += run.prefix(sent)
        run.removeFirst(sent)
        stored.resend = Deque(beforeGap)
        stored.next = run.first ?? stored.queue.nextPosition
        stored.pageEnd = stored.next
        stored.waitingBytes = store.size(of: stored.queue).bytes
    }

    private func restoreExchanges(
        _ queues: [StoredQueue], _ sessions: [UInt64: Session], _ store: DurableStore
    ) throws(StorageError) {
        for queue in queues where queue.name.first == StoredTable.exchangeQueue {
            guard let (owner, _) = StoredTable.split(Array(queue.name.dropFirst())), let session = sessions[owner],
                let stored = DurableSession.of(session)
            else {
                try discard(queue, store)
                continue
            }
            stored.exchangeQueue = queue
            let now = shards[session.attachedShard].now
            store.forEachNote(in: queue) { position, note in
                let identifier = UInt16(truncatingIfNeeded: note)
                if stored.exchanges.updateValue(position, forKey: identifier) == nil {
                    session.awaitingRelease.insert(identifier, now: now)
                    stored.told[identifier] = .max
                }
                return true
            }
        }
    }

    static func keptForNodes(_ store: DurableStore) -> [String: Int] {
        var kept: [String: Int] = [:]
        for queue in store.queues() {
            guard let node = StoredTable.node(ofQueue: queue.name)?.name else { continue }
            let count = store.size(of: queue).messages
            if count > 0 { kept[node, default: 0] += count }
        }
        return kept
    }

    /// What waited for other nodes. There may be fewer shards than there were.
    private func restoreNodeQueues(_ queues: [StoredQueue], _ store: DurableStore) {
        for queue in queues.sorted(by: { $0.id < $1.id }) {
            guard let node = StoredTable.node(ofQueue: queue.name) else { continue }
            let stage = shards[node.shard % shards.count].durable
            if (try? store.metadata(of: queue))?.isEmpty == false {
                stage?.removedNodeQueues.append(queue)
            } else {
                stage?.nodeQueues[node.name, default: []].append(queue)
            }
        }
    }

    /// What persistent sessions on other nodes subscribed to: in force as soon as it is known which slots these have.
    private func restoreRoutes(_ store: DurableStore) throws(StorageError) {
        guard let links else { return }
        try store.forEach(inTable: StoredTable.routes) { key, value in
            guard let (node, route) = StoredTable.route(key) else { return }
            let members = value.withUnsafeBytes { bytes -> UInt32 in
                var reader = StoredReader(bytes)
                return reader.integer(UInt32.self)
            }
            links.recalled[node, default: []].append(
                RouteChange(key: route, value: RouteValue(members: max(1, members), isStored: true)))
        }
    }

    private func restoreSubscriptions(_ sessions: [UInt64: Session], _ store: DurableStore) throws(StorageError) {
        var orphans: [[UInt8]] = []
        try store.forEach(inTable: StoredTable.subscriptions) { key, value in
            guard let (queue, filter) = StoredTable.split(key), let session = sessions[queue] else {
                orphans.append(key)
                return
            }
            let entry = value.withUnsafeBytes { bytes in
                var reader = StoredReader(bytes)
                return SubscriptionRecord(filter: String(decoding: filter, as: UTF8.self), &reader)
            }
            guard let entry else {
                return logger.error(
                    "A stored subscription can't be read; it is lost.",
                    metadata: [
                        "client.id": "\(session.clientID.escaped)",
                        "mqtt.filter": "\(String(decoding: filter, as: UTF8.self).escaped)",
                    ])
            }
            let subscription = entry.makeSubscription(of: session)
            guard session.add(subscription) == nil else { return }
            router.add(subscription)
        }
        try discard(orphans, in: StoredTable.subscriptions, store)
    }

    private func restoreReleased(_ sessions: [UInt64: Session], _ store: DurableStore) throws(StorageError) {
        var orphans: [[UInt8]] = []
        var found: [(session: Session, order: UInt64, identifier: UInt16)] = []
        try store.forEach(inTable: StoredTable.released) { key, value in
            guard let (queue, rest) = StoredTable.split(key), let session = sessions[queue], rest.count == 2 else {
                orphans.append(key)
                return
            }
            let identifier = UInt16(rest[rest.startIndex]) | UInt16(rest[rest.startIndex + 1]) << 8
            let order = value.withUnsafeBytes { bytes -> UInt64 in
                var reader = StoredReader(bytes)
                return reader.integer(UInt64.self)
            }
            found.append((session, order, identifier))
        }
        for (session, order, identifier) in found.sorted(by: { $0.order < $1.order }) {
            session.inflight.add(
                nil, qos: 2, isRetained: false, identifiers: SubscriptionIdentifiers(), identifier: identifier,
                position: InflightEntry.noPosition)
            if let stored = DurableSession.of(session) { dropReleasedCopy(identifier, stored, store) }
            DurableSession.of(session)?.releaseOrder = order
        }
        for session in sessions.values { session.inflight.beginResend() }
        try discard(orphans, in: StoredTable.released, store)
    }

    /// The release was written, the removal of its message was not any more.
    private func dropReleasedCopy(_ identifier: UInt16, _ stored: DurableSession, _ store: DurableStore) {
        var copy: UInt64?
        let last = stored.sentBelow
        store.forEachNote(in: stored.queue) { position, note in
            guard position < last else { return false }
            if DurableSession.packetIdentifier(position) == identifier, StoredNote(rawValue: note).qos == 2 {
                copy = position
                return false
            }
            return true
        }
        guard let copy else { return }
        stored.resend.removeAll { $0 == copy }
        stored.abandoned.append(copy)
        if stored.next == copy { stored.advance(behind: copy) }
    }

    private func restoreRetained(_ store: DurableStore) throws(StorageError) {
        let now = shards.first?.wall ?? 0
        var expired: [[UInt8]] = []
        var unreadable = 0
        try store.forEach(inTable: StoredTable.retained) { topic, value in
            value.withUnsafeBytes { bytes in
                guard let decoded = StoredMessageCodec.decode(bytes) else {
                    unreadable += 1
                    return
                }
                guard decoded.traits.expiresAt > now else { return expired.append(topic) }
                if case .stored = retained.restore(decoded.makeMessage()) { return }
                unreadable += 1
            }
        }
        if unreadable > 0 {
            logger.error("Retained messages can't be read; they are lost.", metadata: ["count": "\(unreadable)"])
        }
        try discard(expired, in: StoredTable.retained, store)
        var settled: [[UInt8]] = []
        try store.forEach(inTable: StoredTable.deletedRetained) { topic, value in
            let stamp = value.withUnsafeBytes { bytes in
                bytes.count == 16
                    ? RetainedStamp(
                        time: UInt64(littleEndian: bytes.loadUnaligned(as: UInt64.self)),
                        origin: UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 8, as: UInt64.self))) : nil
            }
            let isKept = stamp.map { stamp in
                topic.withUnsafeBytes { retained.restoreDeletion(of: $0, stamp: stamp, wall: now) }
            }
            if isKept != true { settled.append(topic) }
        }
        try discard(settled, in: StoredTable.deletedRetained, store)
    }

    private func discard(_ queue: StoredQueue, _ store: DurableStore) throws(StorageError) {
        let batch = store.makeBatch()
        batch.drop(queue)
        try store.commit(batch)
    }

    private func discard(_ keys: [[UInt8]], in table: UInt32, _ store: DurableStore) throws(StorageError) {
        guard !keys.isEmpty else { return }
        let batch = store.makeBatch()
        for key in keys { key.withUnsafeBytes { batch.delete($0, in: table) } }
        try store.commit(batch)
    }

    /// Has the shard count the absence, from when the client left. The clock may have jumped meanwhile: never longer than
    /// the whole interval, and never shorter than it should be because of a client that was there.
    private func beginAbsence(of session: Session) {
        let shard = shards[session.attachedShard]
        let left = session.leftAt == 0 ? shard.wall : min(session.leftAt, shard.wall)
        let away = shard.wall - left
        if session.expiryInterval != .max {
            session.expiresAt = shard.now + max(0, Int64(session.expiryInterval) * 1000 - away)
        }
        if let will = session.will { session.willAt = shard.now + max(0, Int64(will.delay) * 1000 - away) }
        shard.execute { shard in
            for position in DurableSession.of(session)?.abandoned ?? [] { shard.removeAbandoned(position, session) }
            DurableSession.of(session)?.abandoned = []
            shard.saveRecord(of: session)
            shard.sessions.resumeExpiry(of: session)
        }
    }
}
