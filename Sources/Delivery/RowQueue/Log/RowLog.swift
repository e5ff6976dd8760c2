package import Buffers
import Storage
import Synchronization

/// Named queues and a table in a store: the node's own WAL, or the log that the cores replicate. Any thread. [ADR-0037]
package protocol RowLog: AnyObject, Sendable {
    typealias Completion = @Sendable (_ isCommitted: Bool) -> Void

    var isShared: Bool { get }
    /// For reading.
    var store: StoreHandle { get }

    func queueID(named name: [UInt8]) -> UInt64?
    /// By name.
    func queueIDs(withPrefix prefix: UInt8) -> [[UInt8]: UInt64]

    /// Applies the commands in this node's order of submission. It does not wait for the disk.
    /// - Parameter completion: must not block. After false, the shared log may still apply them.
    func submit(_ batch: RowLogBatch, completion: Completion?)

    /// Whether a damaged entry has no other copy to be repaired from.
    func isLost(_ position: UInt64, of queue: UInt64) -> Bool
}

extension RowLog {
    package func submit(_ batch: RowLogBatch) { if !batch.isEmpty { submit(batch, completion: nil) } }

    /// Blocks until the commands are stored, for up to `timeout` milliseconds.
    package func commit(_ batch: RowLogBatch, on runtime: any Runtime, timeout: Int64) throws(SinkFailure) {
        let outcome = CommitOutcome()
        submit(batch, completion: outcome.finish)
        let deadline = runtime.now + timeout
        while outcome.isCommitted == nil, runtime.now < deadline { runtime.sleep(milliseconds: 1) }
        guard outcome.isCommitted == true else {
            throw SinkFailure(
                isShared
                    ? "a majority of the cores did not confirm the change; see sluice ctl cluster status"
                    : "the disk is full or has failed")
        }
        if !isShared { try waitForDisk() }
    }

    /// Blocks until all that was committed can be read. It waits in short steps, since closing the store waits for its users.
    package func waitForDisk() throws(SinkFailure) {
        for _ in 0..<200 {
            let isWritten = store.withStore { store in
                Result { () throws(StorageError) in try store.log.waitForWriter(milliseconds: 50) }
            }
            switch isWritten {
            case nil, .success(true): return
            case .success(false): continue
            case .failure(let error): throw SinkFailure("\(error)")
            }
        }
        throw SinkFailure("the disk is full or too slow")
    }

    /// - Returns: nil without a store, or if there is no such queue.
    func withQueue<Result>(named name: [UInt8], _ body: (DurableStore, StoredQueue) -> Result) -> Result? {
        queueID(named: name).flatMap { id in store.withStore { store in store.queue(id).map { body(store, $0) } } ?? nil
        }
    }
}

/// The answer to one submission. Any thread.
final class CommitOutcome: Sendable {
    private let value = Mutex<Bool?>(nil)

    /// Nil until it is known.
    var isCommitted: Bool? { value.withLock { $0 } }

    @Sendable func finish(_ isCommitted: Bool) { value.withLock { $0 = isCommitted } }
}

/// Commands that a ``RowLog`` applies together. Confined to one thread.
package struct RowLogBatch {
    package let commands = OutputBuffer()

    package init() {}

    package var isEmpty: Bool { commands.isEmpty }

    package func append(_ body: Bytes, note: UInt32 = 0, to queue: [UInt8]) {
        queue.withUnsafeBytes { RowCommand.append(queue: $0, note: note, body: body).append(to: commands) }
    }

    package func remove(_ positions: Range<UInt64>, from queue: UInt64) {
        RowCommand.remove(queueID: queue, positions).append(to: commands)
    }

    package func setMetadata(_ metadata: [UInt8], of queue: [UInt8]) {
        queue.withUnsafeBytes { queue in
            metadata.withUnsafeBytes { RowCommand.setMetadata(queue: queue, $0).append(to: commands) }
        }
    }

    package func add(_ batch: RowLogBatch, if queue: UInt64, endsAt end: UInt64) {
        RowCommand.ifUnchanged(queueID: queue, end: end, commands: batch.commands.bytes).append(to: commands)
    }

    package func drop(_ queue: UInt64) { RowCommand.drop(queueID: queue).append(to: commands) }

    func drop(_ queue: UInt64, ifItEndsAt end: UInt64) {
        RowCommand.dropIfUnchanged(queueID: queue, end: end).append(to: commands)
    }

    func put(_ key: [UInt8], _ value: [UInt8]) {
        key.withUnsafeBytes { key in value.withUnsafeBytes { RowCommand.put(key: key, value: $0).append(to: commands) }
        }
    }

    func delete(_ key: [UInt8]) { key.withUnsafeBytes { RowCommand.delete(key: $0).append(to: commands) } }
}
