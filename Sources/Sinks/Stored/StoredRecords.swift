internal import Buffers
internal import Storage

/// A worker's hands on what its sink has on disk. Confined to the worker's thread.
final class StoredRecords {
    private let records: RecordStore
    private let inbox: SinkInbox
    /// Whether records without a path need one.
    private let needsTarget: Bool
    private var removals: StoreBatch?
    private var reader: StoreReader?
    /// By source and note: the use's number in the inbox.
    private var uses: [Int: [UInt32]] = [:]

    init(_ records: RecordStore, inbox: SinkInbox, needsTarget: Bool) {
        self.records = records
        self.inbox = inbox
        self.needsTarget = needsTarget
    }

    /// They have their final outcome.
    func remove(_ places: StoredRanges) {
        guard !places.isEmpty else { return }
        records.withStore { store in
            let batch = removals ?? store.makeBatch()
            removals = batch
            for range in places.ranges { batch.remove(range.positions, from: records.source(range.source).queue) }
            for key in places.batchKeys { SavedBatches.delete(key, in: batch) }
            do throws(StorageError) { try store.commit(batch) } catch {
                // The disk has failed, and the store has said so: what is not removed comes once more after the next start.
            }
        }
    }

    /// Records which rows the batch has, unless some are in memory only.
    func save(_ batch: SinkBatch) {
        var queues: [Int: UInt64] = [:]
        var rows: [SavedBatches.Row] = []
        for item in batch.items {
            let place = item.record.header.place
            guard place.isStored else { return }
            let queue = queues[place.source] ?? records.source(place.source).queue.id
            queues[place.source] = queue
            rows.append(SavedBatches.Row(queue: queue, position: place.position))
        }
        batch.savedKey = records.withStore { SavedBatches.save(rows, in: $0) } ?? nil
    }

    // MARK: Reading back

    /// What an earlier life of the node has left for the sink, in order: a client's records may be of several shards. Reads nothing of it yet.
    func takeLeftovers(of sink: String) -> [RecordOverflow.Run] {
        let numbers = records.takeLeftovers(of: sink)
        inbox.own(sources: numbers)
        var queues = numbers.map { Leftover(number: $0, uses: uses(of: $0), list(of: $0)) }
        let queueIDs = Dictionary(numbers.map { ($0, records.source($0).queue.id) }) { first, _ in first }
        let batches = records.takeSavedBatches(in: Set(queueIDs.values))
        let batchRows = Set(batches.lazy.flatMap(\.rows))
        var found: [SavedBatches.Row: Leftover.Record] = [:]
        var runs: [RecordOverflow.Run] = []
        var run = RecordOverflow.Run(enqueuedAt: nil)
        while let first = queues.indices.min(by: { queues[$0].time < queues[$1].time }), queues[first].time < .max {
            let (place, use, bytes) = queues[first].take()
            if !batches.isEmpty, let queue = queueIDs[place.source] {
                let row = SavedBatches.Row(queue: queue, position: place.position)
                if batchRows.contains(row) {
                    found[row] = (place, use, bytes)
                    continue
                }
            }
            run.places.append(place)
            run.count(use, bytes: bytes)
            if run.places.count == Self.leftoverRun {
                runs.append(run)
                run = RecordOverflow.Run(enqueuedAt: nil)
            }
        }
        // Rows that were in flight precede all others of their order keys.
        return self.runs(of: batches, &found) + runs + (run.places.isEmpty ? [] : [run])
    }

    /// One run for each batch that still has rows. The other batches are deleted.
    private func runs(
        of batches: [SavedBatches.Entry], _ found: inout [SavedBatches.Row: Leftover.Record]
    ) -> [RecordOverflow.Run] {
        var empty = StoredRanges()
        defer { remove(empty) }
        return batches.compactMap { batch in
            var run = RecordOverflow.Run(enqueuedAt: nil)
            run.batchKey = batch.key
            for (place, use, bytes) in batch.rows.compactMap({ found.removeValue(forKey: $0) }) {
                run.places.append(place)
                run.count(use, bytes: bytes)
            }
            if run.places.isEmpty { empty.batchKeys.append(batch.key) }
            return run.places.isEmpty ? nil : run
        }
    }

