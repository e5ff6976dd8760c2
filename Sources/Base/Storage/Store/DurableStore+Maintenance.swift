import Buffers
import Glibc

/// The maintenance thread: deletes and rewrites segments, saves the index.
extension DurableStore {
    func maintain() {
        while let errand = nextErrand() {
            switch errand {
            case .compact(let segment, let isOldest): if !compact(segment, isOldest: isOldest) { pause(1000) }
            case .snapshot: saveSnapshot()
            }
        }
        if log.admission.isDisjoint(with: [.failed]) { saveSnapshot() }
    }

    private enum Errand {
        case compact(Segment, isOldest: Bool)
        case snapshot
    }

    private func nextErrand() -> Errand? {
        lock.withLock {
            while !isStopping {
                if log.admission.contains(.failed) {
                    lock.wait(milliseconds: 1000)
                    continue
                }
                if options.snapshotEveryBytes > 0, sealedSinceSnapshot >= snapshotInterval {
                    return .snapshot
                }
                let isDiskFull = log.admission.contains(.diskFull)
                if index.isCompactionDue || isDiskFull {
                    // Dead records may take the room that the queues' budget leaves, but only half of it.
                    let isShort = isDiskFull || index.deadBytes > freeSpace / 2
                    if let (segment, isOldest) = index.nextVictim(
                        segmentBytes: options.log.segmentBytes, room: isDiskFull ? freeSpace : nil, isShort: isShort,
                        below: isDiskFull ? .max : min(isShort ? .max : victimBound, condensationBound))
                    {
                        return .compact(segment, isOldest: isOldest)
                    }
                    index.isCompactionDue = false
                }
                // Nobody says when the disk is full.
                lock.wait(milliseconds: isDiskFull ? 500 : 2000)
            }
            return nil
        }
    }

    private var freeSpace: Int { max(0, files.freeBytes(options.log.directory)) }

    /// It grows with the index, or the work for snapshots would grow with the square of a backlog. Under the lock.
    private var snapshotInterval: Int { max(options.snapshotEveryBytes, snapshotBytes) }

    /// Segments that the snapshot needs are left alone until the next one, when the log is so large that a start would
    /// miss it; not on a full disk, where no next one comes. Under the lock.
    private var victimBound: UInt32 {
        guard snapshotSegment > 0, options.snapshotEveryBytes > 0 else { return .max }
        let size = index.segments.reduce(0) { $0 + ($1?.sealedSize ?? 0) }
        return size / 2 > snapshotInterval ? snapshotSegment : .max
    }

    /// Segments that are full of condensed removals look empty, and compacting them writes the same again. So they are left
    /// alone until the WAL has grown by several times their size. Under the lock.
    private var condensationBound: UInt32 {
        guard let (first, bytes) = largeCondensation else { return .max }
        let size = index.segments.reduce(0) { $0 + ($1?.number ?? 0 >= first ? $1?.sealedSize ?? 0 : 0) }
        if size > 4 * bytes { largeCondensation = nil }
        return size > 4 * bytes ? .max : first
    }

    /// Waits, or until the store is to be closed.
    func pause(_ milliseconds: Int) {
        let due = MonotonicClock.milliseconds + Int64(milliseconds)
        lock.withLock {
            while !isStopping, MonotonicClock.milliseconds < due {
                lock.wait(milliseconds: max(1, due - MonotonicClock.milliseconds))
            }
        }
    }

    /// What was committed so far is on the disk then. Not waited for when the store is closed on a full disk.
    func syncAll() throws(StorageError) {
        try log.sync(through: log.committed) { isStopping && log.admission.contains(.diskFull) }
    }

    /// Whether the index finds room besides what is kept for removals. Updates ``snapshotBytes``.
    private func hasRoomForSnapshot() -> Bool {
        let size = lock.withLock { () -> Int in
            let queues = index.queues.values.reduce(0) { $0 + 64 + $1.entries.count * 24 }
            let tables = index.tables.reduce(0) { $0 + $1.count * 128 }
            snapshotBytes = queues + tables
            return snapshotBytes
        }
        return files.freeBytes(options.log.directory) - size > 2 * options.log.reserveBytes
    }

