import Buffers
import DequeModule
import RowQueue

/// Stored rows to be read, each span for a lane or, without one, for the backlog.
typealias ReadRequest = [(lane: UInt64?, span: RowSpan)]

/// The answer to a ``ReadRequest``.
///
/// `@unchecked Sendable`: the queues' thread fills it, and then passes it to the worker's.
final class LoadedRows: @unchecked Sendable {
    struct Part {
        let lane: UInt64?
        let span: RowSpan
        /// Its frames follow those of the part before.
        var frames = 0
        /// Rows that are damaged on disk, and have no other copy.
        var damaged: [RowPlace] = []
        var unrenderable: [(frame: [UInt8], reason: String)] = []
    }

    let chunk: RowChunk
    var parts: [Part]

    init(_ request: ReadRequest) {
        chunk = RowChunk(capacity: request.reduce(0) { $0 + $1.span.bytes })
        parts = request.map { Part(lane: $0.lane, span: $0.span) }
    }
}

/// The rows behind the lanes, in order. It keeps the rows in memory within their bound, and the others as spans, which it
/// has read when there is room. Confined to the worker's thread. [ADR-0037]
final class RowBacklog {
    private enum Entry {
        case span(RowSpan)
        /// These spans are far from the front of a long backlog.
        case packed(PackedSpans)
        case rows(RowChunk)

        var span: RowSpan? { if case .span(let span) = self { span } else { nil } }
    }

    /// Stored rows wait here while there are so many order keys.
    private static let maxLanes = 100_000
    private static let readBytes = 1 << 20
    /// The entries at the front that are not packed, and the spans in a packed entry.
    private static let packing = (after: 4096, spans: 512)
    private static let deferralInterval: Int64 = 250 * .millisecond

    /// Emptied chunks, for the owner to take.
    var spent: [RowChunk] = []
    var clock: ClockReading

    private let settings: WorkerSettings
    private let ledger: RowLedger
    private let scheduler: DeliveryScheduler
    private var entries = Deque<Entry>()
    /// New rows, until all older ones have been found in the logs.
    private var later: Deque<Entry>? = []
    /// Of the chunks among them.
    private var chunkBytes = 0
    private var isReading = false
    private var readAt: Int64
    private var nextDeferral: Int64 = 0

    init(_ settings: WorkerSettings, _ ledger: RowLedger, _ scheduler: DeliveryScheduler, clock: ClockReading) {
        self.settings = settings
        self.ledger = ledger
        self.scheduler = scheduler
        self.clock = clock
        readAt = clock.uptimeNanoseconds
    }

    var isCaughtUp: Bool { later == nil }
    /// Whether a stored row that comes now goes into memory.
    var takesRows: Bool { entries.isEmpty && hasRoom(below: settings.memoryBytes) }
    private var now: Int64 { clock.uptimeNanoseconds }

    private func hasRoom(below limit: Int) -> Bool {
        ledger.frameBytes + chunkBytes < limit && scheduler.lanes.count < Self.maxLanes
    }

    // MARK: Arrivals

    /// - Parameter isOlder: it precedes the rows that are still to be found in the logs.
    func append(_ chunk: RowChunk, isOlder: Bool) {
        if exchange(&chunk.hasUnrendered, with: false) {
            chunk.filter { frame in
                if frame.isUnrendered { ledger.fail(frame, .unrendered(frame.renderError)) }
                return !frame.isUnrendered
            }
        }
        var isStored = chunk.batch == nil
        let isWaiting = later != nil && !isOlder
        if isWaiting || !takesRows {
            // The log takes nothing, as on a full disk. Rows of an earlier lease, which have their own times, stay.
            let isOverfull =
                settings.isStored && chunk.times.isEmpty && ledger.frameBytes + chunkBytes > 5 * settings.memoryBytes
            chunk.filter { frame in
                if !frame.place.isStored, isOverfull {
                    ledger.drop(frame, by: .queueFull)
                } else if !frame.place.isStored {
                    isStored = false
                }
                return frame.place.isStored || !isOverfull
            }
        } else {
            isStored = false
        }
        guard isStored else {
            chunkBytes += chunk.buffer.count
            if isWaiting { later?.append(.rows(chunk)) } else { entries.append(.rows(chunk)) }
            advance()
            return
        }
        var list = (isWaiting ? later.take() : nil) ?? exchange(&entries, with: [])
        chunk.buffer.forEachFrame {
            Self.append(RowSpan($0.place, use: $0.use, bytes: $0.length, queuedAt: chunk.queuedAt), to: &list)
        }
        if isWaiting { later = list } else { entries = list }
        spent.append(chunk)
    }

