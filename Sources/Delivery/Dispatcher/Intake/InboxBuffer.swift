import Buffers
import DequeModule
import RowQueue

/// The rows that shards have handed over and the worker has not taken, within `buffer.max_bytes` and the queue's share. A ``SinkInbox`` guards it.
struct InboxBuffer {
    /// While the worker hangs in a write, the outcomes beyond these are not recorded.
    private static let maxOutcomes = 100_000
    /// Without `max_bytes`, the buffer is full when a worker that hangs has left so many bytes here, in memory.
    private static let maxUntakenBytes = 256 << 20

    var settings: WorkerSettings
    var share = QueueShare()
    var uses = UseCounters()
    private(set) var chunks = Deque<RowChunk>()
    /// Of ``chunks``, like the next.
    private(set) var bytes = 0
    private(set) var rows = 0
    /// Of the rows that the worker has.
    var takenBytes = 0
    /// The replicated rows of all senders take these bytes. It is set if there are several, and the buffer drops no rows.
    var queueBytes = 0
    /// False between two leases, when stored rows are missing from these counts.
    private(set) var hasAllRows = true
    /// The worker had found all stored rows of its lease when it last added its counts to ``uses``.
    var isCaughtUp = false
    /// Bytes that the worker is to drop.
    var pendingDrop = 0
    /// Of the rows that have ended here. The worker takes what it has collected.
    var exit = RowExit(maxOutcomes: InboxBuffer.maxOutcomes)
    /// The buffer has been full since this time, so publishers are refused or wait. It is 0 otherwise, or if rows are dropped.
    private(set) var congestedSince: Int64 = 0
    private var exceedsMaxBytes = false
    /// The rows have outgrown the share since the budget was measured.
    private var outgrowsShare = false
    /// See ``LeaseScanner/localEnds()``. Nil while the worker has no lease for local rows, which then stay in their log.
    var scannedEnds: [Int: UInt64]?
    /// The worker has ended.
    private(set) var isClosed = false
    private var spare: [RowChunk] = []

    init(_ settings: WorkerSettings) { self.settings = settings }

    var heldBytes: Int { bytes + takenBytes - pendingDrop }
    /// The size at which `drop_oldest` and `drop_newest` drop rows.
    var dropLimit: Int { min(settings.maxBytes, share.bytes) }
    /// The appenders drop expendable rows meanwhile.
    var isOverfull: Bool { congestedSince != 0 && (heldBytes / 2 >= settings.maxBytes || bytes / 2 > maxUntaken) }
    private var maxUntaken: Int { settings.maxBytes == WorkerSettings.unlimitedBytes ? Self.maxUntakenBytes : 1 << 60 }

    // MARK: Arrivals

    /// Takes the rows of an appender's chunk.
    /// - Returns: an empty chunk for the appender, and whether none of its rows was dropped.
    mutating func add(_ chunk: RowChunk, now: Int64) -> (empty: RowChunk, isAccepted: Bool) {
        var room = Int.max
        let (maxBytes, held) = (min(dropLimit, heldBytes - bytes + maxUntaken), heldBytes)
        if settings.onFull == .dropNewest { room = maxBytes - held }
        var count = 0
        var scanned: (stream: Int, end: UInt64) = (0, 0)
        chunk.filter { frame in
            let place = frame.place
            if place.isStored, place.stream != scanned.stream {
                scanned = (place.stream, scannedEnds.map { $0[place.stream] ?? 0 } ?? .max)
            }
            guard !place.isStored || place.position >= scanned.end else {
                uses[frame.use].transferred += 1
                return false
            }
            receive(frame)
            // After one is dropped, all that follow it are, so that the order has no gaps.
            room -= frame.length
            guard room >= 0, !isClosed else {
                drop(frame, by: isClosed ? .stopped : .queueFull)
                return false
            }
            count += 1
            return true
        }
        let excess = held + chunk.buffer.count - maxBytes
        if excess > 0, settings.onFull == .dropOldest, count > 0 { makeRoom(excess) }
        let empty = count > 0 ? store(chunk, rows: count, now: now) : chunk
        updateCongestion(now)
        empty.hasUnrendered = false
        return (empty, room >= 0 && !isClosed)
    }

    /// Counts rows that an appender has dropped before they were stored.
    mutating func drop(overflow frames: OutputBuffer) {
        frames.forEachFrame { frame in
            receive(frame)
            drop(frame, by: .queueFull)
        }
    }

    private mutating func receive(_ frame: RowFrame) {
        uses[frame.use].received += 1
        uses[frame.use].queuing += 1
        uses[frame.use].queuingBytes += frame.length
        if !frame.place.isStored { uses[frame.use].inMemory += 1 }
    }

    private mutating func drop(_ frame: RowFrame, by policy: DropPolicy) {
        let receipt = exit.drop(frame, by: policy)
        uses[frame.use].count(receipt)
    }

    /// Counts rows that could not be rendered, and whose events the action's `on_error` has taken.
    mutating func endInErrorAction(_ count: Int, use: Int) {
        uses[use].received += count
        uses[use].queuing += count
        let receipt = exit.endInErrorAction(count)
        uses[use].count(receipt)
    }

    /// Counts rows that were found damaged on their way to the shared log.
    mutating func endDamaged(_ count: Int) {
        let use = uses.index(of: .unknown)
        uses[use].adopt(count, bytes: 0)
        let receipt = exit.endDamaged(count)
        uses[use].count(receipt)
    }

    /// Counts rows that an operator has removed from a log.
    mutating func endDiscarded(_ count: Int, use: Int) {
        uses[use].adopt(count, bytes: 0)
        let receipt = exit.endDiscarded(count)
        uses[use].count(receipt)
    }