    /// Saves the index. What it shows must be on the disk before it is.
    func saveSnapshot() {
        defer { lock.withLock { sealedSinceSnapshot = 0 } }
        guard hasRoomForSnapshot() else { return }
        do throws(StorageError) {
            var writer = try SnapshotWriter(directory: options.log.directory, files: files)
            defer { writer.close() }
            let segment = try write(&writer)
            try syncAll()
            try writer.finish(directory: options.log.directory)
            lock.withLock {
                snapshotSegment = segment
                index.isCompactionDue = true
            }
        } catch {
            // The log has everything; a start takes longer, that is all. A disk without room says so by itself.
            _ = files.remove(options.log.directory + "/" + Snapshot.temporaryName)
        }
    }

    /// - Returns: the segment at which reading begins.
    private func write(_ writer: inout SnapshotWriter) throws(StorageError) -> UInt32 {
        let (queues, start) = lock.withLock { () -> ([StoredQueue], UInt32) in
            let end = log.end
            writer.header(end, highestQueueID: index.highestQueueID)
            for case let segment? in index.segments { writer.segment(segment) }
            return (Array(index.queues.values), end.location.segment)
        }
        for first in stride(from: 0, to: queues.count, by: 256) {
            let copies = lock.withLock { queues[first...].prefix(256).compactMap(SnapshotWriter.QueueCopy.init) }
            for copy in copies { try writer.queue(copy) }
        }
        for partition in 0..<StoreIndex.partitions {
            let entries = lock.withLock { index.tables[partition] }
            for (key, entry) in entries { try writer.entry(key, entry) }
        }
        return start
    }
}

extension StoreIndex {
    /// See ``StoreUsage/deadBytes``.
    var deadBytes: Int { segments.reduce(0) { $0 + max(0, ($1?.sealedSize ?? 0) - ($1?.live ?? 0)) } }

    /// The segment that is best given up or rewritten now.
    ///
    /// Only the oldest segment can go without a trace: what stands in it about removals concerns itself alone. Of any
    /// other, the removals are condensed into newer records as long as older segments have what they remove.
    ///
    /// - Parameters:
    ///   - room: bytes that are free on a disk that is full; nil on any other.
    ///   - isShort: the disk needs the room of any segment that has a quarter to free.
    ///   - bound: segments of this number and above are not looked at.
    func nextVictim(segmentBytes: Int, room: Int?, isShort: Bool, below bound: UInt32) -> (
        segment: Segment, isOldest: Bool
    )? {
        let share = room == nil ? 4 : 8
        var oldest: Segment?
        var total = 0
        var needed = 0
        var best: Segment?
        for case let segment? in segments {
            if oldest == nil { oldest = segment }
            guard segment.sealedSize > 0, segment.number < bound else { continue }
            total += segment.sealedSize
            needed += segment.live
            if segment === oldest {
                let isSparse = !segment.isDamaged && segment.live * share < segment.sealedSize
                if segment.live == 0 || isSparse && fits(segment, room) { return (segment, true) }
            } else if !segment.isDamaged, (segment.live + condensed(segment)) * share < segment.sealedSize,
                fits(segment, room)
            {
                return (segment, false)
            }
            if !segment.isDamaged, segment.live * 4 < segment.sealedSize * 3,
                best.map({ $0.live > segment.live }) ?? true
            {
                best = segment
            }
        }
        guard let best else { return nil }
        if room != nil { return fits(best, room) ? (best, best === oldest) : nil }
        // Removals alone may hold much more than what is needed: then the log is rewritten from the oldest on.
        return isShort || total > 2 * needed + 8 * segmentBytes ? (best, best === oldest) : nil
    }

    /// Whether a disk that is full has room for what is needed of a segment: it is written once more before the rest is given up. Copies that
    /// can't be written are in nobody's reach: who wants to read them waits.
    private func fits(_ segment: Segment, _ room: Int?) -> Bool {
        room.map { (segment.live + condensed(segment)) * 5 / 4 < $0 } ?? true
    }

    /// A guess at what is left of a segment's removals: one record for a queue at most, or what there is.
    private func condensed(_ segment: Segment) -> Int { min(segment.control, segment.sealedSize / 2) / 4 }
}
