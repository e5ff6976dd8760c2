import Buffers
import Storage
import Synchronization

/// QoS 2 messages that some sessions had got when the node ended, while the publisher's own shard, or node, did not know yet
/// that they are stored. When one is sent again, these sessions have it already. [MQTT-4.3.3-10] So it is with delayed messages that were
/// still to be removed from the store.
///
/// Each shard's record of such a message has one more target: the shard's ledger. What is found there at the start, and is
/// not known to the publisher's session, stands here, and in a table of the store, until the exchange is done. It names
/// sessions, not shards: these are others after each start.
final class RecoveredExchanges: Sendable {
    struct Entry {
        /// The last message by that name, and a hash of its topic and payload.
        var last: MessageID
        var hash: UInt64
        /// By their queues; groups by ``holder(group:)``. Clients use the name of an exchange again for the next message: another node may not know yet that several are stored.
        var holders: [MessageID: Set<UInt64>] = [:]
    }

    /// How a shared group stands among the holders: whichever of its members has the message, no other one is to get it.
    /// - Parameter group: ``SharedGroup/hash``.
    static func holder(group: UInt64) -> UInt64 { group | 1 << 63 }

    /// How a node stands there: another one whose sessions' copy waits for it on this one's disk, or has been brought to it. Or the one of
    /// which a shared group's member is to get a delayed message, whether it has it yet or not.
    /// - Parameter group: ``SharedGroup/hash``; 0 for all who subscribe.
    static func holder(node: String, group: UInt64 = 0) -> UInt64 {
        (withBytes(node) { topicHash($0) } ^ group &* 0x9E37_79B9_7F4A_7C15) >> 2 | 1 << 62
    }

    private let entries = Guarded<[UInt64: Entry]>([:])
    private let hasEntries = Atomic<Bool>(false)

    /// The exchange's name: the publisher's session and the packet identifier.
    static func key(_ queue: StoredQueue, _ identifier: UInt16) -> UInt64 { queue.id << 16 | UInt64(identifier) }

    /// What a delayed message is published by: no client's exchange, and no other message's. 0 for those that may come twice.
    static func key(delayed id: MessageID, qos: UInt8) -> UInt64 {
        qos == 2 ? SharedMessageID(id: id, group: 0).hash >> 2 | 1 << 62 : 0
    }

    static func isDelayed(_ exchange: UInt64) -> Bool { exchange >> 62 == 1 }

    func add(_ found: [UInt64: Entry]) {
        guard !found.isEmpty else { return }
        entries.withLock { $0.merge(found) { $1 } }
        hasEntries.store(true, ordering: .releasing)
    }

    /// Of a delayed message that is about to be published.
    /// - Returns: what the store is to know.
    func add(_ holders: [UInt64], of message: MessageView) -> Entry {
        entries.withLock { entries in
            let hash = Self.hash(message.topic, message.payload)
            var entry = entries[message.traits.exchange] ?? Entry(last: message.id, hash: hash)
            entry.holders[message.id, default: []].formUnion(holders)
            entries[message.traits.exchange] = entry
            hasEntries.store(true, ordering: .releasing)
            return entry
        }
    }

    /// Whether a session, or a shared group, had got this message in an earlier life of the node.
    /// - Parameter holder: the number of the session's queue, ``holder(group:)`` or ``holder(node:group:)``.
    @inline(__always)
    func contains(_ message: MessageView, for holder: @autoclosure () -> UInt64) -> Bool {
        hasEntries.load(ordering: .acquiring) && isThere(message, for: holder())
    }

    @inline(never)
    private func isThere(_ message: MessageView, for holder: UInt64) -> Bool {
        entries.withLock { entries in
            guard let entry = entries[message.traits.exchange] else { return false }
            // What a client sends again has another identity.
            let isSame = message.traits.wasKept && !message.traits.isResent || Self.isDelayed(message.traits.exchange)
            guard isSame || entry.hash == Self.hash(message.topic, message.payload) else { return false }
            let id = isSame ? message.id : entry.last
            return entry.holders[id]?.contains(holder) ?? false
        }
    }

    static func hash(_ topic: Bytes, _ payload: Bytes) -> UInt64 { topicHash(topic) &+ topicHash(payload) }

    /// The exchange is done, or its name stands for another message.
    /// - Returns: whether it was there: it has to be deleted from the table.
    func remove(_ key: UInt64) -> Bool {
        guard hasEntries.load(ordering: .acquiring) else { return false }
        return entries.withLock { entries in
            let found = entries.removeValue(forKey: key) != nil
            if entries.isEmpty { hasEntries.store(false, ordering: .releasing) }
            return found
        }
    }
}

extension RecoveredExchanges.Entry {
    func append(to buffer: OutputBuffer) {
        buffer.append(littleEndian: hash)
        // The last one first.
        for (id, known) in [(last, holders[last] ?? [])] + holders.filter({ $0.key != last }) {
            buffer.append(littleEndian: id.high)
            buffer.append(littleEndian: id.low)
            buffer.append(littleEndian: UInt32(known.count))
            for holder in known { buffer.append(littleEndian: holder) }
        }
    }

