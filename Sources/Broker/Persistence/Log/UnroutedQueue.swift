import Buffers
import Storage
import Synchronization

/// The QoS 1 and 2 messages that the node has accepted without a leader, and so without knowing all persistent
/// subscriptions. They stay in its WAL until the ``UnroutedRouter`` has matched them. Thread-safe. [ADR-0036]
///
/// `@unchecked Sendable`: `writer` is under its lock, so the messages of all shards have one order.
final class UnroutedQueue: @unchecked Sendable {
    private struct Writer {
        let batch: StoreBatch
        /// Nil until the first message.
        var queue: StoredQueue?
    }

    private static let name = Array("unrouted".utf8)
    /// Publishers are refused beyond either. A message takes a few bytes of memory.
    private static let maxMessages = 4_000_000
    private static let maxBytes = 1 << 30

    let store: DurableStore
    private let writer: Guarded<Writer>
    private let hasMessages = Atomic<Bool>(false)
    private let isAtLimit = Atomic<Bool>(false)
    /// The last read has failed.
    let isUnreadable = Atomic<Bool>(false)

    init(_ store: DurableStore) {
        self.store = store
        writer = Guarded(Writer(batch: store.makeBatch(), queue: store.queues().first { $0.name == Self.name }))
        writer.withLock { updateSize(of: $0.queue) }
    }

    var isEmpty: Bool { !hasMessages.load(ordering: .acquiring) }
    var isFull: Bool { isAtLimit.load(ordering: .relaxed) }
    var queue: StoredQueue? { writer.withLock { $0.queue } }

    /// - Returns: the WAL's sequence number that the acknowledgement has to wait for.
    func append(_ message: MessageView) throws(StorageError) -> UInt64 {
        guard !isFull else { throw .backlog }
        return try change { writer throws(StorageError) in
            let queue = if let queue = writer.queue { queue } else { try makeQueue(in: writer.batch) }
            writer.queue = queue
            try writer.batch.beginMessage { StoredMessageCodec.append(message, to: $0) }
            writer.batch.addTarget(queue, note: 0)
            writer.batch.endMessage()
        }
    }

    func remove(_ positions: Range<UInt64>) throws(StorageError) {
        _ = try change { writer in
            if let queue = writer.queue { writer.batch.remove(positions, from: queue) }
        }
    }

    private func makeQueue(in batch: StoreBatch) throws(StorageError) -> StoredQueue {
        let id = store.makeQueueID()
        let created = Self.name.withUnsafeBytes { name in
            Result { () throws(StorageError) in
                try batch.makeQueue(id: id, name: name, metadata: Bytes(start: nil, count: 0))
            }
        }
        return try created.get()
    }

    private func change(_ body: (inout Writer) throws(StorageError) -> Void) throws(StorageError) -> UInt64 {
        let committed = writer.withLock { writer in
            defer { updateSize(of: writer.queue) }
            return Result { () throws(StorageError) in
                try body(&writer)
                return try store.commit(writer.batch)
            }
        }
        return try committed.get()
    }

    private func updateSize(of queue: StoredQueue?) {
        guard let size = queue.map(store.size) else { return }
        hasMessages.store(size.messages > 0, ordering: .releasing)
        isAtLimit.store(size.messages >= Self.maxMessages || size.bytes >= Self.maxBytes, ordering: .relaxed)
    }
}