    /// A queue's records, oldest first.
    private func list(of number: Int) -> (entries: [Leftover.Entry], bytes: Int) {
        records.withStore { store in
            let queue = records.source(number).queue
            let size = store.size(of: queue)
            var entries: [Leftover.Entry] = []
            var next: UInt64? = 0
            // A part at a time: shards wait for the store meanwhile.
            while let from = next {
                next = nil
                let end = entries.count + 4096
                store.forEachPlace(in: queue, from: from) { position, note, place in
                    guard entries.count < end else {
                        next = position
                        return false
                    }
                    entries.append(Leftover.Entry(position: position, note: note, time: place))
                    return true
                }
            }
            // What was moved in the log is older than what follows it.
            var earliest = UInt64.max - 1
            for index in entries.indices.reversed() {
                earliest = min(earliest, entries[index].time)
                entries[index].time = earliest
            }
            return (entries, size.bytes / max(1, size.messages))
        } ?? ([], 0)
    }

    private static let leftoverRun = 256

    /// - Returns: its records in order, without those that are damaged; nil when the disk does not give them now.
    func read(_ run: RecordOverflow.Run) -> RecordChunk? {
        if let chunk = run.chunk { return chunk }
        return records.withStore { store in
            let reader = reader ?? StoreReader(store)
            self.reader = reader
            let chunk = RecordChunk()
            chunk.enqueuedAt = run.enqueuedAt ?? 0
            for range in run.places.ranges {
                guard read(range.source, range.positions, reader, into: chunk) else { return nil }
            }
            if run.enqueuedAt == nil { chunk.takeAgesFromEvents() }
            return chunk
        } ?? nil
    }

    private func read(
        _ number: Int, _ positions: Range<UInt64>, _ reader: StoreReader, into chunk: RecordChunk
    ) -> Bool {
        let source = records.source(number)
        let uses = uses(of: number)
        var damaged = StoredRanges()
        defer { remove(damaged) }
        return RunReader.read(positions, of: source.queue, with: reader) {
            damaged.append(StoredPlace(source: number, position: $0))
        } _: { message in
            guard let start = message.body.baseAddress, message.body.count >= RecordHeader.size,
                start.loadUnaligned(as: UInt32.self) == message.body.count
            else { return }
            chunk.append(
                stored: SinkRecord(start: start), at: StoredPlace(source: number, position: message.position),
                use: uses.indices.contains(Int(message.note)) ? uses[Int(message.note)] : 0,
                target: needsTarget ? source.target : [], attemptMark: source.attemptMark)
        }
    }

    private func uses(of number: Int) -> [UInt32] {
        let keys = records.source(number).uses
        if let known = uses[number], known.count == keys.count { return known }
        let made = keys.map { UInt32(inbox.use($0)) }
        uses[number] = made
        return made
    }
}

/// What an earlier life of the node has left in one queue.
private struct Leftover {
    typealias Record = (place: StoredPlace, use: Int, bytes: Int)

    struct Entry {
        var position: UInt64
        var note: UInt32
        /// Rises with the time at which it was stored, over all queues.
        var time: UInt64
    }

    private let number: Int
    private let uses: [UInt32]
    private let entries: [Entry]
    private let bytes: Int
    private var next = 0

    /// - Parameter list: with the bytes that one takes about.
    init(number: Int, uses: [UInt32], _ list: (entries: [Entry], bytes: Int)) {
        (self.number, self.uses, entries, bytes) = (number, uses, list.entries, list.bytes)
    }

    /// Of the next one; `.max` when there is none.
    var time: UInt64 { next < entries.count ? entries[next].time : .max }

    mutating func take() -> Record {
        let entry = entries[next]
        next += 1
        let use = uses.indices.contains(Int(entry.note)) ? uses[Int(entry.note)] : 0
        return (StoredPlace(source: number, position: entry.position), Int(use), bytes)
    }
}
