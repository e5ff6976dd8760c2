import Buffers
import Storage
import Synchronization

/// The streams in the node's own WAL. Each writer has its own, so shards append without a lock. Any thread.
final class LocalStreams: Sendable {
    private struct State {
        /// By the queue's key.
        var streams: [UInt64: [RowStream]] = [:]
        /// The ids of those that a writer may append to.
        var open: Set<UInt64> = []
    }

    let log = LocalRowLog()
    private let state = Mutex(State())

    var all: [UInt64: [RowStream]] { state.withLock { $0.streams } }

    func streams(of key: UInt64) -> [RowStream] { state.withLock { $0.streams[key] ?? [] } }

    /// The streams of earlier runs that have rows. The others are dropped. Blocks.
    static func recover(from store: DurableStore) throws(StorageError) -> [RowStream] {
        let batch = store.makeBatch()
        var streams: [RowStream] = []
        for queue in store.queues().sorted(by: { $0.id < $1.id }) {
            let name = StreamName(queue.name[...]).flatMap { $0.isReleased ? nil : $0 }
            guard name != nil || queue.name == ReleasedStream.queueName else { continue }
            if store.size(of: queue).messages == 0 {
                batch.drop(queue)
            } else if let name {
                streams.append(RowStream(id: queue.id, name: name))
            } else if let released = try released(queue, in: store) {
                let name = StreamName(scope: 0, rank: 0, action: released.action)
                streams.append(RowStream(id: queue.id, name: name, released: released))
            } else {
                batch.drop(queue)
            }
        }
        try store.commit(batch)
        return streams
    }

    private static func released(_ queue: StoredQueue, in store: DurableStore) throws(StorageError) -> ReleasedStream? {
        do throws(StorageError) { return ReleasedStream(metadata: try store.metadata(of: queue)) } catch {
            // The store has reported the damage.
            guard case .damaged = error else { throw error }
            return nil
        }
    }

    func add(_ stream: RowStream, to key: UInt64) { state.withLock { $0.streams[key, default: []].append(stream) } }

    /// Creates a stream in a writer's batch. A full WAL does not refuse it, since it may still take the writer's row.
    /// - Returns: nil without a store.
    func make(_ name: StreamName, in batch: StoreBatch) throws(StorageError) -> StoredQueue? {
        guard let id = log.store.withStore({ $0.makeQueueID() }) else { return nil }
        let queue = try name.bytes.withBytes { name throws(StorageError) in
            try batch.makeQueue(id: id, name: name, metadata: Bytes(start: nil, count: 0), isLetIn: true)
        }
        state.withLock { state in
            state.streams[name.scope, default: []].append(RowStream(id: id, name: name))
            state.open.insert(id)
        }
        return queue
    }

    func close(_ id: UInt64) {
        let wasOpen = state.withLock { $0.open.remove(id) != nil }
        assert(wasOpen, "A stream has one writer, which closes it once.")
    }

    /// Drops the empty streams that have no writer.
    func sweep() {
        let (streams, open) = state.withLock { ($0.streams.values.flatMap { $0 }, $0.open) }
        let empty = Set(streams.filter { !open.contains($0.id) && [$0].size(in: log).rows == 0 }.map(\.id))
        guard !empty.isEmpty, let ends = log.store.withStore({ $0.ends(of: empty.sorted()) }) else { return }
        let batch = RowLogBatch()
        for id in empty.sorted() { batch.drop(id, ifItEndsAt: ends[id] ?? 0) }
        log.submit(batch)
        state.withLock { state in
            state.streams = state.streams.mapValues { $0.filter { !empty.contains($0.id) } }.filter {
                !$0.value.isEmpty
            }
        }
    }
}
