import Storage

/// The leader's housekeeping in the shared log: it finds queues for unknown streams, shortens the control queue, drops unused
/// streams, and imports the pauses that version 0.2 stored. Confined to the queues' thread; one for each period of leading.
struct SharedLogKeeper {
    /// Milliseconds for which the manifest that names a stream may still come.
    private static let adoptionDelay: Int64 = 2000
    private static let sweepInterval: Int64 = 60_000
    private static let checkpointAfter = (records: 256, bytes: 4 << 20)

    private let log: SharedRowLog
    private var adoptionTimes: [UInt64: Int64] = [:]
    /// Where the queue of pause signals ended at the last import.
    private var importedSignals: UInt64?
    private var checkpointPosition: UInt64 = 0
    private var nextSweep: Int64
    /// By id, where the empty streams ended at the last sweep.
    private var sweptEnds: [UInt64: UInt64] = [:]

    init(_ log: SharedRowLog, now: Int64) {
        self.log = log
        nextSweep = now + Self.sweepInterval
    }

    var awaitsAdoption: Bool { !adoptionTimes.isEmpty }

    /// - Parameter shared: its catalog has this node's rules.
    mutating func step(_ shared: SharedQueues, now: Int64, wall: Int64) {
        let batch = RowLogBatch()
        adopt(shared, batch, now: now, wall: wall)
        importPauses(shared, batch)
        checkpoint(shared, batch)
        if now >= nextSweep {
            nextSweep = now + Self.sweepInterval
            sweep(shared, batch)
        }
        log.submit(batch)
    }

    private mutating func adopt(_ shared: SharedQueues, _ batch: RowLogBatch, now: Int64, wall: Int64) {
        let known = exchange(&adoptionTimes, with: [:])
        for (stream, isInitial) in shared.unknown where [stream].size(in: log).rows > 0 {
            let due = known[stream.id] ?? (isInitial ? now : now + Self.adoptionDelay)
            adoptionTimes[stream.id] = due
            guard now >= due, let owner = owner(of: stream) else { continue }
            adoptionTimes[stream.id] = now + Self.adoptionDelay
            ControlRecord.adopt(stream.name, owner: owner, time: wall).append(to: batch)
        }
    }

    /// A released stream's metadata has a time, NUL, and the name of the action that has taken its rows over.
    /// - Returns: nil if it cannot be read at present; the store reports that.
    private func owner(of stream: RowStream) -> StreamName? {
        guard stream.name.isReleased else { return stream.name }
        let metadata = log.store.withStore { store in store.queue(stream.id).flatMap { try? store.metadata(of: $0) } }
        guard case let metadata?? = metadata else { return nil }
        return StreamName(metadata.drop { $0 != 0 }.dropFirst()) ?? stream.name
    }

    /// Version 0.2 stored a pause as a key of the table. It moves into the catalog, unless version 0.3 has marked it as
    /// moved: the key names an id, which an edit may have given to another action since.
    private mutating func importPauses(_ shared: SharedQueues, _ batch: RowLogBatch) {
        guard let signal = log.queueID(named: ReservedQueue.pauseSignal), case let end = shared.ends[signal] ?? 0,
            importedSignals != end, let paused = ids(ReleasedKey.pause), let followed = ids(ReleasedKey.followedPause)
        else { return }
        importedSignals = end
        for entry in shared.catalog.entries where entry.removedAt == nil {
            let isPaused = paused.contains(entry.action.id)
            guard isPaused != followed.contains(entry.action.id) else { continue }
            ControlRecord.pause(entry.action.stream(in: shared.catalog.clusterID), isPaused).append(to: batch)
        }
        for id in paused.union(followed).sorted() {
            for prefix in [ReleasedKey.pause, ReleasedKey.followedPause] { batch.delete(prefix + id.utf8) }
        }
        if log.withQueue(named: ReservedQueue.pauseSignal, { $0.size(of: $1).messages }) ?? 0 > 0 {
            batch.remove(0..<end, from: signal)
        }
    }

    /// - Returns: nil if the table cannot be read at present; the store reports that.
    private func ids(_ prefix: [UInt8]) -> Set<String>? {
        var ids: Set<String> = []
        let isRead: Void?? = log.store.withStore { store in
            try? store.forEach(inTable: RowCommand.table) { key, _ in
                if key.starts(with: prefix) { ids.insert(String(decoding: key.dropFirst(prefix.count), as: UTF8.self)) }
            }
        }
        if case .some(.some) = isRead { return ids } else { return nil }
    }

    private mutating func checkpoint(_ shared: SharedQueues, _ batch: RowLogBatch) {
        let position = shared.control.next
        let state = log.withQueue(named: ReservedQueue.control) {
            (id: $1.id, size: $0.size(of: $1), first: $0.firstPosition(of: $1))
        }
        guard let state, state.first ?? 0 >= checkpointPosition, state.size.messages > 8,
            state.size.messages >= Self.checkpointAfter.records || state.size.bytes >= Self.checkpointAfter.bytes
        else { return }
        checkpointPosition = position
        var catalog = shared.catalog
        let existing = Set(shared.streams.values.map(\.name))
        catalog.prune(hasRows: { shared.contents.streams[$0.key] != nil }, exists: existing.contains)
        ControlRecord.checkpoint(position: position, catalog).append(to: batch)
        batch.remove(0..<position, from: state.id)
    }

    /// A node that is late may append to a stream at any time, so a drop names the end that it expects.
    private mutating func sweep(_ shared: SharedQueues, _ batch: RowLogBatch) {
        SavedBatches.removeObsolete(from: log)
        let catalog = shared.catalog
        let current = Set(
            catalog.entries.filter { $0.removedAt == nil }.map { $0.action.stream(in: catalog.clusterID) })
        let known = exchange(&sweptEnds, with: [:])
        for stream in shared.streams.values.sorted(by: { $0.id < $1.id }) where !current.contains(stream.name) {
            // The size is read after the end was, so it is no less than at that end.
            guard let end = shared.ends[stream.id], log.store.withStore({ _ in [stream].size(in: log).rows }) == 0
            else { continue }
            if known[stream.id] == end { batch.drop(stream.id, ifItEndsAt: end) } else { sweptEnds[stream.id] = end }
        }
    }
}