    init?(stored bytes: Bytes) {
        var reader = StoredReader(bytes)
        hash = reader.integer(UInt64.self)
        last = MessageID(high: 0, low: 0)
        repeat {
            let id = MessageID(high: reader.integer(UInt64.self), low: reader.integer(UInt64.self))
            let count = Int(reader.integer(UInt32.self))
            guard !reader.hasFailed, count <= reader.rest.count / 8 else { return nil }
            if holders.isEmpty { last = id }
            holders[id] = Set((0..<count).map { _ in reader.integer(UInt64.self) })
        } while reader.rest.count > 0
    }
}

extension PersistentNode {
    /// What shards had stored of exchanges that their publishers' sessions do not know. Behind the subscriptions, since the
    /// ledgers tell of shards and topics.
    func restoreLedgers(
        _ queues: [StoredQueue], _ sessions: [UInt64: Session], _ store: DurableStore
    ) throws(StorageError) {
        var found: [UInt64: RecoveredExchanges.Entry] = [:]
        let batch = store.makeBatch()
        try store.forEach(inTable: StoredTable.recovered) { key, value in
            let exchange = key.withUnsafeBytes { bytes -> UInt64 in
                var reader = StoredReader(bytes)
                return reader.integer(UInt64.self)
            }
            guard let entry = value.withUnsafeBytes({ RecoveredExchanges.Entry(stored: $0) }),
                isOpen(exchange, entry.last, sessions)
            else {
                key.withUnsafeBytes { batch.delete($0, in: StoredTable.recovered) }
                return
            }
            found[exchange] = entry
        }
        let ledgers = queues.filter { $0.name.first == StoredTable.ledger }
        var holders = Dictionary(uniqueKeysWithValues: sessions.keys.map { ($0, $0) })
        for queue in queues {
            if let node = StoredTable.node(ofQueue: queue.name)?.name {
                holders[queue.id] = RecoveredExchanges.holder(node: node)
            }
        }
        for ledger in ledgers { readLedger(ledger, sessions, holders, store, &found) }
        var failure: StorageError?
        for (exchange, entry) in found {
            StoredTable.bytes(exchange).withUnsafeBytes { key in
                do throws(StorageError) {
                    try batch.putState(key, in: StoredTable.recovered) { entry.append(to: $0) }
                } catch { failure = error }
            }
        }
        if let failure { throw failure }
        // Behind what takes their place: a node that is killed here may have written a part of the batch.
        for ledger in ledgers { batch.drop(ledger) }
        try store.commit(batch)
        recovered.add(found)
    }

    /// Of another node's client: that node says when it is over. A delayed message is published again for as long as it is in the store.
    private func isOpen(_ exchange: UInt64, _ id: MessageID, _ sessions: [UInt64: Session]) -> Bool {
        guard exchange >> 63 == 0 else { return true }
        if RecoveredExchanges.isDelayed(exchange) { return delayed.contains(id) }
        guard let durable = sessions[exchange >> 16].flatMap(DurableSession.of) else { return false }
        return durable.exchanges[UInt16(truncatingIfNeeded: exchange)] == nil
    }

    /// - Parameter queues: whom each is for, as it stands among the holders.
    private func readLedger(
        _ ledger: StoredQueue, _ sessions: [UInt64: Session], _ queues: [UInt64: UInt64], _ store: DurableStore,
        _ found: inout [UInt64: RecoveredExchanges.Entry]
    ) {
        let last = lastMessage(in: ledger, store)
        _ = StoreReader(store).read(ledger, limit: .max) { stored in
            guard let message = StoredMessageCodec.decode(stored.body),
                isOpen(message.traits.exchange, message.id, sessions)
            else { return true }
            let group = message.target?.groupHash ?? 0
            var holders: [UInt64]
            if group != 0 {
                holders = [RecoveredExchanges.holder(group: group)]
            } else {
                // What came before the last message was stored for all.
                holders =
                    message.id == last
                    ? []
                    : subscribers(of: message.topic).compactMap(DurableSession.of)
                        .filter { $0.wasThere(stored.position, of: ledger) }.map(\.queue.id)
                // Of that one not all records may have been written: each names who has it. And who was about to move from the shard, or is on
                // another node.
                do throws(StorageError) {
                    holders += try store.targets(of: stored.position, in: ledger).compactMap { queues[$0] }
                } catch {
                    logger.warning(
                        "It can't be read for whom a message was stored: a client may get it twice.",
                        metadata: ["error": "\(error)"])
                }
            }
            let hash = RecoveredExchanges.hash(message.topic, message.payload)
            var entry = found[message.traits.exchange] ?? RecoveredExchanges.Entry(last: message.id, hash: hash)
            (entry.last, entry.hash) = (message.id, hash)
            entry.holders[message.id, default: []].formUnion(holders)
            found[message.traits.exchange] = entry
            return true
        }
    }

    private func lastMessage(in ledger: StoredQueue, _ store: DurableStore) -> MessageID? {
        var last: (position: UInt64, id: MessageID?) = (0, nil)
        store.forEachNote(in: ledger) { position, _ in
            last.position = position
            return true
        }
        _ = StoreReader(store).read(ledger, from: last.position, limit: 1) { stored in
            last.id = StoredMessageCodec.decode(stored.body)?.id
            return false
        }
        return last.id
    }

    private func subscribers(of topic: Bytes) -> [Session] {
        router.sessions(matching: topic)
    }
}
