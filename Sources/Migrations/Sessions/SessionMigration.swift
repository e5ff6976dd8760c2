package import Broker
import Buffers
package import Logging
package import Replication
import Sessions
package import Storage
import Topics

/// Finds the sessions of version 0.1, which the session log imports once the node runs.
package enum SessionMigration {
    package static func sources(in store: DurableStore, node: String, settings: MQTTZone, logger: Logger)
        -> [any ImportSource]
    {
        let sessions = LegacySessions(store: store, node: node, logger: logger)
        let backlogs = Dictionary(grouping: sessions.queues(LegacySessions.Prefix.node)) {
            String(decoding: $0.name.dropFirst(2), as: UTF8.self)
        }
        return (sessions.isEmpty ? [] : [sessions])
            + backlogs.map { LegacyBacklog(sessions: sessions, target: $0.key, queues: $0.value, settings: settings) }
    }
}

/// Version 0.1 stored sessions and delayed messages in the node's own WAL. They stay there until the session log
/// has imported them. [ADR-0033]
private struct LegacySessions: ImportSource {
    private enum Table {
        static let subscriptions: UInt32 = 1
        static let released: UInt32 = 2
        static let delayed: UInt32 = 4
        /// The list includes the deduplication journal and the routes of other nodes, which are not imported.
        static let all: [UInt32] = [1, 2, 4, 5, 6]
        /// This table has the number that identifies this WAL's imports.
        static let imports: UInt32 = 9
    }

    /// The first byte of a queue's name tells its kind.
    enum Prefix {
        static let session = UInt8(ascii: "s")
        /// Such a queue holds a session's inbound QoS 2 flows.
        static let flows = UInt8(ascii: "x")
        /// Each shard had a journal, so every WAL of version 0.1 has one.
        static let journal = UInt8(ascii: "l")
        /// Such a queue holds messages for the sessions of a node that was down.
        static let node = UInt8(ascii: "n")
    }

    let store: DurableStore
    let node: String
    let logger: Logger

    var name: String { "the sessions in \(store.log.options.directory)" }
    var blocksCluster: Bool { true }
    var awaitedNode: String? { nil }
    var isEmpty: Bool { [Prefix.session, Prefix.flows, Prefix.journal].allSatisfy { queues($0).isEmpty } }

    static func origin(_ node: String) -> UInt64 { withBytes(node) { topicHash($0) } | 1 }

    func queues(_ prefix: UInt8) -> [StoredQueue] {
        store.queues().filter { $0.name.first == prefix }.sorted { $0.id < $1.id }
    }

    func identify() throws(StorageError) -> UInt64 {
        var known: UInt64?
        try store.forEach(inTable: Table.imports) { _, value in known = Self.number(value) }
        if let known { return known }
        let (id, batch) = (UInt64.random(in: 1 ... .max), store.makeBatch())
        try batch.putState(Bytes(start: nil, count: 0), in: Table.imports) { $0.append(littleEndian: id) }
        try store.log.sync(through: store.commit(batch))
        return id
    }

    private static func number(_ bytes: some Collection<UInt8>) -> UInt64 {
        bytes.prefix(8).reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }

    func export(_ emit: SessionExport.Emit) throws(StorageError) {
        var (subscriptions, released, flows) = (
            [UInt64: [StoredSubscription]](), [UInt64: [(order: UInt64, identifier: UInt16)]](), [UInt64: [UInt16]]()
        )
        try store.forEach(inTable: Table.subscriptions) { key, value in
            subscriptions[Self.number(key), default: []].append(Self.subscription(Array(key.dropFirst(8)), value))
        }
        try store.forEach(inTable: Table.released) { key, value in
            released[Self.number(key), default: []].append(
                (Self.number(value), UInt16(truncatingIfNeeded: Self.number(key.dropFirst(8)))))
        }
        for queue in queues(Prefix.flows) {
            store.forEachNote(in: queue) { _, note in
                flows[Self.number(queue.name.dropFirst()), default: []].append(UInt16(truncatingIfNeeded: note))
                return true
            }
        }
        for queue in queues(Prefix.session) {
            guard var image = try image(of: queue) else { continue }
            if image.endReason == nil {
                (image.subscriptions, image.flows) = (subscriptions[queue.id] ?? [], flows[queue.id] ?? [])
                image.released = (released[queue.id] ?? []).sorted { $0.order < $1.order }.map(\.identifier)
            }
            try emit(.importSession(image, origin: Self.origin(node)))
            try exportMessages(of: queue, image, emit)
        }
        var delayed: [(key: [UInt8], value: [UInt8])] = []
        try store.forEach(inTable: Table.delayed) { key, value in
            // The two halves of the message id were little-endian, and the session log has them big-endian.
            delayed.append(
                (Array(key.prefix(8).reversed() + key.dropFirst(8).prefix(8).reversed()), value))
        }
        for entry in delayed.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            try SessionExport.withBytes(entry.key, entry.value) { key, value throws(StorageError) in
                try emit(.importDelayed(key: key, value: value))
            }
        }
    }

    private func image(of queue: StoredQueue) throws(StorageError) -> SessionImage? {
        var image = SessionImage(client: Array(queue.name.dropFirst()))
        let clientID = String(decoding: image.client, as: UTF8.self)
        do throws(StorageError) { image.record = try store.metadata(of: queue) } catch {
            guard case .damaged = error else { throw error }
        }
        guard let record = image.record.withUnsafeBytes({ SessionRecord($0, clientID: clientID) }) else {
            // The session had ended, or is damaged. Its messages are reported, or passed on to shared groups.
            (image.record, image.endReason) = ([], UInt8(DropReason.sessionEnded.rawValue))
            return image
        }
        guard !record.legacy.isIncomplete else { return nil }
        image.record = record.encoded
        (image.status.owner, image.status.connectedAt) = (
            record.owner.map { Array($0.utf8) }, record.legacy.connectedAt
        )
        image.status.sentBelow = record.leftAt == 0 ? queue.nextPosition : record.legacy.sentBelow
        return image
    }

    private static func subscription(_ filter: [UInt8], _ value: [UInt8]) -> StoredSubscription {
        value.withUnsafeBytes { bytes in
            var reader = StoredReader(bytes)
            var subscription = StoredSubscription(filter: filter, qos: min(reader.byte(), 2))
            let flags = reader.byte()
            (subscription.noLocal, subscription.retainAsPublished) = (flags & 1 != 0, flags & 2 != 0)
            (subscription.retainHandling, subscription.identifier) = (reader.byte(), reader.integer())
            // The first layout has no claim.
            let text = String(decoding: filter, as: UTF8.self)
            let own = Array((SharedFilter(text)?.filter ?? ExclusiveFilter.inner(text) ?? text).utf8)
            subscription.claim = reader.isAtEnd ? own : reader.optional().map { Array($0) }
            return subscription
        }
    }

    private func exportMessages(of queue: StoredQueue, _ image: SessionImage, _ emit: SessionExport.Emit)
        throws(StorageError)
    {
        let (body, released) = (OutputBuffer(), Set(image.released))
        try SessionExport.forEachMessage(in: queue, of: store) { stored throws(StorageError) in
            // The note has the QoS (2 bits), retain (1), a flag, and the subscription identifier unless the message
            // has a target.
            let qos = UInt8(stored.note & 3)
            // Its PUBREC was written, and its removal was not.
            if qos == 2, stored.position < image.status.sentBelow,
                released.contains(UInt16(stored.position % 65_535 + 1))
            {
                return
            }
            guard let decoded = StoredMessageCodec.decode(stored.body) else {
                return logger.error(
                    "Cannot read a stored message; it is lost.", metadata: ["queue.position": "\(stored.position)"])
            }
            let target = decoded.target ?? QueueTarget(identifiers: [stored.note >> 4])
            body.removeAll()
            if !target.fitsNote { target.append(to: body) }
            decoded.append(to: body)
            let note = QueueNote(qos: qos, isRetained: stored.note & 4 != 0, target: target, size: body.count)
            try emit(.importMessage(position: stored.position, note, body: body.bytes))
        }
    }

    /// The journal goes last: while it is there, the next start deletes the rest.
    func delete() throws(StorageError) {
        let batch = store.makeBatch()
        for table in Table.all {
            try store.forEach(inTable: table) { key, _ in key.withUnsafeBytes { batch.delete($0, in: table) } }
        }
        for queue in [Prefix.flows, Prefix.session, Prefix.journal].flatMap(queues) { batch.drop(queue) }
        try store.commit(batch)
    }
}

/// Version 0.1 queued messages for the sessions of another node while that was down.
///
/// `@unchecked Sendable`: nothing in it changes, and only the importer uses the queues.
private struct LegacyBacklog: ImportSource, @unchecked Sendable {
    let sessions: LegacySessions
    let target: String
    let queues: [StoredQueue]
    let settings: MQTTZone

    var name: String { "the messages for \(target)" }
    var blocksCluster: Bool { false }
    var awaitedNode: String? { target }

    func identify() throws(StorageError) -> UInt64 { try sessions.identify() ^ LegacySessions.origin(target) }

    func export(_ emit: SessionExport.Emit) throws(StorageError) {
        let body = OutputBuffer()
        // A queue with metadata is of a node that was removed.
        for queue in queues where try sessions.store.metadata(of: queue).isEmpty {
            try SessionExport.forEachMessage(in: queue, of: sessions.store) { stored throws(StorageError) in
                guard let decoded = StoredMessageCodec.decode(stored.body) else {
                    return sessions.logger.error(
                        "Cannot read a stored message; it is lost.",
                        metadata: ["queue.position": "\(stored.position)"])
                }
                body.removeAll()
                decoded.append(to: body)
                var publish = decoded.makePublish(body.bytes, settings: settings)
                publish.origin = LegacySessions.origin(target)
                publish.turn = UInt32(truncatingIfNeeded: stored.position)
                try SessionExport.withBytes(decoded.target?.sharedFilter ?? [], []) { group, _ throws(StorageError) in
                    publish.group = group
                    try emit(.publish(publish))
                }
            }
        }
    }

    func delete() throws(StorageError) {
        let batch = sessions.store.makeBatch()
        for queue in queues { batch.drop(queue) }
        try sessions.store.commit(batch)
    }
}
