import Storage

/// Finds and reads the stored rows of a lease: the shared log's, then the local ones. Confined to the queues' thread.
package final class LeaseScanner {
    /// - Parameter isCurrent: whether the row was written for the action as it is.
    /// - Returns: the index of the use's counters.
    package typealias UseResolver = (UseKey, _ isCurrent: Bool) -> Int

    private struct Source {
        let log: any RowLog
        let reader: EntryReader
        let origin: UInt64
        let notes = RowNotes()
        var scanner: StreamScanner
        var ends: [UInt64: UInt64] = [:]
        /// The rows of restored batches.
        var restored: Set<SavedBatches.Row> = []
    }

    private let queue: ActionQueue
    private var sources: [Source] = []
    private var hasLocalEnds = false
    private let slots: SlotSet
    /// The size of the other senders' rows that it has found.
    package private(set) var skippedBytes = 0
    /// It has only some of the slots, and has met a row without a slot or a batch that spans partitions. It finds no more
    /// shared rows then.
    private(set) var isStopped = false
    /// By stream id, the position after the last shared row without a slot.
    private var unslottedEnds: [UInt64: UInt64] = [:]
    /// The last read of the shared log has failed.
    private(set) var isUnreadable = false

    init(_ sources: QueueLease.Sources, _ slots: SlotSet, of queue: ActionQueue) {
        self.queue = queue
        self.slots = slots
        func add(_ log: any RowLog, origin: UInt64) {
            let scanner = StreamScanner(clusterID: log.isShared ? queue.logs.shared.clusterID : nil)
            self.sources.append(Source(log: log, reader: EntryReader(log), origin: origin, scanner: scanner))
        }
        if let shared = sources.shared { add(queue.logs.shared, origin: shared.releasedOrigin) }
        if sources.hasLocal { add(queue.logs.local, origin: queue.binding.entry.releasedOrigin) }
    }

    /// Precedes the first scan.
    /// - Parameter rule: that of the action's version that the holder runs.
    package func follow(_ rule: SlotRule?) { for source in sources { source.notes.slotRule = rule } }

    func offer(shared streams: [RowStream], ends: [UInt64: UInt64]) {
        guard sources.first?.log.isShared == true else { return }
        sources[0].scanner.add(streams)
        for stream in streams { sources[0].ends[stream.id] = ends[stream.id] }
    }

    /// By ``RowPlace/stream``, the position below which the scan has the local rows. It has none that are stored after the
    /// first call, so the shards must hand those over.
    package func localEnds() -> [Int: UInt64] {
        guard let last = sources.indices.last, !sources[last].log.isShared else { return [:] }
        if !exchange(&hasLocalEnds, with: true) {
            let streams = queue.logs.streams.streams(of: queue.binding.entry.key)
            sources[last].scanner.add(streams)
            sources[last].ends = sources[last].log.store.withStore { $0.ends(of: streams.map(\.id)) } ?? [:]
        }
        let source = sources[last]
        return Dictionary(
            uniqueKeysWithValues: source.scanner.streams.map {
                (queue.index(of: $0, isShared: false), source.ends[$0.id] ?? 0)
            })
    }

    /// The batches that an earlier holder has sent. It comes before the scan, which skips their rows.
    /// - Returns: nil if the disk does not give them at present.
    package func savedBatches(uses: UseResolver) -> [(key: [UInt8], spans: [RowSpan])]? {
        var batches: [(key: [UInt8], spans: [RowSpan])] = []
        for index in sources.indices where sources[index].scanner.streams.size(in: sources[index].log).rows > 0 {
            let source = sources[index]
            guard let saved = SavedBatches.load(from: source.log) else {
                note(.failed(reason: ""), of: source)
                return nil
            }
            let streams = Dictionary(source.scanner.streams.map { ($0.id, $0) }) { first, _ in first }
            var spanner = Spanner(source: index)
            sources[index].restored = []
            for batch in saved where batch.rows.contains(where: { streams[$0.stream] != nil }) {
                var spans: [RowSpan] = []
                let skipped = skippedBytes
                for row in batch.rows where row.position < source.ends[row.stream] ?? 0 {
                    guard let stream = streams[row.stream],
                        case let entry?? = source.log.store.withStore({ SavedBatches.listing(of: row, in: $0) }),
                        sources[index].restored.insert(row).inserted
                    else { continue }
                    guard add(entry, of: stream, to: &spans, &spanner, uses) else { return isStopped ? [] : nil }
                }
                guard spans.isEmpty || skippedBytes == skipped else {
                    isStopped = true
                    return []
                }
                if !spans.isEmpty || !isDivided(source) { batches.append((batch.key, spans)) }
            }
        }
        return batches
    }

    /// Appends the next rows, a bounded number.
    /// - Returns: nil if there are more; else whether it has reached the end.
    package func scan(uses: UseResolver, into spans: inout [RowSpan]) -> ReadResult? {
        for index in sources.indices where !isStopped || !sources[index].log.isShared {
            var spanner = Spanner(source: index)
            var scanner = sources[index].scanner
            let hasMore = sources[index].log.store.withStore { store in
                scanner.scan(store, to: sources[index].ends) { stream, entry in
                    if !sources[index].restored.isEmpty,
                        sources[index].restored.remove(.init(stream: stream.id, position: entry.position)) != nil
                    {
                        return true
                    }
                    return add(entry, of: stream, to: &spans, &spanner, uses)
                }
            }
            sources[index].scanner = scanner
            if let problem = spanner.problem { return problem }
            if hasMore == true { return nil }
        }
        return .complete
    }

    /// What one scan has found out about its streams and notes.
    private struct Spanner {
        typealias Known = (stream: UInt64, note: UInt32, hasSlot: Bool, index: Int, use: Int, overhead: Int)

        let source: Int
        var slotted: [Known] = []
        /// By stream id and note. Rows of another order have 64 notes for each use.
        var others: [SIMD2<UInt64>: Known] = [:]
        var problem: ReadResult?
    }

    private func isDivided(_ source: Source) -> Bool { !slots.isAll && source.log.isShared }

    /// Adds the row unless it is another sender's.
    /// - Returns: false if the scan has to stop before it.
    private func add(
        _ entry: ListedMessage, of stream: RowStream, to spans: inout [RowSpan], _ spanner: inout Spanner,
        _ uses: UseResolver
    ) -> Bool {
        let known =
            spanner.slotted.last { $0.stream == stream.id && $0.note ^ entry.note <= SlotRule.slotMask }
            ?? spanner.others[SIMD2(stream.id, UInt64(entry.note))]
        guard let known = known ?? resolve(entry, of: stream, &spanner, uses) else { return spanner.problem == nil }
        let isShared = sources[spanner.source].log.isShared
        let bytes = max(RowHeader.size, entry.bytes - known.overhead)
        if isShared, !known.hasSlot, sources[0].notes.slotRule != nil || !slots.isAll {
            unslottedEnds[stream.id] = entry.position + 1
            isStopped = !slots.isAll
            if isStopped { return false }
        } else if isShared, !slots.contains(note: entry.note) {
            skippedBytes += bytes
            return true
        }
        let place = RowPlace(stream: known.index, isShared: isShared, position: entry.position)
        let span = RowSpan(place, use: known.use, bytes: bytes)
        if spans.isEmpty || !spans[spans.count - 1].join(span) { spans.append(span) }
        return true
    }

    /// - Returns: nil if the row has been removed meanwhile, or with a problem of the spanner.
    private func resolve(_ entry: ListedMessage, of stream: RowStream, _ spanner: inout Spanner, _ uses: UseResolver)
        -> Spanner.Known?
    {
        let source = sources[spanner.source]
        let binding = queue.binding
        let current =
            source.log.isShared
            ? [binding.sharedStream, binding.entry.action.streamNamedByDefinition] : [binding.localStream]
        let isCurrent = current.contains(stream.name)
        let lookup = source.notes.lookUp(entry, of: stream, origin: source.origin, source.reader)
        var meaning = RowNotes.Meaning()
        switch lookup {
        case .found(let found): meaning = found
        case .damaged: break
        case .removed: return nil
        case .unread(let result):
            note(result, of: source)
            spanner.problem = result
            return nil
        }
        let index = queue.index(of: stream, isShared: source.log.isShared)
        let known = (stream.id, entry.note, meaning.hasSlot, index, uses(meaning.use, isCurrent), meaning.overhead)
        if meaning.hasSlot {
            spanner.slotted.append(known)
        } else if case .found = lookup {
            spanner.others[SIMD2(stream.id, UInt64(entry.note))] = known
        }
        return known
    }

    // MARK: The rows of all senders. The lease must include the shared log.

    /// See ``QueueHealth/needsOneSender``.
    func needsOneSender() -> Bool {
        guard !unslottedEnds.isEmpty else { return isStopped }
        sources[0].log.store.withStore { store in
            unslottedEnds = unslottedEnds.filter { id, end in
                store.queue(id).flatMap { store.firstPosition(of: $0) } ?? end < end
            }
        }
        return isStopped || !unslottedEnds.isEmpty
    }

    /// The size of the rows, and an estimate of the part that has not been scanned.
    package var sharedBytes: (all: Int, unscanned: Int) {
        let source = sources[0]
        let size = source.scanner.streams.size(in: source.log)
        let all = size.bytes - size.rows * source.notes.overhead
        let unscanned = source.log.store.withStore(source.scanner.unscannedPositions) ?? 0
        return (all, all / max(1, size.rows) * min(size.rows, unscanned))
    }

    /// By ``RowPlace/stream``, the position below which the oldest rows have that size.
    package func ends(ofOldest bytes: Int) -> [Int: UInt64] {
        let source = sources[0]
        var left = bytes
        var ends: [Int: UInt64] = [:]
        source.log.store.withStore { store in
            for stream in source.scanner.streams {
                guard let stored = store.queue(stream.id) else { continue }
                var end: UInt64 = 0
                while left > 0, case let page = store.list(stored, from: end, limit: 256), !page.isEmpty {
                    for entry in page where left > 0 {
                        left -= entry.bytes - source.notes.overhead
                        end = entry.position + 1
                    }
                }
                ends[queue.index(of: stream, isShared: true)] = end
            }
        }
        return ends
    }

    // MARK: Reading

    /// Calls `body` with the spans' rows that still exist, in order. Blocks for the disk.
    /// - Returns: after a complete read, each span's rows that are damaged and have no other copy. The caller ends them.
    package func read(_ spans: [RowSpan], _ body: (_ span: Int, StoredRow, RowPlace) -> Void) -> (
        result: ReadResult, damaged: [Int: [RowPlace]]
    ) {
        let streams = queue.indexedStreams
        var damaged: [Int: [RowPlace]] = [:]
        for (index, span) in spans.enumerated() {
            guard let source = sources.first(where: { $0.log.isShared == span.first.isShared }) else {
                preconditionFailure("A worker reads only the logs of its lease.")
            }
            let stream = streams[span.first.stream - 1]
            // Those of earlier reads are found again with their spans.
            _ = source.reader.forgetLost()
            for positions in span.reads {
                let result = source.reader.read(positions, of: stream.id) { message in
                    guard span.contains(message.position) else { return }
                    let place = span.first.moved(to: message.position)
                    if !stream.withRow(message, origin: source.origin, { body(index, $0, place) }) {
                        source.reader.noteLost(message.position, of: stream.id)
                    }
                }
                note(result, of: source)
                guard result == .complete else { return (result, [:]) }
            }
            for (_, position) in source.reader.lost where span.contains(position) {
                damaged[index, default: []].append(span.first.moved(to: position))
            }
        }
        return (.complete, damaged)
    }

    private func note(_ result: ReadResult, of source: Source) {
        if source.log.isShared, result != .pending { isUnreadable = result != .complete }
    }
}
