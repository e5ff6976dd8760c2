import Buffers
import Storage

/// Moves a queue's local rows into the shared log, in order, and then lets new rows go there directly. A row leaves the local
/// log when the shared one has committed it. Confined to the queues' thread.
final class RowMover {
    private typealias Run = (stream: RowStream, positions: Range<UInt64>)

    private static let batchBytes = 1 << 20
    /// Publishers wait once they have added this much more than was moved.
    private static let maxGrowth = 4 << 20

    private let queue: ActionQueue
    private let reader: EntryReader
    private var scanner = StreamScanner()
    /// Scanned, and not submitted yet.
    private var runs: [Run] = []
    private var commit: CommitOutcome?
    private var lowestBytes = Int.max
    /// The last read of the local rows has failed.
    private(set) var isStalled = false

    init(_ queue: ActionQueue) {
        self.queue = queue
        reader = EntryReader(queue.logs.local)
    }

    deinit { queue.set([.awaitsMove, .moveStalled], false) }

    /// - Returns: milliseconds after which to be called again; nil to wait for a commit, or when all rows are moved.
    func step() -> Int64? {
        if let commit {
            guard let isCommitted = commit.isCommitted else { return nil }
            self.commit = nil
            // The rows may arrive twice, with the same ids.
            if !isCommitted { scanner = StreamScanner() }
        }
        guard queue.flags.contains(.hasLocalRows) else { return nil }
        let bytes = queue.localSize.bytes
        lowestBytes = min(lowestBytes, bytes)
        let writes = runs.isEmpty ? queue.settledLocalWrites : nil
        let hasMore = !runs.isEmpty || scan()
        let result = submit()
        isStalled = result != .complete && result != .pending
        if isStalled { queue.set(.moveStalled, true) }
        queue.set(.awaitsMove, !isStalled && (bytes <= Self.batchBytes || bytes > lowestBytes + Self.maxGrowth))
        if result == .complete, !hasMore, let writes, queue.endMove(after: writes) {
            queue.noteChange()
            return nil
        }
        return isStalled ? 100 : commit == nil ? 1 : nil
    }

    var isFinished: Bool { !queue.flags.contains(.hasLocalRows) && commit?.isCommitted ?? (commit == nil) }

    /// - Returns: whether there are more rows than one batch takes.
    private func scan() -> Bool {
        let streams = queue.logs.streams.streams(of: queue.binding.entry.key)
        scanner.add(streams)
        var room = Self.batchBytes
        let hasMore = queue.logs.local.store.withStore { store in
            scanner.scan(store, to: store.ends(of: streams.map(\.id))) { stream, entry in
                guard room > 0 else { return false }
                room -= entry.bytes
                runs.extend(with: entry.position, of: stream)
                return true
            }
        }
        return hasMore ?? false
    }

    private func submit() -> ReadResult {
        assert(commit == nil, "One batch moves at a time, so that the rows keep their order.")
        guard !runs.isEmpty else { return .complete }
        let binding = queue.binding
        let name = binding.sharedStream.bytes
        let batch = RowLogBatch()
        let body = OutputBuffer()
        // Those of a read that has failed are found again.
        _ = reader.forgetLost()
        for (stream, positions) in runs {
            let result = reader.read(positions, of: stream.id) { message in
                let isRow = stream.withRow(message, origin: binding.entry.releasedOrigin) { row in
                    // It has been acknowledged.
                    var flags = row.frame.header.flags.subtracting(.isExactlyOnce)
                    if row.hasForeignKey { flags.insert(.hasForeignKey) }
                    body.removeAll()
                    StoredRow.append(
                        row.frame, definition: row.definition, flags: flags, trailer: row.trailer, to: body)
                    batch.append(body.bytes, note: stream.released == nil ? message.note : row.use.note, to: name)
                }
                if !isRow { reader.noteLost(message.position, of: stream.id) }
            }
            guard result == .complete else { return result }
        }
        let damaged = reader.forgetLost()
        let moved = exchange(&runs, with: []).map { ($0.stream.id, $0.positions) }
        let outcome = CommitOutcome()
        commit = outcome
        queue.logs.shared.submit(batch) { [queue] isCommitted in
            if isCommitted {
                let removal = RowLogBatch()
                for (stream, positions) in moved { removal.remove(positions, from: stream) }
                queue.logs.local.submit(removal)
                if damaged > 0 { queue.noteDamaged(rows: damaged) }
            } else {
                queue.beginLocalWrite()
                queue.endLocalWrite()
            }
            outcome.finish(isCommitted)
            queue.requestPump()
        }
        return .complete
    }
}
