package import Buffers

/// What a thread wants stored together: messages, removals, queue records, table entries. One per shard, used again.
///
/// Everything in it is written in this order and by one `pwritev`, behind all batches committed before and ahead of all
/// committed after. Nothing of it exists before ``DurableStore/commit(_:)``. Confined to one thread.
///
/// Content (messages, table entries, queues) is refused with ``StorageError/diskFull`` or ``StorageError/backlog`` when
/// the store takes none at the moment; removals never are.
package final class StoreBatch {
    enum Operation {
        case message(target: Int32, frame: Int32, size: Int32)
        case remove(StoredQueue, Range<UInt64>, size: Int)
        case queue(StoredQueue, frame: Int, size: Int)
        case drop(StoredQueue, size: Int)
        case put(TableKey, frame: Int, size: Int)
        case delete(TableKey, size: Int)
        /// Changes nothing in the index.
        case control(size: Int)
    }

    struct Target {
        var queue: StoredQueue
        var position: UInt64
        var note: UInt32
    }

    /// More than producers gather by far: they commit before.
    private static let mostBytes = 1 << 30
    private static let maxGapsPerRecord = 8192

    let log = LogBatch()
    var operations: ContiguousArray<Operation> = []
    var targets: ContiguousArray<Target> = []
    private let admission: SegmentLog
    private var messageFrame = 0
    private var bodyCount = 0
    private var firstTarget = 0
    /// The last removals, which have no record yet since the next one may join them.
    private var removedFrom: StoredQueue?
    private var removed: Range<UInt64> = 0..<0

    init(admission: SegmentLog) { self.admission = admission }

    package var isEmpty: Bool { log.isEmpty && removedFrom == nil }
    /// Without the last run of removals.
    package var byteCount: Int { log.byteCount }

    /// - Returns: where the record begins.
    @inline(__always) @discardableResult
    private func begin(_ type: UInt8) -> Int {
        if removedFrom != nil { endRemovals() }
        return log.begin(type)
    }

    // MARK: Messages

    /// Begins a message: `body` appends its bytes. ``addTarget(_:note:)`` and ``endMessage()`` follow.
    /// - Parameter isLetIn: it is taken by a log that is full as well; not by one that has failed.
    package func beginMessage(isLetIn: Bool = false, _ body: (OutputBuffer) -> Void) throws(StorageError) {
        if !isLetIn || admission.admission.contains(.failed) { try admission.admit() }
        // Where a message begins has 32 bits.
        guard log.buffer.count < Self.mostBytes else { throw .backlog }
        try forceBeginMessage(body)
    }

    func forceBeginMessage(_ body: (OutputBuffer) -> Void) throws(StorageError) {
        messageFrame = begin(StoreRecord.message)
        let buffer = log.buffer
        buffer.reserve(StoreRecord.Message.prefixBytes)
        buffer.advance(StoreRecord.Message.prefixBytes)
        let start = buffer.count
        body(buffer)
        bodyCount = buffer.count - start
        guard bodyCount <= LogFormat.maximumPayload / 2 else {
            log.cancel()
            throw .tooLarge
        }
        buffer.pad()
        firstTarget = targets.count
    }

    /// The message goes to the end of this queue, too.
    /// - Parameter note: what the caller wants to know of this queue's copy before it reads it; kept in memory.
    /// - Returns: its position in the queue.
    @inline(__always) @discardableResult
    package func addTarget(_ queue: StoredQueue, note: UInt32) -> UInt64 {
        let position = queue.nextPosition
        queue.nextPosition += 1
        appendTarget(Target(queue: queue, position: position, note: note))
        return position
    }

    /// The same at a given position, which must be unused.
    package func addTarget(_ queue: StoredQueue, at position: UInt64, note: UInt32) {
        queue.skip(to: position + 1)
        appendTarget(Target(queue: queue, position: position, note: note))
    }

    @inline(__always)
    func appendTarget(_ target: Target) {
        targets.append(target)
        log.buffer.append(littleEndian: target.queue.id)
        log.buffer.append(littleEndian: target.position)
        log.buffer.append(littleEndian: target.note)
    }

    /// A message without a target is not stored.
    package func endMessage() {
        let count = targets.count - firstTarget
        guard count > 0 else { return log.cancel() }
        let prefix = messageFrame + LogFormat.frameBytes
        let buffer = log.buffer
        buffer.patch(prefix, UInt32(bodyCount))
        buffer.patch(prefix + 4, UInt32(count))
        var check: UInt32 = 0
        if count > 1 {
            let start = prefix + StoreRecord.Message.prefixBytes
            check = StoreRecord.Message.bodyCheck(Bytes(rebasing: buffer.bytes[start..<(start + bodyCount)]))
        }
        buffer.patch(prefix + 8, UInt64(check))
        let size = log.end()
        let readSize = count > 1 ? StoreRecord.Message.sharedReadSize(body: bodyCount) : size
        operations.append(
            .message(target: Int32(count), frame: Int32(messageFrame), size: Int32(readSize)))
    }

    /// One message for one queue.
    /// - Returns: its position.
    @discardableResult
    package func append(_ body: Bytes, to queue: StoredQueue, note: UInt32 = 0) throws(StorageError) -> UInt64 {
        try beginMessage { $0.append(body) }
        let position = addTarget(queue, note: note)
        endMessage()
        return position
    }

    /// The message is not wanted any more (acknowledged, expired, dropped). Never refused; positions that hold nothing
    /// are passed over.
    package func remove(_ position: UInt64, from queue: StoredQueue) { remove(position..<(position + 1), from: queue) }

    package func remove(_ positions: Range<UInt64>, from queue: StoredQueue) {
        guard !positions.isEmpty else { return }
        // Acknowledgements come in order: one record for a run of them.
        if removedFrom === queue, removed.upperBound == positions.lowerBound {
            removed = removed.lowerBound..<positions.upperBound
        } else {
            endRemovals()
            (removedFrom, removed) = (queue, positions)
        }
    }

    /// Writes down the run of removals, if there is one: before another record, and before the commit.
    func endRemovals() {
        guard let queue = removedFrom else { return }
        removedFrom = nil
        log.begin(StoreRecord.remove)
        log.buffer.append(littleEndian: queue.id)
        log.buffer.append(littleEndian: removed.lowerBound)
        log.buffer.append(littleEndian: removed.upperBound)
        operations.append(.remove(queue, removed, size: log.end()))
    }

    // MARK: Queues

    /// Makes a queue.
    /// - Parameters:
    ///   - id: not in use, and of no queue that was dropped in this store's life; see ``DurableStore/makeQueueID()``.
    ///   - metadata: as in ``setMetadata(_:of:)``.
    ///   - isLetIn: as in ``beginMessage(isLetIn:_:)``.
    /// - Returns: the handle, for use in this batch at once.
    package func makeQueue(
        id: UInt64, name: Bytes, metadata: Bytes, isLetIn: Bool = false
    ) throws(StorageError) -> StoredQueue {
        if !isLetIn || admission.admission.contains(.failed) { try admission.admit() }
        let queue = StoredQueue(id: id, name: Array(name))
        try setMetadata(metadata, of: queue)
        return queue
    }

    /// Replaces the queue's own record: opaque bytes, kept on disk, given back by ``DurableStore/metadata(of:)``.
    ///
    /// Not refused while the disk is full, so that a session can be brought up to date; not for content.
    package func setMetadata(_ metadata: Bytes, of queue: StoredQueue) throws(StorageError) {
        guard metadata.count + queue.name.count <= LogFormat.maximumPayload / 2 else { throw .tooLarge }
        let frame = begin(StoreRecord.queue)
        appendQueue(queue, metadata, next: queue.nextPosition)
        operations.append(.queue(queue, frame: frame, size: log.end()))
    }

    private func appendQueue(_ queue: StoredQueue, _ metadata: Bytes, next: UInt64) {
        log.buffer.append(littleEndian: queue.id)
        log.buffer.append(littleEndian: next)
        log.buffer.append(littleEndian: UInt32(queue.name.count))
        log.buffer.append(littleEndian: UInt32(metadata.count))
        log.buffer.append(queue.name)
        log.buffer.append(metadata)
    }

    /// Ends a queue with all that is in it. The handle is not to be used again.
    package func drop(_ queue: StoredQueue) {
        begin(StoreRecord.drop)
        log.buffer.append(littleEndian: queue.id)
        operations.append(.drop(queue, size: log.end()))
    }

    // MARK: Tables

    /// Sets a key's value, in a table of the caller's numbering.
    package func put(_ key: Bytes, _ value: Bytes, in table: UInt32) throws(StorageError) {
        try put(key, in: table) { $0.append(value) }
    }

    /// The same, with a value that `value` appends.
    package func put(_ key: Bytes, in table: UInt32, value: (OutputBuffer) -> Void) throws(StorageError) {
        try admission.admit()
        try forcePut(key, in: table, value: value)
    }

    /// Sets a small state of the caller's that takes the place of content that it removes. Not refused while the disk is
    /// full; not for content.
    package func putState(_ key: Bytes, in table: UInt32, value: (OutputBuffer) -> Void) throws(StorageError) {
        try forcePut(key, in: table, value: value)
    }

    func forcePut(_ key: Bytes, in table: UInt32, value: (OutputBuffer) -> Void) throws(StorageError) {
        let frame = begin(StoreRecord.put)
        appendKey(key, table)
        value(log.buffer)
        guard log.buffer.count - frame <= LogFormat.maximumPayload / 2 else {
            log.cancel()
            throw .tooLarge
        }
        operations.append(.put(TableKey(table: table, bytes: Array(key)), frame: frame, size: log.end()))
    }

    /// Removes a key. Never refused.
    package func delete(_ key: Bytes, in table: UInt32) {
        begin(StoreRecord.delete)
        appendKey(key, table)
        operations.append(.delete(TableKey(table: table, bytes: Array(key)), size: log.end()))
    }

    private func appendKey(_ key: Bytes, _ table: UInt32) {
        log.buffer.append(littleEndian: table)
        log.buffer.append(littleEndian: UInt32(key.count))
        log.buffer.append(key)
    }

    // MARK: For compaction

    /// A record that stands for a queue's removals so far, with a bounded number of the gaps from `start` on. Under the
    /// store's lock.
    /// - Returns: its size, and where the next record has to start; nil if it has the last gap.
    func appendRemovedState(of queue: StoredQueue, from start: UInt64) -> (size: Int, next: UInt64?) {
        let end = queue.committed
        let first = queue.entries.first ?? end
        begin(StoreRecord.removedState)
        log.buffer.append(littleEndian: queue.id)
        log.buffer.append(littleEndian: end)
        log.buffer.append(littleEndian: first)
        var position = max(start, first)
        for _ in 0..<Self.maxGapsPerRecord {
            guard position < end, let gap = queue.entries.firstVacant(in: position..<end) else {
                return (log.end(), nil)
            }
            position = queue.entries.first(from: gap) ?? end
            log.buffer.append(littleEndian: gap)
            log.buffer.append(littleEndian: position)
        }
        return (log.end(), position)
    }

    func appendDrop(of id: UInt64) -> Int {
        begin(StoreRecord.drop)
        log.buffer.append(littleEndian: id)
        return log.end()
    }

    func appendQueueCopy(_ queue: StoredQueue, metadata: Bytes) -> (frame: Int, size: Int) {
        let frame = begin(StoreRecord.queue)
        appendQueue(queue, metadata, next: queue.committed)
        return (frame, log.end())
    }

    /// Forgets what was not committed; positions given to messages in it stay unused.
    package func discard() {
        log.buffer.removeAll()
        log.records = 0
        clear()
    }

    func clear() {
        operations.removeAll(keepingCapacity: true)
        targets.removeAll(keepingCapacity: true)
        removedFrom = nil
    }
}
