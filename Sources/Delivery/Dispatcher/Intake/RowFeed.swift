import Buffers
import RowQueue
import Synchronization

/// Brings the stored rows of one lease to its worker. It reads and renders them on the queues' thread, so that a sink's
/// thread never waits for the disk. [ADR-0037]
///
/// `@unchecked Sendable`: `shared` is guarded, and the rest belongs to the queues' thread.
final class RowFeed: @unchecked Sendable {
    /// What the worker has not taken yet.
    struct Arrivals {
        /// Batches that an earlier lease has sent. They precede all other rows.
        var batches: [(key: [UInt8], rows: LoadedRows)] = []
        var spans: [RowSpan] = []
        /// Of ``spans``, if they were read at once.
        var found: [LoadedRows] = []
        var requested: LoadedRows?
        /// All rows that the logs had when the lease began have been found.
        var isCaughtUp = false
        var readError: String?
        /// While several cores send, what the whole queue has beyond `max_bytes`. For `drop_oldest`, see
        /// ``LeaseScanner/ends(ofOldest:)``; for `drop_newest`, the bytes at the end of ``spans``.
        var oldestEnds: [Int: UInt64] = [:]
        var excessBytes = 0
    }

    private struct Shared {
        var arrivals = Arrivals()
        var hasArrivals = false
        var request: ReadRequest?
        /// The bytes of newly found rows that the worker would read anyway.
        var credit = RowFeed.maxCredit
        /// Dropped rows that are to be read for their outcomes, and then removed.
        var dropped: (spans: [RowSpan], recorder: SinkOutcomes?) = ([], nil)
    }

    private static let maxCredit = 4 << 20
    /// Beyond these, dropped rows are removed unread, so that a slow disk does not fill up with them.
    private static let maxDroppedSpans = 100_000
    private static let droppedSpansPerRead = 64

    let lease: QueueLease
    private let queue: ActionQueue
    private let inbox: SinkInbox
    private let encoder: RowEncoder
    private let maxBytes: Int
    private let onFull: FullPolicy
    private let shared = Mutex(Shared())
    private var hasBatches = false
    private var isCaughtUp = false
    private var readError: String?

    init(_ lease: QueueLease, of queue: ActionQueue, _ inbox: SinkInbox, _ version: SinkVersion) {
        self.lease = lease
        self.queue = queue
        self.inbox = inbox
        encoder = RowEncoder(version.format)
        maxBytes = version.settings.maxBytes
        onFull = version.settings.onFull
        lease.scanner.follow(version.format.slotRule)
        inbox.withBuffer { $0.queueBytes = 0 }
    }

    // MARK: The worker's side

    /// - Parameter takesRows: whether rows that are found next would go into memory.
    func take(takesRows: Bool) -> Arrivals? {
        shared.withLock { shared in
            shared.credit = takesRows ? Self.maxCredit : 0
            guard exchange(&shared.hasArrivals, with: false) else { return nil }
            return exchange(&shared.arrivals, with: Arrivals())
        }
    }

    func request(_ request: ReadRequest) {
        shared.withLock { $0.request = request }
        queue.requestPump()
    }

    /// Removes rows that were dropped while they were on disk only, after recording their outcomes.
    func remove(dropped spans: [RowSpan], recorder: SinkOutcomes) {
        let isRecorded =
            recorder.isRecording
            && shared.withLock { shared in
                guard shared.dropped.spans.count < Self.maxDroppedSpans else { return false }
                shared.dropped.spans += spans
                shared.dropped.recorder = recorder
                return true
            }
        if isRecorded { queue.requestPump() } else { remove(spans) }
    }

    /// Whether dropped rows are still to be read for their outcomes.
    var hasUnreadDropped: Bool { shared.withLock { !$0.dropped.spans.isEmpty } }

    /// Before the lease is released.
    func removeUnreadDropped() { remove(shared.withLock { exchange(&$0.dropped.spans, with: []) }) }

    private func remove(_ spans: [RowSpan]) {
        var rows = SettledRows()
        for span in spans { rows.append(span) }
        if !rows.isEmpty { lease.settle(rows) }
    }

    // MARK: The queues' thread

    /// See ``QueueReader/pump()``.
    func pump() -> Int64? {
        let hasDropped = recordDropped()
        guard !lease.isRevoked else { return hasDropped ? 1 : nil }
        var result: ReadResult? = hasBatches ? .complete : loadBatches()
        if result == .complete { result = serveRequest() }
        if result == .complete { result = scan() }
        let error: String? = if case .failed(let reason) = result { reason } else { nil }
        if error != nil, readError == nil { post { $0.readError = error } }
        readError = error
        switch result {
        case nil: return 0
        // No event reports that the other senders have made room.
        case .complete: return hasDropped ? 1 : !lease.slots.isAll && inbox.isCongested ? 20 : nil
        case .pending: return 1
        case .failed: return 100
        }
    }

