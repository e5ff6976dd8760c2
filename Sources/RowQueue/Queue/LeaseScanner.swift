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
        var scanner: StreamScanner
        var ends: [UInt64: UInt64] = [:]
        /// The rows of restored batches.
        var restored: Set<SavedBatches.Row> = []
    }

    /// What the store adds to an entry, roughly.
    private static let entryOverhead = 56

    private let queue: ActionQueue
    private var sources: [Source] = []
    private var hasLocalEnds = false
    /// By stream id and note.
    private var notes: [[UInt64]: (use: UseKey, overhead: Int)] = [:]
    /// The last read of the shared log has failed.
    private(set) var isUnreadable = false

    init(_ sources: QueueLease.Sources, of queue: ActionQueue) {
        self.queue = queue
        func add(_ log: any RowLog, origin: UInt64) {
            let scanner = StreamScanner(clusterID: log.isShared ? queue.logs.shared.clusterID : nil)
            self.sources.append(Source(log: log, reader: EntryReader(log), origin: origin, scanner: scanner))
        }
        if let shared = sources.shared { add(queue.logs.shared, origin: shared.releasedOrigin) }
        if sources.hasLocal { add(queue.logs.local, origin: queue.binding.entry.releasedOrigin) }
    }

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
                for row in batch.rows where row.position < source.ends[row.stream] ?? 0 {
                    guard let stream = streams[row.stream],
                        case let entry?? = source.log.store.withStore({ SavedBatches.listing(of: row, in: $0) }),
                        sources[index].restored.insert(row).inserted
                    else { continue }
                    guard let span = span(of: entry, in: stream, &spanner, uses) else { return nil }
                    if spans.isEmpty || !spans[spans.count - 1].join(span) { spans.append(span) }
                }
                batches.append((batch.key, spans))
            }
        }
        return batches
    }

    /// Appends the next rows, a bounded number.
    /// - Returns: nil if there are more; else whether it has reached the end.
    package func scan(uses: UseResolver, into spans: inout [RowSpan]) -> ReadResult? {
        for index in sources.indices {
            var spanner = Spanner(source: index)
            var scanner = sources[index].scanner
            let hasMore = sources[index].log.store.withStore { store in
                scanner.scan(store, to: sources[index].ends) { stream, entry in
                    if !sources[index].restored.isEmpty,
                        sources[index].restored.remove(.init(stream: stream.id, position: entry.position)) != nil
                    {
                        return true
                    }
                    guard let span = span(of: entry, in: stream, &spanner, uses) else { return false }
                    if spans.isEmpty || !spans[spans.count - 1].join(span) { spans.append(span) }
                    return true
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
        let source: Int
        var known: [(stream: UInt64, note: UInt32, index: Int, use: Int, overhead: Int)] = []
        var problem: ReadResult?
    }

    private func span(of entry: ListedMessage, in stream: RowStream, _ spanner: inout Spanner, _ uses: UseResolver)
        -> RowSpan?
    {
        let source = sources[spanner.source]
        var known = spanner.known.last { $0.stream == stream.id && $0.note == entry.note }
        if known == nil {
            let name = [source.log.isShared ? 1 : 0, stream.id, UInt64(entry.note)]
            if notes[name] == nil {
                let result = source.reader.read(entry.position..<entry.position + 1, of: stream.id) { message in
                    _ = stream.withRow(message, origin: source.origin) { row in
                        notes[name] = (row.use, Self.entryOverhead + message.body.count - row.frame.length)
                    }
                }
                note(result, of: source)
                guard result == .complete else {
                    spanner.problem = result
                    return nil
                }
            }
            let (use, overhead) = notes[name] ?? (UseKey.unknown, 0)
            let binding = queue.binding
            let current =
                source.log.isShared
                ? [binding.sharedStream, binding.entry.action.releasedStream] : [binding.localStream]
            let index = queue.index(of: stream, isShared: source.log.isShared)
            known = (stream.id, entry.note, index, uses(use, current.contains(stream.name)), overhead)
            if let known, notes[name] != nil { spanner.known.append(known) }
        }
        return known.map { known in
            RowSpan(
                RowPlace(stream: known.index, isShared: source.log.isShared, position: entry.position), use: known.use,
                bytes: max(RowHeader.size, entry.bytes - known.overhead))
        }
    }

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
            func place(_ position: UInt64) -> RowPlace {
                RowPlace(rawValue: span.first.rawValue + position - span.first.position)
            }
            // Those of earlier reads are found again with their spans.
            _ = source.reader.forgetLost()
            let result = source.reader.read(span.positions, of: stream.id) { message in
                if !stream.withRow(message, origin: source.origin, { body(index, $0, place(message.position)) }) {
                    source.reader.noteLost(message.position, of: stream.id)
                }
            }
            note(result, of: source)
            guard result == .complete else { return (result, [:]) }
            if !source.reader.lost.isEmpty { damaged[index] = source.reader.lost.map { place($0.position) } }
        }
        return (.complete, damaged)
    }

    private func note(_ result: ReadResult, of source: Source) {
        if source.log.isShared, result != .pending { isUnreadable = result != .complete }
    }
}
