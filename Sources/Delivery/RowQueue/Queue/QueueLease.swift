import Synchronization

/// Delivers a queue's rows while it has its lease. Any thread may call it.
package protocol QueueReader: AnyObject, Sendable {
    /// What alarms call it.
    var sinkID: String { get }
    /// False while its action is disabled or cannot run, and once it is removed and has stopped sending.
    var isSending: Bool { get }
    /// Whether its buffer is on disk.
    var isStored: Bool { get }
    /// The action's `buffer.max_bytes`.
    var maxBytes: Int { get }
    /// Whether the queue is full, and its `on_full` is `refuse`.
    var refusesMessages: Bool { get }
    var senderPolicy: SenderPolicy { get }
    var health: QueueHealth { get }

    /// On the queues' thread, like the next.
    /// - Returns: false if it is not ready. It calls ``ActionQueue/noteChange()`` when it is.
    func accept(_ lease: QueueLease) -> Bool
    /// Scans and reads a bounded share. It is also called for a lease that is revoked and not yet released.
    /// - Returns: milliseconds after which to be called again; nil to wait for a request or for new rows.
    func pump() -> Int64?
    /// The budget was measured again.
    func follow(_ share: QueueShare)
    /// Its lease was revoked, or its queue was paused or resumed.
    func wake()
}

/// The right to send a queue's stored rows, from the local log, the shared one, both or none. A change of the rules, of the
/// sender or of the cluster ends it, and the next lease begins with all rows that have no outcome. [ADR-0037]
///
/// `@unchecked Sendable`: ``scanner`` belongs to the queues' thread; the rest is immutable or atomic.
package final class QueueLease: @unchecked Sendable {
    struct Sources: Equatable {
        struct Shared: Equatable {
            let key: UInt64
            /// For each partition, the epoch of its lease; nil if this node does not hold it.
            let epochs: [UInt64?]
            let opening: Int
            let releasedOrigin: UInt64
        }

        var hasLocal = false
        var shared: Shared?
    }

    let sources: Sources
    /// The shared rows that are the holder's.
    package let slots: SlotSet
    /// For the queues' thread.
    package let scanner: LeaseScanner
    private let queue: ActionQueue
    private let revoked = Atomic(false)
    private let handedOver = Atomic(false)
    /// In monotonic milliseconds.
    private let expiry = Atomic(Int64.max)
    private let released = Atomic(false)

    init(_ sources: Sources, of queue: ActionQueue) {
        self.sources = sources
        self.queue = queue
        let epochs = sources.shared?.epochs ?? [0]
        assert(epochs.contains { $0 != nil }, "A lease of the shared rows has at least one partition.")
        slots = SlotSet(partitions: epochs.indices.filter { epochs[$0] != nil }, of: epochs.count)
        scanner = LeaseScanner(sources, slots, of: queue)
    }

    /// Whether the rows that the shards store locally are the holder's.
    package var hasLocal: Bool { sources.hasLocal }

    package var hasShared: Bool { sources.shared != nil }

    /// The holder is to start no more requests, and to release it.
    package var isRevoked: Bool { revoked.load(ordering: .acquiring) }

    /// The node has not reported for so long, as when it was frozen, that another core may have its rows. The holder is to
    /// start no request until the lease is renewed.
    package var isExpired: Bool {
        let end = expiry.load(ordering: .acquiring)
        return end != .max && queue.logs.runtime.now > end
    }

    /// - Parameter end: in monotonic milliseconds.
    func renew(until end: Int64) {
        let wasExpired = isExpired
        expiry.store(end, ordering: .releasing)
        if wasExpired { queue.reader?.wake() }
    }

    var isReleased: Bool { released.load(ordering: .acquiring) }

    /// The holder may call it too, to begin again with all rows that its logs have.
    package func revoke() { if !revoked.exchange(true, ordering: .acquiringAndReleasing) { queue.reader?.wake() } }

    /// Whether it ends in a planned move, so that no other core has begun to send its rows.
    package internal(set) var isHandedOver: Bool {
        get { handedOver.load(ordering: .acquiring) && !isExpired }
        set { handedOver.store(newValue, ordering: .releasing) }
    }

    /// After the holder's last ``settle(_:letters:)``.
    package func release() {
        released.store(true, ordering: .releasing)
        queue.noteChange()
    }

    /// Removes rows that have their final outcome. If a log fails to, they are sent again.
    /// - Parameter letters: the dead letters of replicated rows among them, which are stored with the removal.
    package func settle(_ rows: SettledRows, letters: [DeadLetter] = []) {
        let streams = queue.indexedStreams
        for isShared in [false, true] where isShared ? sources.shared != nil : sources.hasLocal {
            let batch = RowLogBatch()
            if isShared { for letter in letters { letter.append(to: batch) } }
            for range in rows.ranges {
                let first = RowPlace(rawValue: range.lowerBound)
                guard first.isShared == isShared else { continue }
                batch.remove(first.position..<first.position + UInt64(range.count), from: streams[first.stream - 1].id)
            }
            for key in rows.batchKeys where SavedBatches.isShared(key: key) == isShared { batch.delete(key) }
            queue.logs.log(isShared: isShared).submit(batch)
        }
    }

    /// Records which rows a batch has.
    /// - Parameter places: all in one log.
    /// - Returns: the key for ``SettledRows/batchKeys``.
    package func save(batch places: [RowPlace], completion: @escaping RowLog.Completion) -> [UInt8] {
        assert(places.allSatisfy { $0.isStored && $0.isShared == places[0].isShared }, "A batch is of one log.")
        let streams = queue.indexedStreams
        let rows = places.map { SavedBatches.Row(stream: streams[$0.stream - 1].id, position: $0.position) }
        return SavedBatches.save(rows, in: queue.logs.log(isShared: places[0].isShared), completion: completion)
    }

    /// What a dead letter of that row calls its queue.
    package func key(for place: RowPlace) -> UInt64 {
        sources.shared.flatMap { place.isShared ? $0.key : nil } ?? queue.binding.entry.key
    }
}