    /// Drops the rows that are only in memory, while the worker has no lease.
    /// - Returns: their number.
    mutating func discardUnstored() -> Int {
        let known = uses.total.droppedDiscarded
        removeRows(droppingUnstoredBy: .discarded)
        return uses.total.droppedDiscarded - known
    }

    /// The worker drops its rows, which are older. If it does not come round, as during a write that hangs, these go.
    private mutating func makeRoom(_ excess: Int) {
        var left = excess
        if bytes < max(min(dropLimit / 8, 128 << 20), 4 * RowChunk.size) {
            let share = min(left, max(0, takenBytes - pendingDrop))
            pendingDrop += share
            left -= share
        }
        while left > 0, let chunk = chunks.first, let frame = chunk.first {
            drop(frame, by: .queueFull)
            left -= frame.length
            bytes -= frame.length
            rows -= 1
            chunk.removeFirst()
            if chunk.buffer.isEmpty { recycle(chunks.removeFirst()) }
        }
        pendingDrop += max(0, left)
    }

    /// Small hand-overs are packed, so that they take no more memory than their rows. Those of a chunk count as equally old.
    private mutating func store(_ chunk: RowChunk, rows count: Int, now: Int64) -> RowChunk {
        bytes += chunk.buffer.count
        rows += count
        if let last = chunks.last, last.buffer.count + chunk.buffer.count <= RowChunk.size,
            last.format === chunk.format,
            last.times.isEmpty, now - last.queuedAt <= settings.maxAge.map({ $0.nanoseconds / 16 }) ?? .max
        {
            last.buffer.append(chunk.buffer.bytes)
            if chunk.hasUnrendered { last.hasUnrendered = true }
            chunk.buffer.removeAll()
            return chunk
        }
        let empty = spare.popLast() ?? RowChunk()
        empty.format = chunk.format
        chunk.queuedAt = now
        chunks.append(chunk)
        return empty
    }

    mutating func recycle(_ chunk: RowChunk) {
        chunk.reset()
        if spare.count < 32, (RowChunk.size...4 * RowChunk.size).contains(chunk.buffer.capacity) { spare.append(chunk) }
    }

    /// Publishers go on once a fifth is free.
    mutating func updateCongestion(_ now: Int64) {
        if hasAllRows, max(bytes + takenBytes, queueBytes) < settings.maxBytes / 5 * 4 {
            exceedsMaxBytes = false
        } else if max(heldBytes, queueBytes) > settings.maxBytes {
            exceedsMaxBytes = true
        }
        outgrowsShare = max(heldBytes, queueBytes) > share.diskBytes - (outgrowsShare ? share.diskBytes / 32 : 0)
        if settings.onFull.drops || isClosed
            || !exceedsMaxBytes && !outgrowsShare && !share.isReached && bytes <= maxUntaken
        {
            congestedSince = 0
        } else if congestedSince == 0 {
            congestedSince = now
        }
    }

    // MARK: The worker's side

    /// Moves the chunks to the end of `taken`, except those of one format.
    /// - Returns: their rows and bytes.
    mutating func take(except format: RowFormat?, into taken: inout Deque<RowChunk>) -> (rows: Int, bytes: Int) {
        let known = (rows, bytes)
        assert(taken.isEmpty, "The worker has used the last round's chunks.")
        swap(&taken, &chunks)
        rows = 0
        bytes = 0
        if let format {
            prepend(taken.filter { $0.format === format })
            taken.removeAll { $0.format === format }
        }
        takenBytes += known.1 - bytes
        return (known.0 - rows, known.1 - bytes)
    }

    /// ``endUnsent(_:)`` is to follow.
    mutating func takeFirst() -> RowChunk? {
        guard let chunk = chunks.popFirst() else { return nil }
        bytes -= chunk.buffer.count
        chunk.buffer.forEachFrame { _ in rows -= 1 }
        return chunk
    }

    /// Ends rows that were in memory only. Those that have a place have been stored since.
    mutating func endUnsent(_ chunk: RowChunk) {
        chunk.buffer.forEachFrame { frame in
            guard frame.place.isStored else { return drop(frame, by: .stopped) }
            uses[frame.use].withdraw(1, bytes: frame.length, isStored: false)
        }
    }

    /// Puts counted rows in front of all others.
    mutating func prepend(_ older: some BidirectionalCollection<RowChunk>) {
        for chunk in older.reversed() {
            chunks.prepend(chunk)
            bytes += chunk.buffer.count
            chunk.buffer.forEachFrame { _ in rows += 1 }
        }
    }

    /// The worker has found all rows that were stored when its lease began.
    mutating func endCatchUp(takenBytes: Int) {
        self.takenBytes = takenBytes
        hasAllRows = true
    }

    /// Leaves the stored rows to their log, now and until the next lease.
    mutating func withdrawStored() {
        hasAllRows = false
        guard scannedEnds.take() != nil else { return }
        removeRows(droppingUnstoredBy: nil)
    }

    /// The worker ends. The rows in memory are dropped, and so are those that come later.
    mutating func close() {
        isClosed = true
        scannedEnds = nil
        removeRows(droppingUnstoredBy: .stopped)
    }

    private mutating func removeRows(droppingUnstoredBy policy: DropPolicy?) {
        let all = exchange(&chunks, with: [])
        rows = 0
        bytes = 0
        for chunk in all {
            chunk.filter { frame in
                if frame.place.isStored {
                    uses[frame.use].withdraw(1, bytes: frame.length)
                } else if let policy {
                    drop(frame, by: policy)
                }
                return !frame.place.isStored && policy == nil
            }
        }
        prepend(all.filter { !$0.buffer.isEmpty })
    }
}