    /// A batch that an earlier lease has sent.
    func append(batch rows: LoadedRows, savedKey: [UInt8]) {
        for part in rows.parts { count(part) }
        rows.chunk.buffer.forEachFrame { ledger.resize(use: $0.use, by: $0.length) }
        rows.chunk.batch = (1, savedKey)
        append(rows.chunk, isOlder: true)
    }

    /// Rows that have been found in a log.
    func append(_ span: RowSpan) { Self.append(span, to: &entries) }

    private static func append(_ span: RowSpan, to list: inout Deque<Entry>) {
        if var last = list.last?.span, last.join(span) { return list[list.count - 1] = .span(last) }
        if list.count > packing.after, list[list.count - packing.spans].span != nil {
            var spans: [RowSpan] = []
            while spans.count < packing.spans, let last = list.last?.span {
                spans.append(last)
                list.removeLast()
            }
            if !spans.isEmpty { list.append(.packed(PackedSpans(spans.reversed()))) }
        }
        list.append(.span(span))
    }

    /// - Returns: the entry at that index, after unpacking it if it is packed.
    private func unpackedEntry(at index: Int) -> Entry? {
        guard index < entries.count else { return nil }
        if case .packed(let spans) = entries[index] {
            entries.replaceSubrange(index..<index + 1, with: spans.unpack().map(Entry.span))
        }
        return entries[index]
    }

    func endCatchUp() { entries += later.take() ?? [] }

    /// Gives the lanes the first rows, as far as they are in memory.
    /// - Returns: whether it has given them any.
    @discardableResult
    func advance() -> Bool {
        let known = chunkBytes
        while case .rows(let chunk) = entries.first {
            chunkBytes -= chunk.buffer.count
            if let (attempts, key) = chunk.batch.take() {
                if let first = chunk.first,
                    scheduler.restore(
                        chunk, queuedAt: time(of: first, chunk.firstQueuedAt), attempts: attempts, savedKey: key)
                {
                    chunk.reset()
                } else if let key {
                    ledger.exit.settled.batchKeys.append(key)
                }
            }
            while let frame = chunk.first, scheduler.lanes.append(frame, queuedAt: time(of: frame, chunk.firstQueuedAt))
            {
                chunk.removeFirst()
            }
            chunkBytes += chunk.buffer.count
            guard chunk.buffer.isEmpty else { break }
            entries.removeFirst()
            spent.append(chunk)
        }
        return chunkBytes != known
    }

    /// A row from a log is as old as its event.
    private func time(of frame: RowFrame, _ known: Int64) -> Int64 {
        guard known == 0 else { return known }
        let age = clock.wall.subtractingReportingOverflow(RowOrigin(frame).requeuedAt ?? frame.eventMilliseconds)
            .partialValue
        return now - min(max(0, age), 1 << 40) * .millisecond
    }

    // MARK: Reading

    /// - Parameter isUrgent: rows have expired on disk, and take no memory for long.
    /// - Returns: nil while a read is running or none is needed.
    func nextRead(isUrgent: Bool) -> ReadRequest? {
        guard !isReading, !entries.isEmpty || scheduler.lanes.wantsRefill else { return nil }
        if isShortOfMemory, now >= nextDeferral, isWorthDeferring {
            nextDeferral = now + Self.deferralInterval
            scheduler.lanes.deferRows()
        }
        let refillBytes = ledger.frameBytes < settings.memoryBytes ? Self.readBytes : isUrgent ? 1 : 0
        var request: ReadRequest = scheduler.lanes.nextRefills(maxBytes: refillBytes).map { ($0.lane, $0.span) }
        var room = hasRoom(below: settings.memoryBytes / 4 * 3) ? Self.readBytes : 0
        let refills = request.count
        while room > 0, let span = unpackedEntry(at: request.count - refills)?.span {
            request.append((nil, span))
            room -= span.bytes
            readAt = now
        }
        isReading = !request.isEmpty
        return isReading ? request : nil
    }

    private var isShortOfMemory: Bool {
        entries.isEmpty
            ? scheduler.lanes.wantsRefill && ledger.frameBytes >= settings.memoryBytes
            : !hasRoom(below: settings.memoryBytes / 4 * 3)
    }

