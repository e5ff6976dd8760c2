import Buffers
import Logging
import Mesh
import Sessions
import Storage

/// The retained messages in the node's own WAL. A change is committed at once, under the lock of the ``RetainedStore``,
/// so that the WAL has the same order.
struct RetainedTables {
    /// Topic → message.
    private static let messages: UInt32 = 3
    /// Topic → stamp of a deletion that other nodes may not have heard of.
    private static let tombstones: UInt32 = 7

    /// One entry: when a replicant last had its cluster's retained messages. It precedes the first of them in the WAL, so
    /// whatever a crash or a power loss leaves of them has an entry.
    private static let syncTime: UInt32 = 11
    /// Milliseconds between two updates of that entry.
    static let syncRecordInterval: Int64 = 600_000

    let batch: StoreBatch

    /// What a node says of itself is not stored.
    static func stores(_ topic: Bytes) -> Bool { !topic.starts(with: "$SYS/".utf8) }

    /// A stamp is later than its message if another node's clock is ahead. Its time is then stored as the message's
    /// target, because with the message's own time it would lose against older changes after a restart.
    func save(_ message: Message, stamp: RetainedStamp) throws(StorageError) {
        defer { withExtendedLifetime(message) {} }
        let isImplied = stamp.time == HybridClock.reading(wall: message.traits.receivedAt)
        let time = isImplied ? [] : withUnsafeBytes(of: stamp.time.littleEndian) { Array($0) }
        try batch.put(message.view.topic, in: Self.messages) {
            StoredMessageCodec.append(message.view, targetBytes: time, origin: stamp.origin, to: $0)
        }
    }

    private static func stamp(of message: StoredMessageCodec.Decoded) -> RetainedStamp {
        let time = message.target?.sharedFilter.withUnsafeBytes { bytes in
            var reader = StoredReader(bytes)
            return reader.integer(UInt64.self)
        }
        return RetainedStamp(time: time ?? HybridClock.reading(wall: message.traits.receivedAt), origin: message.origin)
    }

    /// - Parameter existed: there was a message, whose place the stamp takes.
    func delete(_ topic: Bytes, stamp: RetainedStamp?, existed: Bool) throws(StorageError) {
        if existed { batch.delete(topic, in: Self.messages) }
        guard let stamp else { return }
        func write(_ value: OutputBuffer) {
            value.append(littleEndian: stamp.time)
            value.append(littleEndian: stamp.origin)
        }
        // A full disk takes only what makes room.
        if existed {
            try batch.putState(topic, in: Self.tombstones, value: write)
        } else {
            try batch.put(topic, in: Self.tombstones, value: write)
        }
    }

    func deleteTombstone(_ topic: Bytes) { batch.delete(topic, in: Self.tombstones) }

    /// - Parameter wall: nil deletes the entry.
    static func recordSync(at wall: Int64?, in store: DurableStore) throws(StorageError) {
        let (batch, key) = (store.makeBatch(), OutputBuffer())
        key.append(0 as UInt8)
        defer { withExtendedLifetime(key) {} }
        if let wall {
            try batch.putState(key.bytes, in: syncTime) { $0.append(littleEndian: wall) }
        } else {
            batch.delete(key.bytes, in: syncTime)
        }
        try store.commit(batch)
    }

    /// Nil if there is no entry. Blocks.
    static func lastSync(in store: DurableStore) throws(StorageError) -> Int64? {
        var syncedAt: Int64?
        try store.forEach(inTable: syncTime) { _, value in
            syncedAt = value.withUnsafeBytes { bytes in
                var reader = StoredReader(bytes)
                return reader.integer(Int64.self)
            }
        }
        return syncedAt
    }

    /// A stopped replicant is not a member, so the cluster forgets deletions without it. After that long it deletes the
    /// messages that it had from the cluster, and gets the current ones again. Blocks.
    /// - Returns: whether it did.
    static func dropOutdated(from store: DurableStore, syncedAt: Int64, now: Int64) throws(StorageError) -> Bool {
        guard now - syncedAt > RetainedReplica.tombstoneLife else { return false }
        let batch = store.makeBatch()
        try store.forEach(inTable: messages) { topic, value in
            let receivedAt = value.withUnsafeBytes { StoredMessageCodec.decode($0)?.traits.receivedAt ?? 0 }
            guard receivedAt <= syncedAt + syncRecordInterval else { return }
            topic.withUnsafeBytes { batch.delete($0, in: messages) }
        }
        try store.commit(batch)
        return true
    }

    /// Fills the retained store at the start, and deletes what has expired. Blocks.
    static func restore(_ retained: RetainedStore, from store: DurableStore, now: Int64, logger: Logger)
        throws(StorageError)
    {
        let batch = store.makeBatch()
        var unreadable = 0
        try store.forEach(inTable: messages) { topic, value in
            value.withUnsafeBytes { bytes in
                guard let decoded = StoredMessageCodec.decode(bytes) else { return unreadable += 1 }
                guard decoded.traits.expiresAt > now else {
                    return topic.withUnsafeBytes { batch.delete($0, in: messages) }
                }
                guard case .stored = retained.restore(decoded.makeMessage(), stamp: stamp(of: decoded)) else {
                    return unreadable += 1
                }
            }
        }
        if unreadable > 0 {
            logger.error("Cannot read some retained messages; they are lost.", metadata: ["count": "\(unreadable)"])
        }
        try store.forEach(inTable: tombstones) { topic, value in
            let stamp = value.withUnsafeBytes { bytes in
                var reader = StoredReader(bytes)
                return RetainedStamp(time: reader.integer(), origin: reader.integer())
            }
            topic.withUnsafeBytes {
                if !retained.restoreDeletion(of: $0, stamp: stamp) { batch.delete($0, in: tombstones) }
            }
        }
        try store.commit(batch)
    }
}