    /// - Returns: whether there are more.
    private func recordDropped() -> Bool {
        let (spans, recorder) = shared.withLock {
            (Array($0.dropped.spans.prefix(Self.droppedSpansPerRead)), $0.dropped.recorder)
        }
        guard let recorder, !spans.isEmpty else { return false }
        var outcomes: [TracedOutcome] = []
        let (result, _) = lease.scanner.read(spans) { index, row, _ in
            TracedOutcome(row.frame, use: spans[index].use, .dropped, DropPolicy.queueFull.rawValue).map {
                outcomes.append($0)
            }
        }
        guard result != .pending else { return true }
        recorder.record(outcomes)
        remove(spans)
        let hasMore = shared.withLock { shared in
            shared.dropped.spans.removeFirst(min(spans.count, shared.dropped.spans.count))
            return !shared.dropped.spans.isEmpty
        }
        // The end of the lease may wait for it.
        if !hasMore { inbox.wake() }
        return hasMore
    }

    private func post(_ change: (inout Arrivals) -> Void) {
        shared.withLock { shared in
            change(&shared.arrivals)
            shared.hasArrivals = true
        }
        inbox.wake()
    }

    private func use(_ key: UseKey, isCurrent: Bool) -> Int {
        inbox.withBuffer { $0.uses.index(of: key, isCurrent: isCurrent) }
    }

    private func loadBatches() -> ReadResult {
        guard let saved = lease.scanner.savedBatches(uses: use) else {
            return .failed(reason: "the list of sent batches cannot be read")
        }
        var batches: [(key: [UInt8], rows: LoadedRows)] = []
        for (key, spans) in saved {
            let rows = LoadedRows(spans.map { (nil, $0) })
            if case let result = read(into: rows), result != .complete { return result }
            batches.append((key, rows))
        }
        hasBatches = true
        if !batches.isEmpty { post { $0.batches = batches } }
        return .complete
    }

    private func serveRequest() -> ReadResult {
        guard let request = shared.withLock({ $0.request }) else { return .complete }
        let rows = LoadedRows(request)
        let result = read(into: rows)
        guard result == .complete else { return result }
        shared.withLock { $0.request = nil }
        post { $0.requested = rows }
        return .complete
    }

    /// - Returns: nil if there are more rows.
    private func scan() -> ReadResult? {
        var spans: [RowSpan] = []
        let skipped = lease.scanner.skippedBytes
        let result = lease.scanner.scan(uses: use, into: &spans)
        let bytes = spans.reduce(0) { $0 + $1.bytes }
        let excess =
            lease.slots.isAll ? Arrivals() : excess(found: bytes, skipped: lease.scanner.skippedBytes - skipped)
        let endsCatchUp = result == .complete && !exchange(&isCaughtUp, with: true)
        guard !spans.isEmpty || endsCatchUp || !excess.oldestEnds.isEmpty else { return result }
        let isWanted = shared.withLock { shared in
            shared.credit -= bytes
            return shared.credit >= 0
        }
        // If this read fails, the worker asks for the rows.
        let rows = isWanted && !spans.isEmpty ? LoadedRows(spans.map { (nil, $0) }) : nil
        let found = rows.flatMap { read(into: $0) == .complete ? $0 : nil }
        post { arrivals in
            arrivals.spans += spans
            arrivals.oldestEnds = excess.oldestEnds
            arrivals.excessBytes += excess.excessBytes
            if let found { arrivals.found.append(found) }
            if endsCatchUp { arrivals.isCaughtUp = true }
        }
        return result
    }

    /// Applies `max_bytes` to the rows of all senders. Each finds the same excess, and drops its own part of it.
    /// - Parameters: the bytes of the new rows of this sender, and of the others.
    private func excess(found: Int, skipped: Int) -> Arrivals {
        let (total, unscanned) = lease.scanner.sharedBytes
        let maxBytes = onFull.drops ? min(maxBytes, queue.share.bytes) : maxBytes
        switch onFull {
        case .dropOldest where total > maxBytes:
            return Arrivals(oldestEnds: lease.scanner.ends(ofOldest: total - maxBytes))
        case .dropNewest where total - unscanned > maxBytes && found > 0:
            let fraction = min(1, Double(total - unscanned - maxBytes) / Double(found + skipped))
            return Arrivals(excessBytes: Int(Double(found) * fraction))
        case .refuse, .block:
            let isChanged = inbox.withBuffer { exchange(&$0.queueBytes, with: total) != total }
            if isChanged, total > maxBytes || inbox.isCongested { inbox.wake() }
            return Arrivals()
        case .dropOldest, .dropNewest: return Arrivals()
        }
    }

    private func read(into rows: LoadedRows) -> ReadResult {
        let output = rows.chunk.buffer
        let (result, damaged) = lease.scanner.read(rows.parts.map(\.span)) { index, row, place in
            let mark = output.count
            let use = rows.parts[index].span.use
            let source = RowEncoder.Source(
                definition: row.definition, target: row.target, attemptMark: row.attemptMark,
                hasForeignKey: row.hasForeignKey)
            let problem = encoder.convert(row.frame, from: source, use: use, ruleID: row.use.ruleID, to: output)
            if problem != nil { output.append(row.frame.bytes) }
            RowFrame(start: output.start + output.head + mark).update { header in
                header.use = UInt32(use)
                header.tag = place.rawValue
            }
            guard let problem else { return rows.parts[index].frames += 1 }
            rows.parts[index].unrenderable.append((Array(output.bytes[mark...]), problem))
            output.truncate(to: mark)
        }
        for (index, places) in damaged { rows.parts[index].damaged = places }
        return result
    }
}