    /// Whether rows that are not in memory might be sent sooner than those that are.
    private var mayHaveOtherRows: Bool {
        let destinations = scheduler.destinations
        guard !scheduler.isPaused, !destinations.areUnreachable else { return false }
        guard destinations.areSeveral else { return settings.order.hasKeys && !destinations.isBlocked(now) }
        if case .total = settings.order { return false } else { return true }
    }

    private var isWorthDeferring: Bool {
        guard mayHaveOtherRows else { return false }
        let isStarved = !scheduler.window.isFull && !scheduler.window.isRateLimited(now)
        return isStarved || scheduler.destinations.areSeveral && now - readAt >= .second
    }

    /// When ``nextRead(isUrgent:)`` may free memory.
    var nextWake: Int64 {
        !isReading && isShortOfMemory && mayHaveOtherRows ? max(nextDeferral, now + Self.deferralInterval) : .max
    }

    /// - Parameter isRequested: false if the rows were read right when they were found.
    func absorb(_ loaded: LoadedRows, isRequested: Bool) {
        if isRequested { isReading = false }
        let front = RowChunk(capacity: loaded.chunk.buffer.count)
        for part in loaded.parts {
            var left = part.frames
            func take(_ body: (RowFrame) -> Void) {
                count(part)
                while left > 0, let frame = loaded.chunk.first {
                    ledger.resize(use: frame.use, by: frame.length)
                    body(frame)
                    loaded.chunk.removeFirst()
                    left -= 1
                }
            }
            if let lane = part.lane {
                scheduler.lanes.refill(lane, part.span, frames: take)
            } else if case .span(let first) = entries.first, first.hasSameRows(as: part.span) {
                entries.removeFirst()
                take { frame in
                    front.buffer.append(frame.bytes)
                    front.times.append(first.queuedAt)
                }
            }
            for _ in 0..<left { loaded.chunk.removeFirst() }
        }
        var previous: UInt64?
        for lane in loaded.parts.compactMap(\.lane) where exchange(&previous, with: lane) != lane {
            scheduler.lanes.didRefill(lane)
        }
        chunkBytes += front.buffer.count
        entries.prepend(.rows(front))
        advance()
    }

    /// Ends the rows of a span that have no frame, and takes back its estimated size.
    private func count(_ part: LoadedRows.Part) {
        let use = part.span.use
        ledger.resize(use: use, by: -part.span.bytes)
        if !part.damaged.isEmpty { ledger.endDamaged(part.damaged, use: use) }
        ledger.forgetMissing(part.span.count - part.frames - part.damaged.count - part.unrenderable.count, use: use)
        for (bytes, reason) in part.unrenderable {
            ledger.resize(use: use, by: bytes.count)
            bytes.withUnsafeBytes { if let frame = RowFrame(checking: $0) { ledger.fail(frame, .unrendered(reason)) } }
        }
    }

    // MARK: Removal

    /// Nil if it is empty or only the rows tell.
    var oldest: Int64? {
        let time: Int64? =
            switch entries.first ?? later?.first {
            case .span(let span): span.queuedAt
            case .packed(let spans): spans.unpack(limit: 1).first?.queuedAt
            case .rows(let chunk): chunk.firstQueuedAt
            case nil: nil
            }
        return time == 0 ? nil : time
    }

    /// Drops the first row or span for lack of room.
    /// - Returns: false if there is none, or it is to stay.
    func dropFirst(if isExcess: (RowPlace) -> Bool) -> Bool {
        switch unpackedEntry(at: 0) {
        case nil, .packed: return false
        case .span(let span):
            guard isExcess(span.first) else { return false }
            ledger.drop(span)
        case .rows(let chunk):
            if let frame = chunk.first {
                guard isExcess(frame.place) else { return false }
                ledger.drop(frame, by: .queueFull)
                chunkBytes -= frame.length
                chunk.removeFirst()
            }
            guard chunk.buffer.isEmpty else { return true }
        }
        entries.removeFirst()
        return true
    }

    /// Withdraws the stored rows.
    /// - Returns: the chunks that have other rows.
    func removeAll() -> [RowChunk] {
        endCatchUp()
        return exchange(&entries, with: []).compactMap { entry in
            switch entry {
            case .span(let span):
                ledger.withdraw(span)
                return nil
            case .packed(let spans):
                for span in spans.unpack() { ledger.withdraw(span) }
                return nil
            case .rows(let chunk):
                chunk.filter { frame in
                    if frame.place.isStored { ledger.withdraw(frame) }
                    return !frame.place.isStored
                }
                return chunk.buffer.isEmpty ? nil : chunk
            }
        }
    }
}
